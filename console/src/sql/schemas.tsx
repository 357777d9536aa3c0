import { Problem } from "../api/problem.ts";
import { count, counted, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { type Row, useRows } from "./rows.ts";
import { start } from "./workbench.ts";

/** The tables that the visitor may use. They are read again after each run. A click shows rows, and leaves the editor's text alone. */
export function Schemas({ database, runs }: { database: string; runs: number }) {
  const found = useRows(database, "tables", runs);
  const choose = ([name]: Row) => {
    void start(database, `SELECT * FROM ${name} LIMIT 100;`);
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
      {found?.rows.length === 0 && <Empty title="No tables that you may use" />}
      {found !== null && found.rows.length > 0 && (
        <Grid label="Schemas" columns={columns} rows={found.rows} id={([name]) => String(name)} />
      )}
      {found?.truncated && <p class="quiet">Showing only the first {counted(found.rows.length, "table")}.</p>}
    </section>
  );
}

/** The rows of all tables that the visitor may read. */
export function RowCount({ database }: { database: string }) {
  const found = useRows(database, "tables", 0);
  if (found === null) return <>…</>;
  if (found instanceof Problem) return <span title={found.message}>{UNKNOWN}</span>;
  return <>{count(Number(found.rows[0]?.[5] ?? 0))} in the tables that you may read</>;
}
