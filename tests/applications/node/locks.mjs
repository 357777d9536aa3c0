// node-redlock: both regions want the same lock at the same moment. `../python/turns.py` explains the numbers.
import Redlock from "redlock";
import { ioredis } from "./clients.mjs";
import { complain, note, now, part, perform } from "./part.mjs";
import { pause } from "./polling.mjs";

const LOCK_COUNT = 25;
const STAY_MS = 300;
const KEPT_MS = 60_000;
const ABANDONED_MS = 5000;
const ABANDONING = [3, 12];
const AGAIN_MS = 100;

const clients = await Promise.all(part.ports.map(ioredis));
const patient = redlocks(-1);
const hasty = redlocks(0);
await perform(turn);

/**
 * All regions are one database, so each program names its own region only, and not several for a majority.
 * @param {number} retryCount  -1 for no end
 */
function redlocks(retryCount) {
  return clients.map((client) => {
    // The library's types know an older ioredis only.
    const servers = /** @type {ConstructorParameters<typeof Redlock>[0]} */ (/** @type {unknown} */ ([client]));
    return new Redlock(servers, { retryCount, retryDelay: AGAIN_MS, retryJitter: 20 }).on("clientError", complain);
  });
}

/**
 * @param {number} number
 * @param {number} region
 */
async function turn(number, region) {
  const lockId = Math.floor(number / 2) % LOCK_COUNT;
  const former = ABANDONING.includes(number % 20) ? await abandoned(hasty[region], number, lockId) : null;
  const lock = await patient[region].lock(`locks:${lockId}`, KEPT_MS);
  const start = now();
  if (former) {
    note("ran out", number, { released: (await former.unlock().catch(refused)) !== null });
    await lock.extend(KEPT_MS);
  }
  await pause(STAY_MS);
  note("owned", number, { lock_id: lockId, start, end: now() });
  await lock.unlock();
  note("done", number);
}

/**
 * The lock's time began no earlier than the attempt that got it, so each attempt is timed here and not left to the library.
 * @param {Redlock} redlock
 * @param {number} number
 * @param {number} lockId
 */
async function abandoned(redlock, number, lockId) {
  for (;;) {
    const asked = now();
    const lock = await redlock.lock(`locks:${lockId}`, ABANDONED_MS).catch(refused);
    if (lock) {
      note("owned", number, { lock_id: lockId, start: now(), end: asked + ABANDONED_MS / 1000 });
      return lock;
    }
    await pause(AGAIN_MS);
  }
}

/** @param {unknown} error */
function refused(error) {
  if (error instanceof Redlock.LockError) return null;
  throw error;
}
