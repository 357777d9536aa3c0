// The service `shop`: an application in each region, and a gateway and an edge in eu-west.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sparePorts } from "./guarded_node.mjs";

/**
 * @typedef {object} Shop
 * @property {string} gateway  the gateway's address
 * @property {string} edge  the edge's address
 * @property {() => void} stopApplication  of eu-west
 * @property {() => void} stopGateway
 */

/**
 * Starts the shop, runs a test, and removes the shop.
 * @param {import("./world.mjs").World} world
 * @param {(shop: Shop) => Promise<void>} act
 */
export async function withShop(world, act) {
  const [us, eu, ap] = await Promise.all([application(), application(), application()]);
  const [gateway = "", edge = ""] = (await sparePorts(2)).map((port) => `127.0.0.1:${port}`);
  const home = await mkdtemp(join(tmpdir(), "lightcone-console-"));
  /** @type {import("node:child_process").ChildProcess[]} */
  const processes = [];
  /** @param {string[]} words */
  const start = (...words) => processes.push(spawn(world.lightcone, words, { stdio: ["ignore", "ignore", "inherit"] }));
  try {
    const endpoints = { "us-east": [us.address], "eu-west": [gateway], "ap-northeast": [ap.address] };
    await world.ask("eu-west", "PUT", "/v1/services/shop", { endpoints, probe: "/healthz" });
    const secret = join(home, "shop.secret");
    await writeFile(secret, "5".repeat(64), { mode: 0o600 });
    const place = ["--service", "shop", "--region", "eu-west", "--at", world.endpoint("eu-west")];
    start("gateway", ...place, "--listen", gateway, "--upstream", eu.address, "--secret-file", secret);
    const port = world.regions.find(({ name }) => name === "eu-west")?.resp_port;
    start("edge", "--of", `redis://127.0.0.1:${port}`, "--listen", edge);
    await act({ gateway, edge, stopApplication: eu.stop, stopGateway: () => void processes[0]?.kill("SIGKILL") });
  } finally {
    const running = processes.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
    const ended = running.map((child) => once(child, "exit"));
    for (const child of running) child.kill("SIGKILL");
    await Promise.all(ended);
    for (const { stop } of [us, eu, ap]) stop();
    await rm(home, { recursive: true, force: true });
    await world.ask("us-east", "DELETE", "/v1/services/shop");
  }
}

async function application() {
  const server = createServer((_, response) => response.end("ok")).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const stop = () => {
    server.close();
    server.closeAllConnections();
  };
  return { address: `127.0.0.1:${port}`, stop };
}
