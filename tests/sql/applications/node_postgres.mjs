// Uses node-postgres as applications do. libpq's environment variables name the database.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { test } from "node:test";

const require = createRequire(`${process.cwd()}/`);
const [pg, Cursor] = [require("pg"), require("pg-cursor")];

const rows = async (client, text, ...values) => (await client.query({ text, values, rowMode: "array" })).rows;

function withPool(name, run) {
  test(name, async () => {
    const pool = new pg.Pool({ max: 5, application_name: "shop", statement_timeout: 600_000 });
    const client = await pool.connect();
    try {
      await run(client, pool);
    } finally {
      client.release();
      await pool.end();
    }
  });
}

withPool("values of every type survive a table", async (client) => {
  const columns = Object.entries({
    bool: true,
    int2: -32768,
    int8: "9223372036854775807",
    float8: 0.1 + 0.2,
    numeric: "12345678901234567890.120",
    text: "it's \\ ü 🙂",
    bytea: Buffer.from([0, 92, 255]),
    uuid: "00000000-0000-4000-8000-0000000000ab",
    inet: "2001:db8::/32",
    date: new Date(2024, 1, 29),
    time: "23:59:59.5",
    timestamp: new Date(1969, 11, 31, 1, 2, 3, 4),
    timestamptz: new Date(1_700_000_000_123),
    json: { b: [1, null], a: "x" },
    jsonb: { nested: { n: 1.5 } },
    "int4[]": [1, null, 3],
    "text[]": ['a"b', "NULL", "", "{,}"],
    "timestamptz[]": [new Date(0)],
    varchar: null,
  });
  const values = columns.map(([, value]) => value);
  await client.query(`CREATE TABLE kinds (${columns.map(([type], n) => `c${n} ${type}`)})`);
  await client.query(`INSERT INTO kinds VALUES (${columns.map((_, n) => `$${n + 1}`)})`, values);
  assert.deepEqual(await rows(client, "SELECT * FROM kinds"), [values]);
  const [[interval]] = await rows(client, "SELECT $1::interval", "P1Y2DT3S");
  assert.deepEqual({ ...interval }, { years: 1, days: 2, seconds: 3 });
});

withPool("concurrent transactions of a pool lose no update", async (client, pool) => {
  const results = await client.query("CREATE TABLE account (id serial PRIMARY KEY, n int); INSERT INTO account (n) VALUES (0), (0)");
  assert.deepEqual(results.map((it) => [it.command, it.rowCount]), [["CREATE", null], ["INSERT", 2]]);
  const transfer = async (_, n) => {
    const own = await pool.connect();
    await own.query("BEGIN");
    for (const values of [[-n, 1], [n, 2]]) {
      await own.query({ name: "add", text: "UPDATE account SET n = n + $1 WHERE id = $2", values });
    }
    await own.query(n % 2 ? "COMMIT" : "ROLLBACK");
    own.release();
  };
  await Promise.all(Array.from({ length: 20 }, transfer));
  assert.deepEqual(await rows(pool, "SELECT n FROM account WHERE id = ANY($1) ORDER BY id LIMIT $2", [1, 2], 5), [[-100], [100]]);
});

withPool("errors and notices have their fields", async (client) => {
  await client.query("CREATE TABLE person (email text PRIMARY KEY, age int CHECK (age > 0), boss text REFERENCES person)");
  const add = (...values) => client.query("INSERT INTO person VALUES ($1, $2, $3)", values);
  await add("a", 1, null);
  const duplicate = { code: "23505", constraint: "person_pkey", detail: "Key (email)=(a) already exists." };
  await assert.rejects(add("a", 1, null), { ...duplicate, severity: "ERROR", schema: "public", table: "person" });
  await assert.rejects(add(null, 1, null), { code: "23502", column: "email" });
  await assert.rejects(add("b", 0, null), { code: "23514", constraint: "person_age_check" });
  await assert.rejects(add("b", 1, "c"), { code: "23503", detail: 'Key (boss)=(c) is not present in table "person".' });
  await assert.rejects(add("b", "old", null), { code: "22P02" });
  await assert.rejects(add("b"), { code: "08P01" });
  await assert.rejects(client.query("BEGIN; SELECT 'ü', nme FROM person"), { code: "42703", position: "20" });
  await assert.rejects(add("b", 1, null), { code: "25P02" });
  assert.equal((await client.query("COMMIT")).command, "ROLLBACK");
  const notices = [];
  await client.on("notice", (notice) => notices.push(notice.message)).query("DROP TABLE IF EXISTS absent");
  assert.deepEqual(notices, ['table "absent" does not exist, skipping']);
});

withPool("a cursor is read in pages, and can be closed early", async (client) => {
  for (const pages of [[[1, 2], [3, 4], [5], []], [[1, 2]]]) {
    const cursor = client.query(new Cursor("SELECT generate_series(1, $1::int)", [5], { rowMode: "array" }));
    for (const page of pages) assert.deepEqual((await cursor.read(2)).flat(), page);
    await cursor.close();
  }
  assert.deepEqual(await rows(client, "SHOW statement_timeout"), [["10min"]]);
});

withPool("a pool replaces a terminated connection", async (client, pool) => {
  const [[pid]] = await rows(pool, "SELECT pg_backend_pid()");
  const [[error]] = await Promise.all([once(pool, "error"), rows(client, "SELECT pg_terminate_backend($1)", pid)]);
  assert.equal(error.code, "57P01");
  assert.deepEqual(await rows(pool, "SHOW application_name"), [["shop"]]);
});
