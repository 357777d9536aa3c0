// graphile-worker migrates its schema, and runs jobs that only notifications can announce.
import { makeWorkerUtils, run, runMigrations, Logger } from "graphile-worker";

const options = { connectionString: process.env.DATABASE_URL, logger: new Logger(() => () => {}) };
await runMigrations(options);
const utils = await makeWorkerUtils(options);
await utils.addJob("count", { n: 100 }, { jobKey: "replaced", queueName: "serial" });
await utils.addJob("count", { n: 0 }, { jobKey: "replaced", queueName: "serial" });
const seen = [];
let finish;
const finished = new Promise((resolve) => (finish = resolve));
const count = async ({ n }) => void (seen.push(n) === 30 && finish());
const runner = await run({ ...options, concurrency: 3, pollInterval: 600_000, taskList: { count } });
for (let n = 1; n < 30; n++) await utils.addJob("count", { n }, { queueName: n % 2 ? "serial" : undefined });
await finished;
await runner.stop();
const [failed] = await utils.permanentlyFailJobs([(await utils.addJob("unknown")).id], "no such task");
await utils.cleanup({ tasks: ["GC_TASK_IDENTIFIERS", "GC_JOB_QUEUES", "DELETE_PERMAFAILED_JOBS"] });
console.log(seen.sort((a, b) => a - b).join(), failed.last_error);
await utils.release();
