import { hold } from "./checks.mjs";

/**
 * The page begins with a plan for this cluster, and shows a wish that cannot be kept.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function plansAreReckoned(page, world) {
  await page.goto(`${world.endpoint("us-east")}/#/plan`);
  const plan = page.getByLabel("Plan", { exact: true });
  const ours = await plan.inputValue();
  hold(ours.includes("[regions.ap-northeast]"), "the plan has the regions of this cluster");
  const recovery = page.getByRole("row").filter({ hasText: "recovery within 60 s" });
  await recovery.first().waitFor();
  hold((await recovery.filter({ hasText: /NO/ }).count()) === 0, "the first plan meets its recovery time");
  await plan.fill(ours.replace("write_ms = 400", "write_ms = 150"));
  await page.getByRole("button", { name: "Calculate" }).click();
  const broken = page.getByRole("row").filter({ hasText: "a write within 150 ms" }).filter({ hasText: "NO" });
  await broken.waitFor();
  hold(true, `a wish that cannot be kept is marked: ${(await broken.getByRole("cell").allTextContents()).join(" | ")}`);
}
