import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("./world.mjs").World} World */

/**
 * A table stays in the EU, apart from one field. The page shows that, and the flows that the audit log has recorded.
 * @param {Page} page
 * @param {World} world
 */
export async function residencyIsShown(page, world) {
  await world.ask("us-east", "PUT", "/v1/regions/eu-west/jurisdictions", { jurisdictions: ["eu"] });
  await world.ask("us-east", "PUT", "/v1/regions/us-east/jurisdictions", { jurisdictions: ["us"] });
  await world.run("table", "create", "people", "--within", "eu", "--global-fields", "plan", "--placement", "eu-west");
  await page.goto(`${world.endpoint("us-east")}/#/residency`);
  const row = page.getByRole("row").filter({ hasText: "people" });
  const cell = (/** @type {string} */ title) => row.locator(`[data-title="${title}"]`).innerText();
  const shown = [await cell("Must stay within"), await cell("eu-west (eu)"), await cell("us-east (us)")];
  hold(shown.join("|") === "eu|everything|only plan", `each region's share of a table is shown: ${shown}`);
  await page.getByText("The audit log is off").waitFor();
  await world.run("audit", "enable");
  const report = () =>
    world.write("eu-west", "default", "flow", "1").then(() => world.ask("us-east", "GET", "/v1/audit/report"));
  await comes(async () => (await report()).flows.some((/** @type {any} */ flow) => flow.from === "eu-west"));
  await page.getByLabel("Period").selectOption("7");
  await page.getByRole("table", { name: "Flows across borders" }).getByText("eu-west").first().waitFor();
  hold(true, "flows across borders are listed");
}

/**
 * An erasure waits for an isolated region, and a report names a table that has no result.
 * @param {Page} page
 * @param {World} world
 */
export async function pendingWorkIsNamed(page, world) {
  await world.ask("us-east", "POST", "/v1/tables", { name: "guests" });
  await world.ask("us-east", "POST", "/v1/tables", { name: "visitors", placement: ["ap-northeast"] });
  for (let guest = 0; guest < 21; guest += 1) await world.write("us-east", "guests", `${guest}`, '{"plan":"pro"}');
  await world.fault("cut", "ap-northeast");
  const report = { tables: ["guests", "visitors"], group_by: "plan", one_record_per_person: true };
  await comes(() => world.ask("us-east", "PUT", "/v1/reports/plans", report).then(Boolean, () => false));
  await page.goto(`${world.endpoint("us-east")}/#/reports`);
  const group = await page.getByRole("row").filter({ hasText: "pro" }).innerText();
  await page.getByText("visitors (ap-northeast) is not in the totals").waitFor();
  hold(/20\s+unknown\s+20/.test(group), `a report shows a missing table as unknown: ${group}`);

  await page.getByRole("link", { name: "Erasures" }).click();
  await page.getByLabel("Keys to erase").fill("guests:7");
  await page.getByRole("button", { name: "Erase", exact: true }).click();
  await page.getByRole("button", { name: "Yes, erase 1 key permanently" }).click();
  await page.getByText("ap-northeast unreachable").waitFor();
  await world.fault("heal");
  await page.getByRole("button", { name: "Purge now" }).click();
  await page.getByText("0 erasures pending").waitFor();
  hold((await world.read("ap-northeast", "guests", "7")) === null, "an erasure names what it waits for, and ends");
}

/**
 * A user is added, disabled and deleted.
 * @param {Page} page
 * @param {World} world
 */
export async function usersAreManaged(page, world) {
  await page.goto(`${world.endpoint("us-east")}/#/users`);
  await page.getByLabel("Name of the user").fill("support");
  await page.getByLabel("Rules").fill("+@read ~guests:*");
  await page.getByRole("button", { name: "Add", exact: true }).click();
  await page.getByText("The password of support is shown only now").waitFor();
  const row = page.getByRole("row").filter({ hasText: "~guests:*" });
  await row.getByRole("button", { name: "Disable" }).click();
  await row.getByRole("button", { name: "Enable" }).waitFor();
  const { users } = await world.ask("us-east", "GET", "/v1/users");
  const user = users.find((/** @type {any} */ { name }) => name === "support");
  hold(!user.enabled && user.passwords === 1, "a user is added and disabled");
  await row.getByRole("button", { name: "Delete" }).click();
  await row.getByRole("button", { name: "Yes, delete" }).click();
  await row.waitFor({ state: "detached" });
}
