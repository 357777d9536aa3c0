import { useState } from "preact/hooks";
import { Problem } from "../api/problem.ts";
import { bytes, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { type Row, useRows } from "./rows.ts";

const SIZES = `SELECT c.oid::regclass::text, pg_relation_size(c.oid), pg_get_indexdef(c.oid) FROM pg_class c
  WHERE relkind IN ('r', 'i') AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema')
  ORDER BY 2 DESC NULLS LAST, 1`;

const COLUMNS: Column<Row>[] = [
  { title: "Table or index", show: ([name]) => name },
  { title: "Size", number: true, show: ([, size]) => (size === null ? UNKNOWN : bytes(Number(size))) },
  { title: "Definition", show: ([, , definition]) => <small>{definition}</small> },
];

/** The tables and indexes, the largest first. Measuring them reads data, so it waits for a click. */
export function Sizes({ database }: { database: string }) {
  const [runs, setRuns] = useState(0);
  return (
    <section class="card">
      <h2>Sizes and indexes</h2>
      {runs > 0 && <Measured database={database} runs={runs} />}
      <button type="button" onClick={() => setRuns(runs + 1)}>
        Measure
      </button>
    </section>
  );
}

function Measured({ database, runs }: { database: string; runs: number }) {
  const found = useRows(database, SIZES, runs);
  if (found instanceof Problem) return <Refusal problem={found} />;
  return <Grid label="Sizes" columns={COLUMNS} rows={found?.rows ?? []} id={([name]) => String(name)} />;
}
