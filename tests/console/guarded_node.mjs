// A node that asks for a token, alone in its cluster.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { comes } from "./world.mjs";

export const FULL = "a-token-for-everything";
export const READ = "a-token-for-looking";

/**
 * Starts it, does something with its address, and stops it.
 * @param {string} lightcone
 * @param {(address: string) => Promise<void>} act
 */
export async function withGuardedNode(lightcone, act) {
  const home = await mkdtemp(join(tmpdir(), "lightcone-console-"));
  const folder = join(home, "node");
  const [link, resp, http] = (await sparePorts(3)).map((port) => `127.0.0.1:${port}`);
  const endpoints = ["--link-address", `${link}`, "--resp", `${resp}`, "--http", `${http}`];
  await promisify(execFile)(lightcone, ["cluster", "init", "--region", "us-east", "--data", folder, ...endpoints]);
  const secret = { mode: 0o600 };
  await writeFile(join(folder, "full.token"), FULL, secret);
  await writeFile(join(folder, "read.token"), READ, secret);
  const settings = join(folder, "node.toml");
  const tokens = '[http]\ntoken_file = "full.token"\nread_token_file = "read.token"';
  await writeFile(settings, (await readFile(settings, "utf8")).replace("[http]", tokens));
  const node = spawn(lightcone, ["server", "--config", settings], { stdio: "ignore" });
  try {
    const isHealthy = () =>
      fetch(`http://${http}/health`).then(
        ({ ok }) => ok,
        () => false,
      );
    if (!(await comes(isHealthy))) throw new Error("a node with a token does not start");
    await act(`http://${http}`);
  } finally {
    const isOver = node.exitCode === null ? once(node, "exit") : undefined;
    node.kill();
    await isOver;
    await rm(home, { recursive: true, force: true });
  }
}

/**
 * Ports that nobody had a moment ago.
 * @param {number} count
 */
export async function sparePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => /** @type {import("node:net").AddressInfo} */ (server.address()).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}
