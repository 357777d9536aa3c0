import { useState } from "preact/hooks";
import { Problem } from "../api/problem.ts";
import { bytes, counted, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { type Row, useRows } from "./rows.ts";

const COLUMNS: Column<Row>[] = [
  { title: "Table or index", show: ([name]) => name },
  { title: "Size", number: true, show: ([, size]) => (size === null ? UNKNOWN : bytes(Number(size))) },
  { title: "Definition", show: ([, , definition]) => <small>{definition}</small> },
];

/** The tables and indexes, the largest first. Measuring them reads data, so it waits for a click, and is then repeated after each run. */
export function Sizes({ database, runs }: { database: string; runs: number }) {
  const [clicks, setClicks] = useState(0);
  return (
    <section class="card">
      <h2>Sizes and indexes</h2>
      {clicks > 0 && <Measured database={database} runs={runs + clicks} />}
      <button type="button" onClick={() => setClicks(clicks + 1)}>
        Measure
      </button>
    </section>
  );
}

function Measured({ database, runs }: { database: string; runs: number }) {
  const found = useRows(database, "sizes", runs);
  if (found instanceof Problem) return <Refusal problem={found} />;
  if (found === null) return <p class="quiet">Measuring…</p>;
  return (
    <>
      <Grid label="Sizes" columns={COLUMNS} rows={found.rows} id={([name]) => String(name)} />
      {found.truncated && <p class="quiet">Showing only the largest {counted(found.rows.length, "object")}.</p>}
    </>
  );
}
