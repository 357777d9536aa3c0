import { hold } from "./checks.mjs";
import { rowOf, shows } from "./rows.mjs";
import { withShop } from "./shop.mjs";
import { comes } from "./world.mjs";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("./world.mjs").World} World */

/**
 * The console of us-east shows a drain of ap-northeast, and the gateway, the edge and the dead application of eu-west.
 * @param {Page} page
 * @param {World} world
 */
export async function trafficIsShown(page, world) {
  try {
    await withShop(world, async (shop) => {
      await page.goto(`${world.endpoint("us-east")}/#/traffic`);
      const [service, gateway] = [rowOf(page, "Service shop", "eu-west"), rowOf(page, "Gateways", shop.gateway)];
      await shows(gateway, /^shop eu-west .* running$/, "another region's gateway is listed");
      await shows(rowOf(page, "Edges", shop.edge), /node \d+ in eu-west/, "another region's edge is listed");
      await shows(service, /^eu-west healthy /, "a service is healthy behind its gateway");

      const region = rowOf(page, "Regions", "ap-northeast");
      await region.getByRole("button", { name: "Drain", exact: true }).click();
      await region.getByRole("button", { name: "Yes, drain ap-northeast" }).click();
      await shows(region, /draining: drained safe to stop/, "a button drains a region");
      shop.stopApplication();
      await shows(service, /^eu-west down.* fails its probe/, "a dead application is shown with its endpoint");

      await mapShowsTrouble(page);
      await page.getByRole("link", { name: "Traffic" }).click();
      await canaryIsStartedAndAborted(page, world);
      shop.stopGateway();
      await shows(gateway, /silent for/, "a gateway that has stopped is marked");
    });
  } finally {
    await world.ask("us-east", "DELETE", "/v1/regions/ap-northeast/drain");
    await world.ask("us-east", "PUT", "/v1/regions/ap-northeast/weight", { weight: 100 });
  }
  await page.getByRole("link", { name: "Map" }).click();
  await shows(page.getByRole("heading", { level: 1 }), /^3 regions connected$/, "the headline recovers");
}

/** @param {Page} page */
async function mapShowsTrouble(page) {
  await page.getByRole("link", { name: "Map" }).click();
  const title = page.getByRole("heading", { level: 1 });
  await shows(title, /^shop is down in eu-west; ap-northeast is drained$/, "the map's headline names both");
  const labels = await page.locator(".region").evaluateAll((dots) => dots.map((dot) => dot.getAttribute("aria-label")));
  const expected = "ap-northeast, drained | eu-west, shop down | us-east, reachable";
  hold(labels.sort().join(" | ") === expected, `the map marks both: ${labels.join(" | ")}`);
  await shows(page.getByRole("region", { name: "Alarms" }), /shop.*eu-west|eu-west.*shop/, "us-east has the alarm");
}

/**
 * @param {Page} page
 * @param {World} world
 */
async function canaryIsStartedAndAborted(page, world) {
  const region = rowOf(page, "Regions", "ap-northeast");
  const weight = region.getByLabel("Weight of ap-northeast");
  await region.getByRole("button", { name: "Start canary" }).click();
  await region.getByRole("button", { name: "Yes, start" }).click();
  await shows(region, /step 1 of 3/, "a button starts a canary");
  hold(await comes(async () => (await weight.inputValue()) === "5"), "the region has the first step's weight");
  await weight.fill("40");
  await region.getByRole("button", { name: "Set", exact: true }).click();
  await shows(region, /aborted/, "a weight aborts the canary");
  const { regions } = await world.ask("us-east", "GET", "/v1/routes");
  hold(regions["ap-northeast"].weight === 40, "the route map has the weight");
}
