import { useState } from "preact/hooks";
import { useAsked } from "../api/asked.ts";
import type { ListedTable, Value } from "../api/bodies.ts";
import { link } from "../page.ts";
import { Empty } from "../parts/notices.tsx";
import { databaseOf } from "../sql/names.ts";
import { text } from "../value.ts";
import { CommandLine } from "./command_line.tsx";
import { KeyList } from "./key_list.tsx";
import { RecordView } from "./record_view.tsx";

/** Finds records, shows one, and runs commands. The address is `data/TABLE/KEY`, or `data/TABLE/base64/BYTES` if the key is no text. */
export function DataPage({ rest: [table = "default", ...names] }: { rest: string[] }) {
  const listed = useAsked<{ tables: ListedTable[] }>("/v1/tables", 10_000).answer?.tables ?? [];
  const tables = listed.filter(({ name }) => databaseOf(name) === null);
  const [changes, setChanges] = useState(0);
  const key = keyOf(names);
  const changed = () => setChanges((count) => count + 1);
  const database = databaseOf(table);
  if (database !== null) {
    return (
      <section class="card">
        <h1>Data</h1>
        <Empty title={`${database} is a SQL database`}>
          Query its rows on the <a href={link("sql", database)}>SQL page</a>.
        </Empty>
      </section>
    );
  }
  return (
    <>
      <div class="headline">
        <div>
          <h1>Data</h1>
        </div>
        <label>
          Table{" "}
          <select value={table} onChange={(event) => (location.hash = link("data", event.currentTarget.value))}>
            {[...new Set([...tables.map(({ name }) => name), table])].map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      </div>
      <div class={key === null ? "records" : "records chosen"}>
        <KeyList key={table} table={table} tables={tables.map(({ name }) => name)} chosen={key} changes={changes} />
        {key !== null && <RecordView key={`${table} ${text(key)}`} table={table} name={key} changed={changed} />}
      </div>
      <CommandLine changed={changed} />
    </>
  );
}

function keyOf(names: string[]): Value | null {
  const [first, bytes] = names;
  if (first === undefined) return null;
  return bytes === undefined ? first : { base64: bytes };
}

export function recordLink(table: string, key: Value): string {
  return typeof key === "string" ? link("data", table, key) : link("data", table, "base64", key.base64);
}
