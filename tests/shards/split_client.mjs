// Writes with ioredis until its standard input ends, then prints the acknowledged keys and the errors as JSON.
// Arguments: the folder with node_modules, `cluster` or `plain`, a name for its keys, and the port.
import { createRequire } from "node:module";

const [folder, mode, name, port] = process.argv.slice(2);
const Redis = createRequire(`${folder}/`)("ioredis");
const address = { host: "127.0.0.1", port: Number(port) };
const client = mode === "cluster" ? new Redis.Cluster([address]) : new Redis(address);
client.on("error", () => {});

let isRunning = true;
process.stdin.on("end", () => (isRunning = false)).resume();
const acknowledged = [];
const errors = [];
for (let number = 0; isRunning; number++) {
  const key = `${name}:${number}`;
  try {
    await client.set(key, key);
    acknowledged.push(key);
  } catch (error) {
    errors.push(error.message);
  }
  await new Promise((resolve) => setTimeout(resolve, 5));
}
// A cluster client that is still reconnecting to one node could keep the process alive.
process.stdout.write(`${JSON.stringify({ acknowledged, errors })}\n`, () => process.exit(0));
