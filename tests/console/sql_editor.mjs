import { once } from "node:events";
import { connect, createServer } from "node:net";
import { hold } from "./checks.mjs";
import { send, withSingleServer } from "./guarded_node.mjs";
import { rowOf, shows } from "./rows.mjs";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("./world.mjs").World} World */

/**
 * On a single server, the editor says what a run has committed, and loses no text.
 * @param {Page} page
 * @param {World} world
 */
export async function runsAreReported(page, world) {
  await withSingleServer(world.lightcone, async (address, sqlPort) => {
    const query = (/** @type {string} */ sql, database = "shop") =>
      send(`${address}/v1/sql/queries`, "POST", { database, sql });
    const ids = async () => (await query("SELECT id FROM t ORDER BY id")).results[0].rows.join();
    await query("CREATE DATABASE shop", "postgres");
    await query("CREATE TABLE t (id int)");
    await page.goto(`${address}/#/sql/shop`);
    await run(page, "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2); SELECT 1 / 0");
    await shows(editorOf(page), /(INSERT 0 1 rolled back ){2}.*All statements were rolled back/, "a rollback is named");
    await run(page, "INSERT INTO t VALUES (3); COMMIT; INSERT INTO t VALUES (4); SELECT 1 / 0");
    await shows(
      editorOf(page),
      /INSERT 0 1 COMMIT INSERT 0 1 rolled back.*after the last COMMIT/,
      "and so is its start",
    );
    hold((await ids()) === "3", "the table has what the page has said");

    await run(page, "SET statement_timeout = 0; INSERT INTO t VALUES (5); SELECT pg_sleep(60)");
    await shows(page.getByRole("timer"), /Running for [1-9]/, "a run shows its time");
    await rowOf(page, "Sessions", "pg_sleep").waitFor();
    await page.getByRole("link", { name: "Nodes" }).click();
    await page.getByLabel("Region of the new node").fill("eu-west");
    await page.getByRole("button", { name: "Invite" }).click();
    await shows(page.getByRole("alert"), /lightcone cluster init/, "a single server says how it can get more nodes");
    await page.getByRole("link", { name: "SQL" }).click();
    await page.getByRole("button", { name: "Cancel the run" }).click();
    await shows(editorOf(page), /57014.*rolled back/, "a run outlasts a change of the page, and can be cancelled");

    await textIsKept(page);
    await sizesFollow(page);
    const client = connect(sqlPort, "127.0.0.1");
    const startup = "\0\x03\0\0user\0default\0database\0shop\0application_name\0till\0\0";
    client.write(`\0\0\0${String.fromCharCode(startup.length + 4)}${startup}`);
    await shows(rowOf(page, "Sessions", "till"), /local till 127\.0\.0\.1:\d+ idle/, "a session has its address");
    client.destroy();
    await replyIsLost(page, address);
    hold((await ids()) === "3,6", `a run whose reply was lost has run once: ${await ids()}`);
    const repeated = { database: "shop", sql: "INSERT INTO t VALUES (7)", id: "repeated" };
    await send(`${address}/v1/sql/queries`, "POST", repeated);
    const { outcome_unknown } = await send(`${address}/v1/sql/queries`, "POST", repeated);
    hold(outcome_unknown && (await ids()) === "3,6,7", "the node does not run a query again that has the same id");

    await send(`${address}/v1/tables`, "POST", { name: "new" });
    await page.goto(`${address}/#/tables/new`);
    await shows(page.getByRole("heading", { level: 1 }), /^new$/, "a table can have the name new");
  });
}

/** @param {Page} page */
function editorOf(page) {
  return page.locator("section", { has: page.locator("textarea") });
}

/**
 * @param {Page} page
 * @param {string} sql
 */
async function run(page, sql) {
  await page.locator("textarea").fill(sql);
  await page.getByRole("button", { name: "Run", exact: true }).click();
}

/** @param {Page} page */
async function textIsKept(page) {
  const [area, draft] = [page.locator("textarea"), "SELECT 'unfinished"];
  await area.fill(draft);
  await page.getByRole("button", { name: "public.t" }).click();
  await page.getByRole("table", { name: "Result" }).waitFor();
  await page.getByLabel("Database", { exact: true }).selectOption("postgres");
  await page.getByRole("link", { name: "Map" }).click();
  await page.reload();
  await page.getByRole("link", { name: "SQL" }).click();
  hold((await area.inputValue()) === draft, "the text outlasts a table, a database, a page and a reload");
  await page.getByLabel("History").selectOption({ label: "SELECT * FROM public.t LIMIT 100;" });
  await page.getByLabel("History").selectOption({ label: draft });
  hold((await area.inputValue()) === draft, "the history has the runs, and the text that one of them has replaced");
}

/** @param {Page} page */
async function sizesFollow(page) {
  const sizes = page.getByRole("table", { name: "Sizes" });
  await page.getByRole("button", { name: "Measure" }).click();
  await run(
    page,
    `CREATE MATERIALIZED VIEW copied AS TABLE t; CREATE TABLE parent (id int) PARTITION BY LIST (id);
     CREATE TABLE part PARTITION OF parent DEFAULT; INSERT INTO parent SELECT generate_series(1, 9)`,
  );
  await shows(sizes, /parent [1-9]\d* B partitioned.*copied [1-9]\d* B materialized/, "all relations have sizes");
  await run(page, "DROP TABLE parent");
  await shows(sizes, /^(?!.*parent).*copied/, "a dropped table leaves the sizes");
}

/**
 * Runs a statement through a proxy that closes the connection in place of the reply.
 * @param {Page} page
 * @param {string} address
 */
async function replyIsLost(page, address) {
  const proxy = createServer((client) => {
    const node = connect(Number(new URL(address).port), "127.0.0.1");
    let isQuery = false;
    client.on("data", (bytes) => {
      isQuery ||= bytes.includes("POST /v1/sql/queries");
      node.write(bytes);
    });
    node.on("data", (bytes) => (isQuery ? client.destroy() : client.write(bytes)));
    client.on("close", () => node.destroy()).on("error", () => {});
    node.on("close", () => client.destroy()).on("error", () => {});
  });
  await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (proxy.address());
  await page.goto(`http://127.0.0.1:${port}/#/sql/shop`);
  await run(page, "INSERT INTO t VALUES (6)");
  await shows(editorOf(page), /The outcome is unknown/, "without a reply, the outcome is unknown");
  proxy.close();
}
