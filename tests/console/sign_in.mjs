import { hold } from "./checks.mjs";
import { FULL, READ, withGuardedNode } from "./guarded_node.mjs";

/**
 * A node with tokens shows nothing without one; one of them is for looking only.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function tokensAreAsked(page, world) {
  await withGuardedNode(world.lightcone, async (address) => {
    await page.goto(`${address}/#/tables`);
    await signIn(page, "a guess");
    await page.getByText("rejected the token").waitFor();
    hold((await page.getByRole("navigation").count()) === 0, "a wrong token is refused, and shows nothing");

    const create = page.getByRole("link", { name: "New table" });
    await signIn(page, READ);
    await page.getByText("read only").waitFor();
    await page.getByRole("link", { name: "default" }).waitFor();
    hold((await create.count()) === 0, "the read-only token shows tables, and no way to change them");

    await page.getByRole("button", { name: "Sign out" }).click();
    await signInAsNewUser(page, address, "app", "+@read");
    await page.getByText("needs right:monitor").waitFor();
    await signInAsNewUser(page, address, "ann", "right:monitor");
    await page.getByText("read only").waitFor();
    hold((await create.count()) === 0, "a user signs in only with the right to monitor");

    await page.getByRole("button", { name: "Sign out" }).click();
    await signIn(page, FULL);
    await create.waitFor();
    hold(true, "the full token has it");

    await page.getByRole("link", { name: "Map" }).click();
    await page.locator('[data-region="us-east"]').waitFor();
    hold(true, "a known region without coordinates is on the map");

    await page.getByRole("link", { name: "Nodes" }).click();
    await page.getByLabel("Region of the new node").fill("eu-west-1");
    await page.getByRole("button", { name: "Invite" }).click();
    const command = await page.locator(".command pre").textContent();
    hold(
      /lightcone join --to \S+ --token [0-9a-f]{98} --link-address HOST:7379 --resp/.test(command ?? ""),
      "a node is invited",
    );
  });
}

/**
 * @param {import("playwright-core").Page} page
 * @param {string} token
 */
async function signIn(page, token) {
  await page.getByLabel("The node's token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
}

/**
 * @param {import("playwright-core").Page} page
 * @param {string} address
 * @param {string} name
 * @param {string} rule
 */
async function signInAsNewUser(page, address, name, rule) {
  const headers = { Authorization: `Bearer ${FULL}`, "Content-Type": "application/json" };
  const body = JSON.stringify({ rules: ["on", ">a password", rule] });
  await fetch(`${address}/v1/users/${name}`, { method: "PUT", headers, body });
  await page.getByLabel("User (optional)").fill(name);
  await page.getByLabel("Password").fill("a password");
  await page.getByRole("button", { name: "Sign in" }).click();
}
