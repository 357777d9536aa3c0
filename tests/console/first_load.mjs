import { Watch } from "./browser.mjs";
import { hold } from "./checks.mjs";
import { TIMEOUT_MS } from "./world.mjs";

/**
 * The first visit loads little. The time until the map appears is only reported.
 * @param {import("playwright-core").Browser} browser
 * @param {import("./world.mjs").World} world
 */
export async function firstLoad(browser, world) {
  const context = await browser.newContext();
  context.setDefaultTimeout(TIMEOUT_MS);
  const page = await context.newPage();
  const watch = new Watch(page);
  const began = performance.now();
  await page.goto(world.endpoint("us-east"));
  await page.locator(".region").nth(2).waitFor();
  hold(true, `the map appears ${Math.round(performance.now() - began)} ms after the first request`);
  const kilobytes = Math.round((await watch.bytes()) / 1000);
  await context.close();
  hold(kilobytes > 0 && kilobytes <= 150, `the first load is ${kilobytes} kB compressed (at most 150)`);
}
