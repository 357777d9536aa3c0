// Ports for web servers.
import { createServer } from "node:http";
import { once } from "node:events";
import { HOST } from "./clients.mjs";

/**
 * Serves at a port that nobody has, and tells which one.
 * @param {import("node:http").RequestListener | import("node:http").Server} served
 */
export async function listens(served) {
  const server = typeof served === "function" ? createServer(served) : served;
  // On a busy machine a server that closes idle connections may close one that a request is just being sent on.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, HOST), "listening");
  return /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}
