import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

const PAGES = [
  "",
  "nodes",
  "traffic",
  "availability",
  "backups",
  "stranded",
  "data/shelf/chat",
  "tables",
  "tables/orders",
  "tables/_new",
  "loss",
  "conflicts",
  "data",
  "data/default/user",
  "residency",
  "erasures",
  "reports",
  "sql",
  "users",
  "cost",
  "plan",
  "faults",
];

/**
 * Every page fits a phone, and the map is used by keyboard alone.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function everyoneCanUseIt(page, world) {
  await page.setViewportSize({ width: 375, height: 740 });
  const wide = [];
  for (const name of PAGES) {
    await page.goto(`${world.endpoint("us-east")}/#/${name}`);
    await page.getByRole("heading", { level: 1 }).waitFor();
    await page.waitForLoadState("networkidle", { timeout: 400 }).catch(() => {});
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    if (width > 375) wide.push(`${name || "map"} (${width})`);
  }
  hold(wide.length === 0, `every page fits a screen 375 pixels wide ${wide.join(", ")}`);

  await page.goto(`${world.endpoint("us-east")}/#/`);
  await page.setViewportSize({ width: 1280, height: 860 });
  const region = page.locator('[data-region="ap-northeast"]');
  await region.waitFor();
  const isFocused = () => region.evaluate((element) => element === document.activeElement);
  for (let presses = 0; presses < 40 && !(await isFocused()); presses += 1) await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  const isChosen = async () => (await region.getAttribute("aria-pressed")) === "true";
  hold(await comes(isChosen), "a region is chosen by keyboard");

  const ground = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  await page.emulateMedia({ colorScheme: "light" });
  const light = await ground();
  await page.emulateMedia({ colorScheme: "dark" });
  hold((await ground()) !== light, "it is dark where the visitor's system is");
  await page.emulateMedia({ colorScheme: "light" });
}
