import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

const KEYS = ["basket", "letter", "photo"];

/**
 * A region is cut off, goes on writing, and is killed. The others then lack exactly the keys that its page named.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function lossIsForetold(page, world) {
  await world.write("eu-west", "default", "safe", "everywhere");
  const arrived = async () => (await world.read("us-east", "default", "safe")) === "everywhere";
  hold(await comes(arrived), "a write from before the cut is elsewhere");

  await page.goto(`${world.endpoint("eu-west")}/#/loss/eu-west`);
  await page.getByText("Nothing would be lost").waitFor();
  hold(true, "the page says that nothing would be lost, once eu-west knows that");

  await world.fault("cut", "eu-west");
  for (const key of KEYS) await world.write("eu-west", "default", key, "only here");
  const verdict = page.locator("[data-writes]");
  const counted = async () => (await verdict.getAttribute("data-writes")) === String(KEYS.length);
  hold(await comes(counted), `the page counts them: ${await verdict.textContent()}`);
  const foretold = (await page.locator(".keys li").allTextContents()).sort();

  await page.goto(`${world.endpoint("us-east")}/#/faults`);
  await page.getByRole("button", { name: "Kill eu-west" }).click();
  await page.getByRole("link", { name: "Map" }).click();
  const lost = page.locator('.region.lost[data-region="eu-west"]');
  await lost.waitFor();
  hold(true, "the map shows that the region is lost");
  await world.fault("heal");
  const known = ["safe", ...KEYS];
  const values = await Promise.all(known.map((key) => world.read("us-east", "default", key)));
  const missing = known.filter((_, at) => values[at] === null).sort();
  hold(
    missing.join() === foretold.join(),
    `what would be lost is what is lost: ${foretold.join(", ")} | ${missing.join(", ")}`,
  );

  await page.getByRole("link", { name: "Faults" }).click();
  await page.getByRole("button", { name: "Start eu-west" }).click();
  const back = async () => (await world.read("us-east", "default", "photo")) === "only here";
  hold(await comes(back), "it is started by a button, and brings its writes");
}
