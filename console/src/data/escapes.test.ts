import assert from "node:assert/strict";
import { test } from "node:test";
import { escaped, needsEscapes, unescaped } from "./escapes.ts";

test("every byte survives editing", () => {
  const base64 = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)).toString("base64");
  assert.deepEqual(unescaped(escaped({ base64 })), { base64 });
  const text = "\ufeffé😀\r\n\\r\0";
  assert.deepEqual(unescaped(escaped(text)), { base64: Buffer.from(text).toString("base64") });
  assert.ok(!escaped(text).includes("\r"));
});

test("only a value that a text area would alter has escapes", () => {
  assert.deepEqual(["a\\b\n\té", "a\r\n", { base64: "/w==" }].map(needsEscapes), [false, true, true]);
});

test("an invalid escape is refused", () => {
  assert.deepEqual(["\\q", "\\x1", "a\\"].map(unescaped), [null, null, null]);
});
