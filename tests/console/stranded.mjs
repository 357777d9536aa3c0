import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/**
 * A primary is isolated after a write. The page of nodes shows it as unreachable, and its write can later be replayed.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function strandedWriteIsReplayed(page, world) {
  const written = (/** @type {string} */ region, /** @type {string} */ key) => () =>
    world.write(region, "tickets", key, "sold").then(
      () => true,
      () => false,
    );
  await world.ask("us-east", "POST", "/v1/tables", { name: "tickets", writers: "home(ap-northeast)" });
  await comes(written("us-east", "before"), 15_000);
  await page.goto(`${world.door("us-east")}/#/nodes`);
  const node = page.getByRole("row").filter({ hasText: "ap-northeast" });
  await node.getByText("accepts writes").waitFor();
  // The primary's lease lasts a second, in which it still accepts this write. On a busy machine, try again.
  for (let tries = 0; tries < 5; tries += 1) {
    await world.fault("cut", "ap-northeast");
    if (await written("ap-northeast", "stranded")()) break;
    await world.fault("heal");
    await world.ask("us-east", "PATCH", "/v1/tables/tickets", { writers: "home(ap-northeast)" });
    await comes(written("ap-northeast", "before"), 15_000);
  }
  await node.getByText("unreachable").waitFor();
  hold(await comes(written("us-east", "after"), 30_000), "an isolated node is listed, and its table fails over");
  await world.fault("heal");

  await page.getByRole("link", { name: "Stranded writes" }).click();
  const write = page.getByRole("row").filter({ hasText: "SET tickets:stranded sold" });
  await write.getByRole("button", { name: "Replay" }).click();
  await page.getByText("No stranded writes").waitFor();
  hold((await world.read("us-east", "tickets", "stranded")) === "sold", "a stranded write is listed and replayed");
  await world.ask("us-east", "PATCH", "/v1/tables/tickets", { writers: "home(ap-northeast)" });
}
