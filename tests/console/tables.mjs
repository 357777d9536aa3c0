import { hold } from "./checks.mjs";
import { rowOf, shows } from "./rows.mjs";

/**
 * A table is declared by a preset, and one of its dials is turned after a dry run.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function dialsAreTurned(page, world) {
  await page.goto(`${world.endpoint("us-east")}/#/tables`);
  await page.getByRole("link", { name: "New table" }).click();
  await page.getByRole("textbox", { name: "Name" }).fill("orders");
  await page.getByRole("button", { name: "Preview guarantees" }).click();
  await page.getByText("A write waits for", { exact: true }).waitFor();
  hold((await world.ask("us-east", "GET", "/v1/tables/orders")) === null, "a dry run declares nothing");
  await page.getByRole("button", { name: "Create orders" }).click();
  await page.getByRole("heading", { name: "orders", exact: true }).waitFor();
  hold((await ack(world)) === "local", "the table is declared");

  await page.getByRole("button", { name: "Change dials" }).click();
  await page.getByLabel("Which regions store a write before OK?").selectOption("regions(2)");
  await page.getByRole("button", { name: "Preview changes" }).click();
  const change = page.locator(".preview ins").first();
  await change.waitFor();
  hold((await ack(world)) === "local", `the dry run changes nothing, and tells: ${await change.textContent()}`);
  await page.getByRole("button", { name: "Apply changes" }).click();
  await page.getByText("orders has its new dials").waitFor();
  hold((await ack(world)) === "regions(2)", "then the dial is turned");
  await page.getByRole("table", { name: "Changes" }).getByText("ack = regions(2)", { exact: true }).waitFor();
  hold(true, "the list of changes has it");
}

/**
 * The list and the page of a cache table show its limit.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function cacheLimitIsShown(page, world) {
  await world.ask("us-east", "POST", "/v1/tables", { name: "thumbnails", cache: "lru(512MiB)" });
  await page.goto(`${world.endpoint("us-east")}/#/tables`);
  await shows(rowOf(page, "Tables", "thumbnails"), /512 MiB$/, "the list has a cache's limit");
  await page.getByRole("link", { name: "thumbnails" }).click();
  const notice = page.getByText("This table is a cache");
  await shows(notice, /limit of 512 MiB.*least recently used keys are evicted/, "its page says that it evicts");
}

/** @param {import("./world.mjs").World} world */
async function ack(world) {
  return (await world.ask("us-east", "GET", "/v1/tables/orders")).policy.ack;
}
