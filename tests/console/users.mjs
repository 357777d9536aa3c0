import { hold } from "./checks.mjs";
import { READ, send, withGuardedNode } from "./guarded_node.mjs";
import { rowOf, shows } from "./rows.mjs";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("./world.mjs").World} World */

/**
 * Users sign in, and see only what they may. An admin changes them without surprises.
 * @param {Page} page
 * @param {World} world
 */
export async function usersSeeTheirPart(page, world) {
  await withGuardedNode(world.lightcone, async (address) => {
    const setUser = (/** @type {string} */ name, /** @type {string[]} */ ...rules) =>
      send(`${address}/v1/users/${name}`, "PUT", { rules });
    const query = (/** @type {string} */ database, /** @type {string} */ sql) =>
      send(`${address}/v1/sql/queries`, "POST", { database, sql });
    await setUser("ann", "on", ">grüße", ">plain", "+@read", "~own:*");
    await setUser("boss", "on", ">pw密码€", "right:admin", "+@all", "~*", "&*");
    await query("postgres", "CREATE DATABASE accounts");
    await query("postgres", "CREATE DATABASE shop");
    await query(
      "shop",
      "CREATE TABLE orders (id int); CREATE TABLE staff (name text, salary int); CREATE TABLE hidden (id int PRIMARY KEY)",
    );
    await query("shop", "GRANT SELECT ON orders TO ann; GRANT SELECT (name) ON staff TO ann");
    await send(`${address}/v1/tables/default/records/greeting`, "PUT", { value: "hello" });

    await page.goto(`${address}/#/sql`);
    await signIn(page, "ann", "grüße");
    await page.getByText("needs right:monitor").waitFor();
    await setUser("ann", "right:monitor");
    await page.getByRole("button", { name: "Sign in" }).click();
    await shows(page.locator("footer"), /read only/, "a user who has got the right signs in at the next attempt");
    await limitedUserSeesLittle(page, address);

    await page.getByRole("link", { name: "SQL" }).click();
    await page.locator("textarea").fill("SELECT 'private'");
    await page.getByRole("button", { name: "Sign out" }).click();
    await signIn(page, "boss", "pw密码€");
    await page.getByRole("link", { name: "Users" }).waitFor();
    hold(
      (await page.locator("textarea").inputValue()) === "",
      "the next user, with any password, gets an empty editor",
    );
    await page.getByRole("link", { name: "Users" }).click();
    await formHasNoSurprises(page, address);
  });
}

/**
 * @param {Page} page
 * @param {string} user
 * @param {string} password
 */
async function signIn(page, user, password) {
  await page.getByLabel("User (optional)").fill(user);
  await page.getByLabel("Password").fill(password);
  await page.getByRole("button", { name: "Sign in" }).click();
}

/**
 * @param {Page} page
 * @param {string} address
 */
async function limitedUserSeesLittle(page, address) {
  const schemas = page.getByRole("table", { name: "Schemas" });
  await shows(schemas, /public.orders.*public.staff.*name text$/, "the page opens on a database of the user");
  const get = (/** @type {string} */ path, token = "ann:plain") =>
    send(`${address}/v1/sql/databases/${path}`, "GET", undefined, token);
  const sent = JSON.stringify([await get("shop/tables"), await get("shop/sizes")]);
  hold(
    /orders.*"bytes".*orders/.test(sent) && !/hidden|salary/.test(sent),
    "the node lists only what the user may read",
  );
  const refused = [
    await get("accounts/sessions"),
    ...(await Promise.all(["tables", "sizes", "sessions"].map((part) => get(`shop/${part}`, READ)))),
  ];
  hold(
    refused.every(({ status }) => status === 403),
    "it refuses another database, and the read-only token",
  );

  const sleeper = send(`${address}/v1/sql/queries`, "POST", {
    database: "shop",
    sql: "SELECT pg_sleep(25)",
    id: "sleeper",
  });
  const session = rowOf(page, "Sessions", "sleeper");
  await shows(session, /active.*<insufficient privilege>/, "the statement of another user is hidden");
  const sql = `SELECT pg_cancel_backend(${await session.locator("td").first().innerText()})`;
  await send(`${address}/v1/sql/queries`, "POST", { database: "shop", sql });
  await sleeper;

  await page.getByLabel("Database", { exact: true }).selectOption("accounts");
  await shows(page.locator("main"), /You have no privileges in accounts/, "another database says so");
  await page.getByRole("link", { name: "Data", exact: true }).click();
  await shows(page.locator(".key-list"), /only the keys that ann may read/, "hidden keys are not called missing");
}

/**
 * @param {Page} page
 * @param {string} address
 */
async function formHasNoSurprises(page, address) {
  const form = page.locator("form");
  const fill = async (/** @type {string} */ name, /** @type {string} */ rules) => {
    await form.getByLabel("Name of the user").fill(name);
    await form.getByLabel("Rules").fill(rules);
  };
  const userOf = async (/** @type {string} */ name) =>
    (await send(`${address}/v1/users`, "GET")).users.find((/** @type {any} */ user) => user.name === name);
  await shows(rowOf(page, "Users", "ann"), /SELECT on \d objects? in shop/, "a grant is put into words");
  await fill("bob", "+@read ~sql@shop:orders");
  await form.getByRole("button", { name: "Add" }).click();
  await shows(
    form.getByRole("alert"),
    /use the pattern sql@shop:public\.orders/,
    "a pattern without a schema is refused",
  );
  await fill("bob", "+@read ~sql@shop:public.orders");
  await form.getByRole("button", { name: "Add" }).dblclick();
  await rowOf(page, "Users", "bob").waitFor();
  await fill("ann", "reset +@read");
  await form.getByRole("button", { name: "Add the rules" }).click();
  await form.getByText("reset disables ann").waitFor();
  hold((await userOf("ann")).enabled, "a reset waits for a confirmation");
  await form.getByRole("button", { name: "Apply anyway" }).click();
  await shows(
    form,
    /Saved ann, who cannot sign in.*password of bob is shown only now: \w{64}$/,
    "and keeps a new password",
  );
  hold((await userOf("bob")).passwords === 1, "a double click makes one password");

  const own = rowOf(page, "Users", "boss");
  await own.getByRole("button", { name: "Disable" }).dblclick();
  await own.getByRole("button", { name: "Yes, lock myself out" }).waitFor();
  hold((await userOf("boss")).enabled, "an admin is asked before disabling the own user");
}
