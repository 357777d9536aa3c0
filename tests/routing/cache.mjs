// The client-side cache of node-redis. Arguments: the ports of the reading region and of a writing region.
import assert from "node:assert";
import { setTimeout } from "node:timers/promises";
import { BasicClientSideCache, createClient } from "redis";

const [near, far] = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const cache = new BasicClientSideCache();
const reader = await createClient({ socket: near, RESP: 3, clientSideCache: cache }).connect();
const writer = await createClient({ socket: far }).connect();

for (let count = 0; count < 100; count++) assert.equal(await reader.get("node:a"), null);
assert(cache.stats().hitCount >= 90);
await writer.set("node:a", "far");
while ((await reader.get("node:a")) !== "far") await setTimeout(10);
for (let count = 0; count < 50; count++) {
  await reader.set("node:a", `${count}`);
  assert.equal(await reader.get("node:a"), `${count}`);
}
await Promise.all([reader.close(), writer.close()]);
