// A job queue with a program in each region; both add jobs, and both work. The jobs are those of `../python/duties.py`.
import { killedWorkersJobIsDone } from "./killed_worker.mjs";
import { hold, note, now, part, perform } from "./part.mjs";
import { pause } from "./polling.mjs";
import { libraries } from "./queue_libraries.mjs";

/** @import { Job } from "./queue_libraries.mjs" */

/** @type {Record<number, string>} */
const KINDS = { 3: "shaky", 5: "awaited", 7: "later" };
const LATER_MS = 2000;
/** A worker may be silent for so long, which is longer than any fault: no worker loses a job here. */
const LOST_MS = 60_000;
const TIMEOUT_MS = 60_000;
/** Workers in each region. A worker of Bee-Queue fetches one job after the other, so one alone falls behind far from the home. */
const WORKERS = part.library === "bee-queue" ? 3 : 1;

/** @type {Set<number>} */
const failedOnce = new Set();
const [programs] = await Promise.all(Array.from({ length: WORKERS }, () => Promise.all(part.ports.map(working))));
await perform(queue, () => Promise.all([jobsAreCounted().then(jobsAreListedAndForgotten), killedWorkersJobIsDone()]));

/**
 * @param {number} port
 * @param {number} region
 */
async function working(port, region) {
  // Bull and BullMQ keep their queues under the same prefix, so one name for both would be one queue.
  const program = await libraries[part.library](port, `many-${part.library}`, LOST_MS);
  program.work(
    (job) => work(job, region),
    () => hold(false, "a job has stalled, although no worker has died"),
  );
  return program;
}

/**
 * @param {number} number
 * @param {number} region
 */
async function queue(number, region) {
  const kind = KINDS[Math.floor(number / 2) % 10] ?? "steady";
  const delay = kind === "later" ? LATER_MS : 0;
  const job = { number, kind, delay, due: now() + delay / 1000 };
  if (kind === "awaited") note("answered", number, { result: await programs[region].ask(job) });
  else await programs[region].add(job);
  note("queued", number, { kind });
}

/**
 * @param {Job} job
 * @param {number} region
 */
async function work({ number, kind, due }, region) {
  if (kind === "doomed") throw new Error("the job fails every time");
  if (kind === "shaky" && !failedOnce.has(number)) {
    failedOnce.add(number);
    note("failed", number);
    throw new Error("the job fails the first time");
  }
  // These libraries do not round the moment of a delayed job, so they get none of the judge's tolerance.
  if (now() < due - 0.001) hold(false, `job ${number} begins before it is due`);
  note("done", number, { due, region });
  return number;
}

/** The library's own counts agree with the test's in both regions, after each region has added a job that fails for good. */
async function jobsAreCounted() {
  await Promise.all(programs.map((program) => program.add({ number: -1, kind: "doomed", delay: 0, due: 0 })));
  const until = Date.now() + TIMEOUT_MS;
  for (;;) {
    const counts = await Promise.all(programs.map((program) => program.counts()));
    const agree = counts.every(({ done, failed, left }) => done === part.count && failed === programs.length && left === 0);
    const told = counts.map(({ done, failed, left }) => `${done} done, ${failed} failed, ${left} left`).join(" and ");
    if (agree || Date.now() > until) return hold(agree, `${programs.length} more jobs fail for good, and the two regions count ${told}`);
    await pause(100);
  }
}

/** Libraries do both by scripts over many jobs at once. */
async function jobsAreListedAndForgotten() {
  const program = programs[1];
  const listed = await program.list();
  await program.forget();
  const { done, failed, left } = await program.counts();
  const kept = done + failed + left;
  hold(listed === part.count && kept === 0, `${listed} of ${part.count} finished jobs can be listed, and ${kept} are left once the queue is removed`);
}
