// A program is killed with a job in its hands, and a program in the other region does the job.
import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { hold, part } from "./part.mjs";
import { comes, within } from "./polling.mjs";
import { libraries } from "./queue_libraries.mjs";

const LOST_MS = 3000;
const TIMEOUT_MS = 60_000;

export async function killedWorkersJobIsDone() {
  const name = `killed-${part.library}`;
  const victim = fork(fileURLToPath(new URL("dying_worker.mjs", import.meta.url)), [JSON.stringify(part), name, String(LOST_MS)]);
  const died = once(victim, "exit");
  const program = await libraries[part.library](part.ports[0], name, LOST_MS);
  await program.add({ number: 0, kind: "steady", delay: 0, due: 0 });
  const [, signal] = await within(died, TIMEOUT_MS, "a worker that takes a job").finally(() => victim.kill("SIGKILL"));
  const began = Date.now();
  let done = false;
  let stalled = false;
  program.work(
    async ({ number }) => {
      done = true;
      return number;
    },
    () => (stalled = true),
  );
  await comes(() => done && stalled, TIMEOUT_MS);
  hold(done && stalled && signal === "SIGKILL", `a job whose worker was killed is ${stalled ? "" : "not "}found stalled and ${done ? "" : "not "}done in the other region after ${Date.now() - began} ms`);
  await program.close();
}
