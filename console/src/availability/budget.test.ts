import assert from "node:assert/strict";
import { test } from "node:test";
import { budgetUsed, isMissed, successRate } from "./budget.ts";

const table = (succeeded: number, failed: number) => ({ table: "t", succeeded, failed });

test("a rate that equals its target meets it, and uses the whole budget", () => {
  const exact = table(9999, 1);
  assert.deepEqual([successRate(exact), budgetUsed(exact, 100), isMissed(exact, 100)], ["99.99 %", "100 %", false]);
  assert.ok(isMissed(table(9998, 1), 100));
});

test("only a table without failures shows 100 %, and an unused table has no rate", () => {
  const rates = [table(5, 0), table(1e9, 1), table(0, 0)].map(successRate);
  assert.deepEqual(rates, ["100 %", "99.9999 %", "no commands"]);
});
