import assert from "node:assert/strict";
import { test } from "node:test";
import { formattedJson } from "./json.ts";

test("formatting changes only white space", () => {
  const formatted = formattedJson('{"b":[12345678901234567890, 1.50],"1":{ },"a":"x, \\"{y}: "}');
  const lines = [
    "{",
    '  "b": [',
    "    12345678901234567890,",
    "    1.50",
    "  ],",
    '  "1": {},',
    '  "a": "x, \\"{y}: "',
    "}",
  ];
  assert.equal(formatted, lines.join("\n"));
});

test("other text is not formatted", () => {
  assert.deepEqual(["42", "{oops}", ""].map(formattedJson), [null, null, null]);
});
