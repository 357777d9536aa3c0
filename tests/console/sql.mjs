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
  await shows(page.getByRole("table", { name: "Result" }), /<b>kettle.*NULL/, "rows are shown as text");
  const insert = rowOf(page, "Slowest statements", "INSERT INTO products");
  await shows(insert, /\(\?, \.\.\.\).*eu-west.*[1-9]\.0$/, "a statement has its round trips, and no values");
  await page.getByRole("button", { name: "Measure" }).click();
  await shows(rowOf(page, "Sizes", "products_pkey"), /\d+ B.*CREATE UNIQUE INDEX/, "an index has its size");
  const { statements } = await world.ask("eu-west", "GET", "/v1/sql/databases/store/statements");
  hold(!/pg_class|pg_stat/.test(JSON.stringify(statements)), "the console's own queries are not among the slowest");
  await blockersAreEnded(page, world);
  await page.goto(`${world.endpoint("eu-west")}/#/tables`);
  await shows(page.getByRole("table", { name: "SQL databases" }), /store.*main/, "databases are listed by name");
  await page.goto(`${world.endpoint("eu-west")}/#/tables/sql@store`);
  await shows(page.locator("main"), /Rows of store on this node 2 in/, "a database's table shows its rows");
  await offeredDialsAreAccepted(page, world);
  await page.goto(`${world.endpoint("eu-west")}/#/data/sql@store`);
  await shows(page.locator("main"), /store is a SQL database/, "the data page sends a database to the SQL page");
}

/**
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
async function blockersAreEnded(page, world) {
  const send = (/** @type {string} */ sql) =>
    world.ask("us-east", "POST", "/v1/sql/queries", { database: "store", sql: `SET statement_timeout = 0; ${sql}` });
  const [holding, waiting] = [rowOf(page, "Sessions", "pg_sleep"), rowOf(page, "Sessions", "DELETE FROM")];
  const holder = send("BEGIN; UPDATE products SET name = 'pot'; SAVEPOINT later; SELECT pg_sleep(60)");
  await shows(holding, /us-east HTTP API active/, "a session appears by itself, with its region and application");
  const pid = await holding.locator("td").first().innerText();
  const waiter = send("DELETE FROM products");
  await waiting.filter({ hasText: pid }).getByRole("button", { name: "Cancel" }).click();
  const answer = await waiter;
  const claim = `a blocked statement names its blocker, and can be cancelled: ${JSON.stringify(answer)}`;
  hold(answer.error?.code === "57014", claim);
  await holding.getByRole("button", { name: "Disconnect" }).click();
  await holding.getByRole("button", { name: "Roll back and disconnect?" }).click();
  hold((await holder).error?.code === "57P01", "an active blocker can be disconnected");
  const card = page.locator("section", { has: page.getByRole("heading", { name: "Sessions" }) });
  await shows(card, /^Sessions No sessions$/, "the list follows");

  await page.route("**/sessions", (route) => route.abort());
  await shows(card, /unreachable\. The sessions are unknown$/, "after an error, the sessions are unknown");
  await page.unroute("**/sessions");
  await world.fault("cut", "ap-northeast");
  await shows(card, /No response from node \d in ap-northeast/, "a region that is cut off is named");
  await world.heal();
}

/**
 * Each choice of the dials passes the node's preview.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
async function offeredDialsAreAccepted(page, world) {
  await page.getByRole("button", { name: "Change dials" }).click();
  const valuesOf = (/** @type {string} */ dial) =>
    page.locator(`select[name=${dial}] option`).evaluateAll((all) => all.map((one) => one.getAttribute("value") ?? ""));
  await shows(page.locator(".choices code"), /^writers = \S+ ack = \S+$/, "a database has two dials to change");
  /** @type {string[]} */
  const refusals = [];
  for (const writers of await valuesOf("writers")) {
    await page.locator("select[name=writers]").selectOption(writers);
    await page.getByText(`writers = ${writers}`, { exact: true }).first().waitFor();
    for (const ack of await valuesOf("ack")) {
      const preview = world.ask("eu-west", "PATCH", "/v1/tables/sql@store?dry_run=true", { writers, ack });
      await preview.catch((error) => refusals.push(error.message));
    }
  }
  hold(refusals.length === 0, `the node accepts each choice ${refusals}`);
}
