// The two client libraries, as programs use them.
import { once } from "node:events";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { complain, part } from "./part.mjs";

export const HOST = "127.0.0.1";

/**
 * Connected and ready: ioredis loses a subscription that is asked for between the two, with any server.
 * @param {number} port
 */
export async function ioredis(port) {
  const client = new Redis({ port, host: HOST, db: part.database }).on("error", complain);
  await once(client, "ready");
  return client;
}

/** @param {number} port */
export async function nodeRedis(port) {
  const client = createClient({ socket: { port, host: HOST }, database: part.database });
  client.on("error", complain);
  await client.connect();
  return client;
}
