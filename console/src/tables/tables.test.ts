import assert from "node:assert/strict";
import { test } from "node:test";
import { settingsOfDatabase } from "./dials.ts";
import { grouped } from "./temporary_primaries.tsx";

test("the tables of one failover share a notice", () => {
  const first = { table: "a", home: "oslo", home_node: 1, region: "rome", node: 2, returns: true, move_to: "oslo" };
  const groups = grouped([first, { ...first, table: "b", node: 3 }, { ...first, table: "c" }]);
  assert.deepEqual(
    groups.map((group) => group.map(({ table }) => table).join()),
    ["a,c", "b"],
  );
});

test("a database is offered only the settings that it can have", () => {
  const writers = ["any", "home(oslo)", "home(hash)", "consensus(hash)"];
  assert.deepEqual(settingsOfDatabase("writers", writers, "home(oslo)"), ["home(oslo)"]);
  const acks = ["local", "majority", "leases"];
  assert.deepEqual(settingsOfDatabase("ack", acks, "home"), ["local", "majority"]);
  assert.deepEqual(settingsOfDatabase("ack", acks, "consensus(oslo)"), ["majority", "leases"]);
  assert.deepEqual(settingsOfDatabase("read", ["eventual", "strong"], "home"), []);
});
