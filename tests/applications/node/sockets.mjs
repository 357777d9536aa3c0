// socket.io servers in two regions, which reach each other's sockets through one of the Redis adapters.
import { createServer } from "node:http";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { createAdapter as createStreamsAdapter } from "@socket.io/redis-streams-adapter";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { HOST, ioredis, nodeRedis } from "./clients.mjs";
import { hold, note, origin, part, perform } from "./part.mjs";
import { comes, within } from "./polling.mjs";
import { listens } from "./spare_ports.mjs";

const TIMEOUT_MS = 60_000;
const SOCKETS = 2;

/** @type {Record<string, (connect: () => Promise<any>) => Promise<any>>} */
const adapters = {
  plain: async (connect) => createAdapter(await connect(), await connect()),
  sharded: async (connect) => createShardedAdapter(await connect(), await connect()),
  // Channels belong to no database, as in Redis, and the plain adapter listens to the default ones at the same time.
  streams: async (connect) => createStreamsAdapter(await connect(), { channelPrefix: "streams" }),
};

/** @type {Server[]} */
const servers = [];
/** @type {import("socket.io-client").Socket[]} */
const sockets = [];
for (const [region, client] of [ioredis, nodeRedis].entries()) {
  const web = createServer();
  const server = new Server(web, { adapter: await adapters[part.variant](() => client(part.ports[region])) });
  server.on("connection", (socket) => void socket.on("enter", (room, entered) => Promise.resolve(socket.join(room)).then(entered)));
  servers.push(server);
  const port = await listens(web);
  for (let n = 0; n < SOCKETS; n += 1) sockets.push(await connected(port));
  sockets[region * SOCKETS].on("said", (number) => {
    note("heard", number, { region });
    // A message has had its effect once the other region hears it.
    if (region !== origin(number)) note("done", number);
  });
}
await Promise.all(servers.map((server, region) => comes(reaches(server, `call from ${region}`), TIMEOUT_MS)));
await perform(async (number, region) => servers[region].emit("said", number), serversWorkTogether);

/** Rooms, questions and orders reach the other region after the faults. */
async function serversWorkTogether() {
  const [west, east] = servers;
  const [first, last] = [sockets[0], sockets[sockets.length - 1]];

  await Promise.all([first, last].map((socket) => socket.emitWithAck("enter", "room")));
  const inRoom = sockets.map((socket) => heard(socket, "whisper"));
  // Channels of a room are subscribed to when its first socket enters, and nothing tells when that has reached the other region.
  await comes(() => {
    east.to("room").emit("whisper", "again");
    return inRoom[0].length > 0 && inRoom[sockets.length - 1].length > 0;
  }, TIMEOUT_MS);
  const reached = inRoom.map(({ length }) => length > 0);
  hold(
    reached[0] && reached[sockets.length - 1] && reached.filter(Boolean).length === 2,
    `what is said in a room with one socket of each region reaches ${reached.filter(Boolean).length} of ${sockets.length} sockets`,
  );

  const found = await answer(west.fetchSockets());
  hold(Array.isArray(found) && found.length === sockets.length, `one region's server finds ${Array.isArray(found) ? `${found.length} of ${sockets.length} sockets` : found}`);

  for (const socket of sockets) socket.on("question", (answers) => answers(socket.id));
  const answers = await answer(west.timeout(TIMEOUT_MS / 4).emitWithAck("question"));
  hold(Array.isArray(answers) && answers.length === sockets.length, `a question to all sockets gets ${Array.isArray(answers) ? `${answers.length} of ${sockets.length} answers` : answers}`);

  east.on("load", (/** @type {(load: number) => void} */ answers) => answers(7));
  const loads = await answer(west.serverSideEmitWithAck("load"));
  hold(String(loads) === "7", `a question to the other region's server gets the answer ${JSON.stringify(loads)}, which should be [7]`);

  west.in(String(last.id)).disconnectSockets();
  const gone = await comes(() => last.disconnected, TIMEOUT_MS);
  hold(gone, `a server ${gone ? "disconnects" : "does not disconnect"} a socket of the other region`);
}

/**
 * What is asked, or the error in its place.
 * @template T
 * @param {Promise<T>} asked
 * @returns {Promise<T | string>}
 */
function answer(asked) {
  return within(asked, TIMEOUT_MS, "an answer").catch(String);
}

/** @param {number} port */
async function connected(port) {
  const socket = io(`http://${HOST}:${port}`, { transports: ["websocket"], reconnection: false });
  await within(new Promise((resolve) => socket.once("connect", () => resolve(undefined))), TIMEOUT_MS, "a socket to connect");
  return socket;
}

/**
 * Everything that a socket hears of something from now on.
 * @param {import("socket.io-client").Socket} socket
 * @param {string} event
 */
function heard(socket, event) {
  /** @type {unknown[]} */
  const all = [];
  socket.on(event, (what) => all.push(what));
  return all;
}

/**
 * Adapters subscribe without telling when they have.
 * @param {Server} server
 * @param {string} call
 */
function reaches(server, call) {
  const calls = sockets.map((socket) => heard(socket, call));
  return () => {
    server.emit(call);
    return calls.every(({ length }) => length > 0);
  };
}
