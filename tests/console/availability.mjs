import { rowOf, shows } from "./rows.mjs";

/**
 * A write fails during a partition, and its table misses the target.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function failuresMissTheTarget(page, world) {
  await world.ask("us-east", "POST", "/v1/tables", { name: "votes", ack: "all", ack_timeout_ms: 500 });
  await world.fault("cut", "ap-northeast");
  try {
    await world.write("us-east", "votes", "ann", "yes").catch(() => {});
    await page.goto(`${world.endpoint("eu-west")}/#/availability`);
    await shows(page.getByRole("status"), /in ap-northeast, so commands may be missing/, "a missing node is named");
  } finally {
    await world.heal();
  }
  await shows(rowOf(page, "Availability", "votes"), /^votes 1 1 0 % .* missed$/, "another region's failure is counted");
}
