// Job queues under one face, each as its own documentation uses it. Their keys begin with `bq:` and `bull:`.
import BeeQueue from "bee-queue";
import Bull from "bull";
import { Queue, QueueEvents, Worker } from "bullmq";
import { HOST } from "./clients.mjs";
import { complain, note } from "./part.mjs";
import { pause } from "./polling.mjs";

/**
 * @typedef {object} Job
 * @property {number} number
 * @property {string} kind
 * @property {number} delay  ms
 * @property {number} due    Unix time in seconds
 */

/**
 * What one program does with a queue.
 * @typedef {object} Program
 * @property {(job: Job) => Promise<unknown>} add  settles once the job is in the queue
 * @property {(job: Job) => Promise<number>} ask  adds a job, and waits for its result
 * @property {(does: (job: Job) => Promise<number>, stalled: () => void) => void} work  `stalled` hears of a job that was taken and never finished
 * @property {() => Promise<{ done: number, failed: number, left: number }>} counts  as the library tells them
 * @property {() => Promise<number>} list  reads all jobs that are done
 * @property {() => Promise<unknown>} forget  removes the queue with all its jobs
 * @property {() => Promise<void>} close
 */

/**
 * Connects a program to a queue. Its worker has lost a job once it was silent for `lostMs`.
 * @callback Opens
 * @param {number} port
 * @param {string} name
 * @param {number} lostMs
 * @returns {Promise<Program>}
 */

/** A job is tried once more after it failed. */
const ATTEMPTS = 2;
const BACKOFF_MS = 100;
/** How many jobs a worker does at a time. */
const AT_ONCE = 5;
/** Bee-Queue hears of results and of delayed jobs by messages, which a fault may drop. It is made to look for both after this time. */
const LOOK_MS = 10_000;
const CLOSING_MS = 5000;
const LISTED_MAX = 1_000_000;

/** @type {Opens} */
const beeQueue = async (port, name, lostMs) => {
  const queue = new BeeQueue(name, { redis: { port, host: HOST }, activateDelayedJobs: true, nearTermWindow: LOOK_MS, stallInterval: lostMs });
  queue.on("error", complain);
  await queue.ready();
  /** @param {Job} job */
  const made = (job) => {
    const made = queue.createJob(job).retries(ATTEMPTS - 1).backoff("fixed", BACKOFF_MS);
    return job.delay ? made.delayUntil(Date.now() + job.delay) : made;
  };
  return {
    add: (job) => made(job).save(),
    async ask(job) {
      const asked = made(job);
      const told = new Promise((resolve, reject) => asked.on("succeeded", resolve).on("failed", reject));
      await asked.save();
      for (;;) {
        const result = await Promise.race([told, pause(LOOK_MS)]);
        if (result !== undefined) return result;
        note("looked again", job.number);
        // Bee-Queue stores no results, so without the message a customer only learns that the job has succeeded.
        if (await asked.isInSet("succeeded")) return job.number;
      }
    },
    work(does, stalled) {
      queue.on("stalled", stalled);
      queue.process(AT_ONCE, (job) => does(job.data));
      queue.checkStalledJobs(lostMs / 3, (error) => error && complain(error));
    },
    async counts() {
      const { succeeded, failed, waiting, active, delayed } = await queue.checkHealth();
      return { done: succeeded, failed, left: waiting + active + delayed };
    },
    list: async () => (await queue.getJobs("succeeded", { size: LISTED_MAX })).length,
    forget: () => queue.destroy(),
    close: () => queue.close(CLOSING_MS),
  };
};

/** @type {Opens} */
const bull = async (port, name, lostMs) => {
  const queue = new Bull(name, { redis: { port, host: HOST }, settings: { lockDuration: lostMs, stalledInterval: lostMs / 3 } });
  queue.on("error", complain);
  await queue.isReady();
  /** @param {Job} job */
  const add = (job) => queue.add(job, { attempts: ATTEMPTS, backoff: BACKOFF_MS, delay: job.delay });
  return {
    add,
    ask: async (job) => (await add(job)).finished(),
    work(does, stalled) {
      queue.on("stalled", stalled);
      queue.process(AT_ONCE, (job) => does(job.data)).catch(complain);
    },
    async counts() {
      const { completed, failed, waiting, active, delayed } = await queue.getJobCounts();
      return { done: completed, failed, left: waiting + active + delayed };
    },
    list: async () => (await queue.getJobs(["completed"])).length,
    forget: () => queue.obliterate({ force: true }),
    close: () => queue.close(),
  };
};

/** @type {Opens} */
const bullMq = async (port, name, lostMs) => {
  const connection = { port, host: HOST };
  const queue = new Queue(name, { connection });
  const events = new QueueEvents(name, { connection });
  /** @type {Worker | undefined} */
  let worker;
  queue.on("error", complain);
  events.on("error", complain);
  await Promise.all([queue.waitUntilReady(), events.waitUntilReady()]);
  /** @param {Job} job */
  const add = (job) => queue.add("job", job, { attempts: ATTEMPTS, backoff: BACKOFF_MS, delay: job.delay });
  return {
    add,
    ask: async (job) => (await add(job)).waitUntilFinished(events),
    work(does, stalled) {
      worker = new Worker(name, (job) => does(job.data), { connection, concurrency: AT_ONCE, lockDuration: lostMs, stalledInterval: lostMs / 3 });
      worker.on("error", complain).on("stalled", stalled);
    },
    async counts() {
      const { completed, failed, waiting, active, delayed } = await queue.getJobCounts();
      return { done: completed, failed, left: waiting + active + delayed };
    },
    list: async () => (await queue.getJobs(["completed"])).length,
    forget: () => queue.obliterate({ force: true }),
    async close() {
      await worker?.close();
      await Promise.all([queue.close(), events.close()]);
    },
  };
};

/** @type {Record<string, Opens>} */
export const libraries = { "bee-queue": beeQueue, bull, bullmq: bullMq };
