import { join } from "node:path";

/** Each page with the height that shows it whole, or its most important part. */
const PICTURES = [
  { page: "", file: "console-map.png", height: 592 },
  { page: "tables/orders", file: "console-table.png", height: 520 },
  { page: "conflicts", file: "console-conflicts.png", height: 520 },
];
const WIDTH = 1120;
/** Rates are measured while somebody looks. */
const TRAFFIC_MS = 10_000;

/**
 * The pictures of the documentation, of a world in which something happens.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 * @param {string} folder
 */
export async function pictures(page, world, folder) {
  for (const { page: name, file, height } of PICTURES) {
    await page.setViewportSize({ width: WIDTH, height });
    await page.goto(`${world.endpoint("us-east")}/#/${name}`);
    const until = Date.now() + TRAFFIC_MS;
    for (let write = 0; Date.now() < until; write += 1) {
      const { name: region } = world.regions[write % world.regions.length] ?? { name: "us-east" };
      await world.write(region, "default", `visitor-${write % 500}`, `seen in ${region}`);
      await page.waitForTimeout(10);
    }
    await page.screenshot({ path: join(folder, file) });
  }
}
