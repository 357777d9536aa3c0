import { useAsked } from "../api/asked.ts";
import type { ListedTable } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { link } from "../page.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { databaseOf } from "../sql/names.ts";
import { cacheOf } from "./cache.ts";
import { DIALS, setting } from "./dials.ts";
import { NewTable } from "./new_table.tsx";
import { useSizes } from "./sizes.ts";
import { TableView } from "./table_view.tsx";
import { TemporaryPrimaries } from "./temporary_primaries.tsx";

/** The form's place in the address. A table's name begins with a letter. */
const NEW_TABLE = "_new";

export function TablesPage({ rest: [name] }: { rest: string[] }) {
  if (name === NEW_TABLE) return <NewTable />;
  return name === undefined ? <TableList /> : <TableView key={name} name={name} />;
}

const COLUMNS: Column<ListedTable>[] = [
  { title: "Table", show: ({ name }) => <a href={link("tables", name)}>{name}</a> },
  ...DIALS.map(({ name, title, words }) => ({
    title,
    show: ({ policy }: ListedTable) => words(setting(policy, name)),
  })),
];

const OF_DATABASES: Column<ListedTable>[] = [
  { title: "Database", show: ({ name }) => <a href={link("sql", databaseOf(name) ?? "")}>{databaseOf(name)}</a> },
  { title: "Replication group", show: ({ name }) => <a href={link("tables", name)}>{name.split(":")[1] ?? "main"}</a> },
  // A primary orders all writes, so nothing is merged.
  ...COLUMNS.slice(1).filter((_, at) => DIALS[at]?.name !== "merge"),
];

const CACHE_LIMIT: Column<ListedTable> = {
  title: "Cache limit",
  number: true,
  show: ({ policy }) => cacheOf(policy)?.limit ?? "–",
};

function TableList() {
  const { answer, problem } = useAsked<{ tables: ListedTable[] }>("/v1/tables");
  const mayChange = useMayChange();
  const sizes = useSizes();
  const tables = answer?.tables.filter(({ name }) => databaseOf(name) === null) ?? [];
  const partitions = answer?.tables.filter(({ name }) => databaseOf(name) !== null) ?? [];
  const columns: Column<ListedTable>[] = [
    ...COLUMNS,
    { title: "Records", number: true, show: ({ name }) => sizes.records(name) },
    { title: "Size", number: true, show: ({ name }) => sizes.bytes(name) },
    ...(answer?.tables.some(({ policy }) => cacheOf(policy) !== null) ? [CACHE_LIMIT] : []),
  ];
  return (
    <>
      <div class="headline">
        <div>
          <h1>Tables</h1>
          <p>
            The prefix before a key's first <code>:</code> names its table. Each table has its own five dials.
          </p>
        </div>
        {mayChange && (
          <a class="button main" href={link("tables", NEW_TABLE)}>
            New table
          </a>
        )}
      </div>
      <Refusal problem={problem} />
      <TemporaryPrimaries tables={answer?.tables ?? []} />
      {answer !== null && (
        <section class="card">
          <Grid label="Tables" columns={columns} rows={tables} id={({ name }) => name} />
          <p class="quiet">{sizes.note}</p>
        </section>
      )}
      {partitions.length > 0 && (
        <section class="card">
          <h2>SQL databases</h2>
          <Grid label="SQL databases" columns={OF_DATABASES} rows={partitions} id={({ name }) => name} />
          <p class="quiet">A database with regions has a partition for each place in which its rows are written.</p>
        </section>
      )}
    </>
  );
}
