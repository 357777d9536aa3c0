import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/**
 * The map shows where a place is routed: now, if a region failed, and while one is really cut off.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function mapShowsRoutes(page, world) {
  await world.ask("us-east", "PUT", "/v1/services/shop", {
    policy: "failover",
    order: ["ap-northeast", "us-east"],
    endpoints: Object.fromEntries(
      ["ap-northeast", "us-east"].map((region) => [region, [new URL(world.endpoint(region)).host]]),
    ),
  });
  await page.goto(`${world.endpoint("us-east")}/#/`);
  const card = page.locator(".routing");
  /** @param {string} sentence @param {string} region */
  const shows = async (sentence, region) => {
    const isShown = async () =>
      (await card.getByText(sentence).count()) + (await page.locator(`[data-route="${region}"]`).count()) === 2;
    hold(await comes(isShown), `the map and its text show: ${sentence}`);
  };

  await card.getByLabel("Users in").selectOption("Berlin");
  await shows("Berlin is routed to eu-west.", "eu-west");
  hold(!(await page.evaluate(isRingLabelCovered)), "no region's name covers the label of a ring");
  await card.getByLabel("eu-west").check();
  await shows("Berlin is routed to us-east instead of eu-west.", "us-east");
  await card.getByLabel("eu-west").uncheck();
  await card.getByLabel("Service").selectOption("shop");
  await shows("Berlin is routed to ap-northeast.", "ap-northeast");
  await card.getByLabel("Service").selectOption("");
  await world.ask("us-east", "DELETE", "/v1/services/shop");

  await world.fault("cut", "eu-west");
  await shows("Berlin is routed to us-east.", "us-east");
  await world.heal();

  const map = await page.locator(".map").boundingBox();
  const dot = await page.locator('[data-region="ap-northeast"] .around').boundingBox();
  if (dot === null || map === null) throw new Error("the map is not visible");
  await page.locator(".map").click({ position: { x: dot.x - map.x - 15, y: dot.y - map.y } });
  await shows("E is routed to ap-northeast.", "ap-northeast");
  await card.getByLabel("Users in").selectOption("");
}

/** Runs in the page. */
function isRingLabelCovered() {
  /** @param {string} selector */
  const boxes = (selector) => [...document.querySelectorAll(selector)].map((text) => text.getBoundingClientRect());
  return boxes(".light text").some((a) =>
    boxes(".region text").some((b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom),
  );
}
