import { hold } from "./checks.mjs";
import { rowOf, shows } from "./rows.mjs";

/**
 * Creates a database in the editor, and finds its tables and statements.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function statementsAreRun(page, world) {
  const editor = page.getByLabel("Statements", { exact: true });
  const run = async (/** @type {string} */ sql, /** @type {string} */ expected) => {
    await editor.fill(sql);
    await page.getByRole("button", { name: "Run", exact: true }).click();
    await page.locator(".tag, .notice").filter({ hasText: expected }).waitFor();
  };
  await page.goto(`${world.endpoint("us-east")}/#/sql`);
  await run('CREATE DATABASE store PRIMARY REGION "us-east" REGIONS "eu-west", "ap-northeast"', "CREATE DATABASE");
  await page.goto(`${world.endpoint("eu-west")}/#/sql/store`);
  await run("CREATE TABLE products (id int PRIMARY KEY, name text) LOCALITY GLOBAL", "CREATE TABLE");
  await shows(
    rowOf(page, "Schemas", "public.products"),
    /GLOBAL.*all regions.*id integer, name text/,
    "a table has its locality",
  );
  await run("INSERT INTO products VALUES (1, '<b>kettle'), (2, NULL)", "INSERT 0 2");
  await run("SELECT price FROM products", "42703");
  await page.locator("textarea:focus").waitFor();
  await page.keyboard.type("name");
  hold((await editor.inputValue()) === "SELECT name FROM products", "the position of an error is selected");
  await page.getByRole("button", { name: "public.products" }).click();
  await editor.press("Control+Enter");
  await shows(page.getByRole("table", { name: "Result" }), /<b>kettle.*NULL/, "rows are shown as text");
  const insert = rowOf(page, "Slowest statements", "INSERT INTO products");
  await shows(insert, /\(\?, \.\.\.\).*eu-west.*[1-9]\.0$/, "a statement has its round trips, and no values");
  await page.getByRole("button", { name: "Measure" }).click();
  await shows(rowOf(page, "Sizes", "products_pkey"), /\d+ B.*CREATE UNIQUE INDEX/, "an index has its size");
  await blockedStatementIsCancelled(page, world);
  await page.goto(`${world.endpoint("eu-west")}/#/tables`);
  await shows(page.getByRole("table", { name: "SQL databases" }), /store.*main/, "databases are listed by name");
  await page.goto(`${world.endpoint("eu-west")}/#/data/sql@store`);
  await shows(page.locator("main"), /store is a SQL database/, "the data page sends a database to the SQL page");
}

/**
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
async function blockedStatementIsCancelled(page, world) {
  const send = async (/** @type {string} */ sql) => {
    const data = { database: "store", sql };
    return (await page.request.post(`${world.endpoint("us-east")}/v1/sql/queries`, { data, timeout: 0 })).json();
  };
  const refreshUntil = async (/** @type {import("playwright-core").Locator} */ wanted) => {
    for (let tries = 0; tries < 20 && !(await wanted.isVisible()); tries++) {
      await page.getByRole("button", { name: "Refresh" }).click();
      // A look takes several round trips, and another click would discard it.
      await wanted.waitFor({ timeout: 5000 }).catch(() => {});
    }
  };
  const [holding, waiting] = [rowOf(page, "Sessions", "pg_sleep"), rowOf(page, "Sessions", "DELETE FROM")];
  const holder = send("UPDATE products SET name = 'pot'; SELECT pg_sleep(50)");
  await refreshUntil(holding);
  const pid = await holding.locator("td").first().innerText();
  const waiter = send("DELETE FROM products");
  await refreshUntil(waiting.filter({ hasText: pid }));
  await waiting.filter({ hasText: pid }).getByRole("button", { name: "Cancel" }).click();
  const answer = await waiter;
  const claim = `a blocked statement names its blocker, and can be cancelled: ${JSON.stringify(answer)}`;
  hold(answer.error?.code === "57014", claim);
  await holding.getByRole("button", { name: "Cancel" }).click();
  await holder;
}
