import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/**
 * A link is cut and healed by the buttons of the page of faults, and the map shows both.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function mapShowsCuts(page, world) {
  await page.goto(`${world.endpoint("us-east")}/#/`);
  const link = page.locator('[data-link*="us-east"][data-link*="eu-west"]');
  await link.waitFor();
  const measured = await comes(async () => /^\d+ ms$/.test((await link.textContent()) ?? ""));
  hold(measured, `the link shows its round trip: ${await link.textContent()}`);
  const ring = page.locator(".light path");
  hold((await ring.count()) === 3, "three circles show how far light gets");

  await page.getByRole("link", { name: "Faults" }).click();
  await page.getByRole("button", { name: "Cut us-east – eu-west" }).click();
  const cutAt = performance.now();
  await page.getByRole("link", { name: "Map" }).click();
  const isShown = await comes(() => isCut(link));
  hold(isShown, `the map shows the partition ${Math.round(performance.now() - cutAt)} ms after the click`);
  const title = () => page.getByRole("heading", { level: 1 }).textContent();
  const ends = ["us-east", "eu-west", "cannot reach each other"];
  // The headline also needs the third region's report, which may arrive after the cut is shown.
  const namesBoth = async () => title().then((text) => ends.every((words) => text?.includes(words)));
  hold(await comes(namesBoth), `its headline says so: ${await title()}`);

  await page.getByRole("link", { name: "Faults" }).click();
  await page.getByRole("button", { name: "Heal all links" }).click();
  await page.getByRole("link", { name: "Map" }).click();
  hold(await comes(async () => !(await isCut(link))), "the map shows that the link is healed");
  await world.heal();
}

/** @param {import("playwright-core").Locator} link */
async function isCut(link) {
  return ((await link.getAttribute("class")) ?? "").includes("cut");
}
