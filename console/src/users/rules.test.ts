import assert from "node:assert/strict";
import { test } from "node:test";
import { readable, warning } from "./rules.ts";

test("grants are put into words", () => {
  assert.deepEqual(readable("~a:* +@read grant:*:C:1,9f grant:shop/17:ar:7a,fe grant:shop/17:c:1"), {
    others: "~a:* +@read",
    grants: ["CREATEDB", "INSERT, SELECT on 2 objects in shop", "CONNECT on database shop"],
  });
});

test("a reset and a change of the own user need a confirmation", () => {
  assert.match(warning("ann", ["RESET", "+get"], false) ?? "", /disables ann/);
  assert.match(warning("ann", ["off"], true) ?? "", /your own user/);
  assert.equal(warning("ann", ["resetkeys"], false), null);
});
