import { hold } from "./checks.mjs";
import { shows } from "./rows.mjs";
import { comes } from "./world.mjs";

/**
 * Two regions write one key at the same time. The page shows both values, and its button puts back the one that lost.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function conflictIsPutBack(page, world) {
  await page.goto(`${world.endpoint("us-east")}/#/conflicts`);
  await page.getByText("No conflicts").waitFor();
  hold(true, "without conflicts the page says so");

  await world.fault("cut", "eu-west");
  await world.write("us-east", "default", "plan", "ship on Monday");
  await world.write("eu-west", "default", "plan", "ship on Friday");
  await world.heal();
  const conflict = page.locator(".conflict").filter({ hasText: "plan" });
  await conflict.waitFor();
  const [won, lost] = await Promise.all([".won pre", ".lost pre"].map((side) => conflict.locator(side).textContent()));
  hold(won === "ship on Friday" && lost === "ship on Monday", `winner and loser are side by side: ${won} | ${lost}`);

  await conflict.getByRole("button", { name: "Restore us-east's value" }).click();
  await conflict.getByText("Restored as a new write").waitFor();
  const isBack = async () => (await world.read("eu-west", "default", "plan")) === "ship on Monday";
  hold(await comes(isBack), "the value that lost is put back, and eu-west reads it");
  await shows(conflict.locator(".lost"), /current value/, "the card says that the loser is the current value");

  await world.write("us-east", "default", "plan", "ship today");
  await shows(conflict.locator(".now"), /ship today/, "the card shows a newer value");
  // The card does not learn of the next write.
  await page.route("**/current", (route) => route.abort());
  await conflict.getByText("unreachable").waitFor();
  await world.write("us-east", "default", "plan", "shipped");
  const restore = async () => {
    await conflict.getByRole("button", { name: "Restore us-east's value" }).click();
    await conflict.getByRole("button", { name: "Replace the current value?" }).click();
  };
  await restore();
  await conflict.getByText("has changed since it was read").waitFor();
  await page.unroute("**/current");
  hold((await world.read("us-east", "default", "plan")) === "shipped", "a restore spares a value that was not shown");
  await conflict.locator(".now").getByText("shipped").waitFor();
  await restore();
  hold(await comes(isBack), "and replaces it once it was shown");
}
