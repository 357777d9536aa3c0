// A program that is killed while it has a job. Arguments: its part, the queue's name, and how soon its job counts as lost.
import { part } from "./part.mjs";
import { libraries } from "./queue_libraries.mjs";

const [name, lostMs] = process.argv.slice(3);
const program = await libraries[part.library](part.ports[1], name, Number(lostMs));
program.work(die, () => {});

/** @returns {Promise<number>} */
function die() {
  process.kill(process.pid, "SIGKILL");
  return new Promise(() => {});
}
