// pg-boss creates a partitioned table of jobs, attaches a partition for each queue, and works the jobs off.
import { PgBoss } from "pg-boss";

const boss = new PgBoss({ connectionString: process.env.DATABASE_URL });
boss.on("error", (error) => console.log("error:", error.message));
await boss.start();
await boss.createQueue("failed");
await boss.createQueue("mail", { deadLetter: "failed", retryLimit: 0, partition: true });
await boss.createQueue("single", { policy: "short", partition: true });
console.log((await Promise.all([1, 2, 3].map((n) => boss.send("single", { n })))).filter(Boolean).length);
await boss.insert("mail", [...Array(30).keys()].map((n) => ({ data: { n } })));
const seen = [];
const work = async () => {
  for (let jobs; (jobs = await boss.fetch("mail", { batchSize: 4 })).length; ) {
    for (const job of jobs) {
      seen.push(job.data.n);
      await (job.data.n % 10 ? boss.complete("mail", job.id, { sent: true }) : boss.fail("mail", job.id, { why: "bounced" }));
    }
  }
};
await Promise.all([work(), work(), work()]);
console.log(seen.sort((a, b) => a - b).join());
console.log((await boss.fetch("failed", { batchSize: 10 })).map((job) => job.data.n).sort());
await boss.schedule("mail", "0 3 1 1 *", { n: 0 });
await boss.supervise();
console.log((await boss.getSchedules()).map((it) => it.cron));
await boss.deleteQueuedJobs("single");
await boss.deleteQueue("single");
console.log((await boss.getQueues()).map((it) => it.name).filter((name) => !name.startsWith("__")).sort());
await boss.stop();
