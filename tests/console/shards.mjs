import { rowOf, shows } from "./rows.mjs";

/**
 * The page of nodes during a move. The cluster of these tests has no shards, so the responses are given here.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function shardsAreShown(page, world) {
  const slots = ["0-4095", "4096-16383"];
  const shards = slots.map((slots, shard) => ({ shard, slots, keys: 7, release: "1", nodes: [] }));
  const steps = ["first", "second", "third"].map((text) => ({ text }));
  const operation = {
    kind: "move",
    state: "running",
    started_ms: 1,
    steps,
    steps_done: 1,
    progress: "copying",
    warnings: [],
  };
  const spares = [{ address: "db7:7379", region: "oslo", state: "unreachable", trouble: "refused" }];
  await page.route("**/v1/shards", (route) => route.fulfill({ json: { own: 0, shards, problems: [] } }));
  await page.route("**/v1/shards/growth", (route) => route.fulfill({ json: { balance: "auto", spares, operation } }));
  await page.route("**/v1/table-sizes", (route) => {
    const bytes = 100 * Number(route.request().headers()["lightcone-shard"]);
    return route.fulfill({ json: { counted_ms: 1, tables: [{ bytes }, { bytes: 23 }] } });
  });
  try {
    await page.goto(`${world.endpoint("us-east")}/#/nodes`);
    await shows(rowOf(page, "Shards", "4096-16383"), /75\.0 % 7 123 B/, "a shard has its own share and size");
    await shows(rowOf(page, "Steps", "second"), /running: copying/, "the running move has its progress");
    await shows(rowOf(page, "Spares", "db7:7379"), /unreachable: refused/, "a spare has its trouble");
  } finally {
    await page.unrouteAll();
    await page.reload();
  }
}
