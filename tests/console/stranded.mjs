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
  // With manual failover the primary needs no lease, so it accepts a write at any time after the partition.
  const table = { name: "tickets", writers: "home(ap-northeast)", failover: "manual" };
  await world.ask("us-east", "POST", "/v1/tables", table);
  await comes(written("us-east", "before"));
  await page.goto(`${world.endpoint("us-east")}/#/nodes`);
  const node = page.getByRole("row").filter({ hasText: "ap-northeast" });
  await node.getByText("accepts writes").waitFor();
  for (const figure of [/^\d+ % of a core$/, /^[\d.]+ [MG]i?B of [\d.]+ [MGT]i?B$/, /B [\d.]+ [MGT]i?B free$/]) {
    await node.getByText(figure).waitFor();
  }
  hold(true, "another node's processor, memory and disk are shown");
  await world.fault("cut", "ap-northeast");
  await world.write("ap-northeast", "tickets", "stranded", "sold");
  await node.getByText("unreachable").waitFor();
  // The isolated node may have been the catalogue's leader.
  await comes(() =>
    world.run("home", "take", "tickets", "--to", "us-east").then(
      () => true,
      () => false,
    ),
  );
  hold(await comes(written("us-east", "after")), "an isolated node is listed, and its table is failed over");
  await world.heal();

  await page.getByRole("link", { name: "Stranded writes" }).click();
  const write = page.getByRole("row").filter({ hasText: "SET tickets:stranded sold" });
  await write.getByRole("button", { name: "Replay" }).click();
  await page.getByText("No stranded writes").waitFor();
  hold((await world.read("us-east", "tickets", "stranded")) === "sold", "a stranded write is listed and replayed");
  await world.ask("us-east", "PATCH", "/v1/tables/tickets", { writers: "home(ap-northeast)" });
}
