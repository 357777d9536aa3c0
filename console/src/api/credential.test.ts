import assert from "node:assert/strict";
import { test } from "node:test";
import { authorization } from "./credential.ts";

test("a password is sent as UTF-8, with its spaces", () => {
  for (const secret of ["grüße", "pw密码€", " a:b "]) {
    const expected = `Basic ${Buffer.from(`ann:${secret}`).toString("base64")}`;
    assert.equal(authorization({ user: "ann", secret }), expected);
  }
});

test("any token fits into a header", () => {
  assert.equal(authorization({ user: null, secret: "s3cret" }), "Bearer s3cret");
  assert.doesNotThrow(() => new Headers({ Authorization: authorization({ user: null, secret: "密码" }) }));
});
