// Rate limits that hold over two regions: together they let no more pass than one would.
import express from "express";
import { rateLimit } from "express-rate-limit";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { HOST, ioredis, nodeRedis } from "./clients.mjs";
import { hold, note, part, perform } from "./part.mjs";
import { pause } from "./polling.mjs";
import { listens } from "./spare_ports.mjs";

/** The number is odd, so the regions compete for the last request that may pass. */
const ALLOWED = 11;
/** No window ends while requests are counted, even on a busy machine, but for the one that is to end. */
const WINDOW_S = 86_400;
const SHORT_WINDOW_S = 3;

await (part.library === "express-rate-limit" ? webLimits : flexibleLimits)(part.ports);

/**
 * rate-limiter-flexible, with ioredis in one region and node-redis in the other.
 * @param {number[]} ports
 */
async function flexibleLimits([west, east]) {
  const clients = [
    { storeClient: await ioredis(west), useRedisPackage: false },
    { storeClient: await nodeRedis(east), useRedisPackage: true },
  ];
  /** @param {number} duration */
  const limits = (duration) => clients.map((client) => new RateLimiterRedis({ ...client, points: ALLOWED, duration }));
  /** @param {RateLimiterRedis[]} limiters */
  const asks = (limiters) => (/** @type {string} */ customer, /** @type {number} */ region) =>
    limiters[region].consume(customer).then(
      () => true,
      (refused) => {
        // Whatever else it says is a failure of the store.
        if (refused instanceof RateLimiterRes) return false;
        throw refused;
      },
    );
  await limitsHold(asks(limits(WINDOW_S)), asks(limits(SHORT_WINDOW_S)));
}

/**
 * Web servers in two regions, with express-rate-limit and rate-limit-redis.
 * @param {number[]} ports
 */
async function webLimits([west, east]) {
  const near = await ioredis(west);
  const far = await nodeRedis(east);
  /** @type {import("rate-limit-redis").SendCommandFn[]} */
  const sends = [
    (command, ...args) => /** @type {Promise<import("rate-limit-redis").RedisReply>} */ (near.call(command, ...args)),
    (...command) => far.sendCommand(command),
  ];
  const servers = await Promise.all(sends.map((sendCommand) => listens(webServer(sendCommand))));
  /** @param {string} path */
  const asks = (path) => async (/** @type {string} */ customer, /** @type {number} */ region) => {
    const { status } = await fetch(`http://${HOST}:${servers[region]}/${path}?customer=${customer}`);
    if (status !== 200 && status !== 429) throw new Error(`the web server answers ${status}`);
    return status === 200;
  };
  await limitsHold(asks("long"), asks("short"));
}

/** @param {import("rate-limit-redis").SendCommandFn} sendCommand */
function webServer(sendCommand) {
  const app = express();
  for (const [path, seconds] of Object.entries({ long: WINDOW_S, short: SHORT_WINDOW_S })) {
    const store = new RedisStore({ sendCommand, prefix: `rl:${path}:` });
    const limiter = rateLimit({ windowMs: seconds * 1000, limit: ALLOWED, store, keyGenerator: ({ query }) => String(query.customer) });
    app.get(`/${path}`, limiter, (_, response) => void response.send("welcome"));
  }
  return app;
}

/**
 * @callback Asks  Whether a customer's request passes in a region.
 * @param {string} customer
 * @param {number} region
 * @returns {Promise<boolean>}
 */

/**
 * @param {Asks} asks
 * @param {Asks} asksBriefly  with a window that ends soon
 */
function limitsHold(asks, asksBriefly) {
  return perform(
    async (number, region) => {
      const customer = customerOf(number);
      note("done", number, { customer, allowed: ALLOWED, passed: await asks(customer, region) });
    },
    () => windowsEnd(asksBriefly),
  );
}

/**
 * Two customers take turns, one half-way ahead of the other. So every fault meets a customer below the limit, where a wrong count shows.
 * @param {number} number
 */
function customerOf(number) {
  const [turn, lane] = [Math.floor(number / 4), Math.floor(number / 2) % 2];
  return `${lane}-${Math.floor((turn + 5 * lane) / 10)}`;
}

/** @param {Asks} asks */
async function windowsEnd(asks) {
  const answers = await Promise.all(Array.from({ length: 2 * ALLOWED }, (_, turn) => asks("brief", turn % 2)));
  const passed = answers.filter(Boolean).length;
  await pause(SHORT_WINDOW_S * 1000);
  const again = await asks("brief", 0);
  hold(passed >= ALLOWED && again, `a customer who passed ${passed} times passes ${again ? "again" : "no more"} once the window has ended`);
}
