import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeArchive, RegionBackups } from "../api/bodies.ts";
import { warning } from "./age.ts";

const DAY_MS = 86_400_000;
const now_ms = 100 * DAY_MS;

function backup(days: number | null, shard?: number): RegionBackups {
  const latest = days === null ? null : { finished_ms: now_ms - days * DAY_MS, full: true, bytes: 1, location: "/b" };
  return { region: "oslo", latest, full_ms: null, ...(shard === undefined ? {} : { shard }) };
}

function archive(lag_ms: number | null): NodeArchive {
  const archive = { url: "/a", lag_ms, snapshot_ms: null, left_out: [], error: null };
  return { node: 1, region: "oslo", responded: true, archive };
}

test("the newest backup or archive of any region counts", () => {
  assert.equal(warning({ now_ms, regions: [backup(9), backup(1)], nodes: [] }), null);
  assert.equal(warning({ now_ms, regions: [backup(9)], nodes: [archive(1000)] }), null);
  const old = warning({ now_ms, regions: [backup(9), backup(null)], nodes: [archive(null)] });
  assert.equal(old, "the newest backup of the cluster is 9 days old");
});

test("the backup of one shard does not cover another", () => {
  assert.equal(
    warning({ now_ms, regions: [backup(0, 0), backup(null, 1)], nodes: [] }),
    "no backup of shard 1 is known",
  );
});
