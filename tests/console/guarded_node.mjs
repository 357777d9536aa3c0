// Nodes that are alone: one that asks for a token, and a single server.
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
  await serve(spawn(lightcone, ["server", "--config", settings], { stdio: "ignore" }), `http://${http}`, home, act);
}

/**
 * The same with `lightcone start`.
 * @param {string} lightcone
 * @param {(address: string, sqlPort: number) => Promise<void>} act
 */
export async function withSingleServer(lightcone, act) {
  const home = await mkdtemp(join(tmpdir(), "lightcone-console-"));
  const [sql, resp, http] = await sparePorts(3);
  const ports = ["--sql-port", `${sql}`, "--resp-port", `${resp}`, "--http-port", `${http}`];
  const node = spawn(lightcone, ["start", "--data", join(home, "node"), ...ports], { stdio: "ignore" });
  await serve(node, `http://127.0.0.1:${http}`, home, (address) => act(address, Number(sql)));
}

/**
 * @param {import("node:child_process").ChildProcess} node
 * @param {string} address
 * @param {string} home The folder to remove afterwards.
 * @param {(address: string) => Promise<void>} act
 */
async function serve(node, address, home, act) {
  try {
    const isHealthy = () =>
      fetch(`${address}/health`).then(
        ({ ok }) => ok,
        () => false,
      );
    if (!(await comes(isHealthy))) throw new Error("the node does not start");
    await act(address);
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

/**
 * A request with a token, or with `USER:PASSWORD`.
 * @param {string} url
 * @param {string} method
 * @param {unknown} [body]
 * @returns {Promise<any>}
 */
export async function send(url, method, body, token = FULL) {
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
  return (await fetch(url, { method, headers, body: body === undefined ? null : JSON.stringify(body) })).json();
}
