import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/**
 * The page counts what goes to other regions, and a price that is edited changes the sum.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function costFollowsPrices(page, world) {
  await page.goto(`${world.endpoint("us-east")}/#/cost`);
  const links = page.getByRole("table", { name: "By link" });
  const row = links.getByRole("row").filter({ hasText: "eu-west" });
  await row.waitFor();
  const sent = await row.getByRole("cell").nth(1).textContent();
  hold(/^[1-9]/.test(sent ?? ""), `bytes to eu-west are counted: ${sent}`);
  const price = row.getByRole("spinbutton");
  const cost = row.getByRole("cell").last();
  const becomes = async (/** @type {(dollars: number) => boolean} */ holds) =>
    comes(async () => holds(amount(await cost.textContent())));
  await price.fill("1000");
  await price.press("Tab");
  hold(await becomes((dollars) => dollars > 1), `a gigabyte for $1000 makes that ${await cost.textContent()} a month`);
  await price.fill("0");
  await price.press("Tab");
  hold(await becomes((dollars) => dollars === 0), `for nothing, it is ${await cost.textContent()}`);
}

/** @param {string | null} text */
function amount(text) {
  return Number((text ?? "").replace(/[$,<\s]/g, ""));
}
