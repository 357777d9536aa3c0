import { Problem } from "../api/problem.ts";
import { counted } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { type Row, useRows } from "./rows.ts";

/** A follower read, so that the list also works while the primary is down. */
const TABLES = `SELECT format('%I.%I', schema_name, table_name), coalesce(locality, type),
  array_to_string(home_regions, ', '),
  coalesce(array_to_string(regions, ', '), CASE WHEN locality LIKE '%BY ROW%' THEN 'depends on the row'
    WHEN type = 'table' THEN 'all regions' END),
  (SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' ORDER BY attnum) FROM pg_attribute
    WHERE attrelid = to_regclass(format('%I.%I', schema_name, table_name)) AND NOT attisdropped)
  FROM pg_catalog.lightcone_tables AS OF SYSTEM TIME follower_read_timestamp() WHERE type <> 'sequence' ORDER BY 1`;

/** The tables of all schemas. They are read again after each run of the editor. */
export function Schemas({ database, runs, edit }: { database: string; runs: number; edit: (text: string) => void }) {
  const found = useRows(database, TABLES, runs);
  const choose = ([name]: Row) => {
    edit(`SELECT * FROM ${name} LIMIT 100;`);
    scrollTo(0, 0);
  };
  const columns: Column<Row>[] = [
    {
      title: "Table",
      show: (row) => (
        <button type="button" class="plain" onClick={() => choose(row)}>
          {row[0]}
        </button>
      ),
    },
    ...["Locality", "Written in", "Stored in"].map((title, at) => ({ title, show: (row: Row) => row[at + 1] })),
    { title: "Columns", show: (row) => <small>{row[4]}</small> },
  ];
  if (found instanceof Problem) return <Refusal problem={found} />;
  return (
    <section class="card">
      <h2>Schemas</h2>
      {found?.rows.length === 0 && <Empty title="No tables" />}
      {found !== null && found.rows.length > 0 && (
        <Grid label="Schemas" columns={columns} rows={found.rows} id={([name]) => String(name)} />
      )}
      {found?.truncated && <p class="quiet">Showing only the first {counted(found.rows.length, "table")}.</p>}
    </section>
  );
}
