import { useState } from "preact/hooks";
import { useDoing } from "../api/asked.ts";
import { Problem } from "../api/problem.ts";
import { duration } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { Sure } from "../parts/sure.tsx";
import { query } from "./query.ts";
import { type Row, useRows } from "./rows.ts";

const SESSIONS = `SELECT pid, usename, state, extract(epoch FROM now() - xact_start) * 1000,
  array_to_string(pg_blocking_pids(pid), ', '), query,
  coalesce(
    (SELECT phase || coalesce(', ' || least(100, 100 * tuples_done / nullif(tuples_total, 0)) || ' %', '')
      FROM pg_stat_progress_create_index p WHERE p.pid = a.pid),
    (SELECT tuples_processed || ' rows copied' FROM pg_stat_progress_copy p WHERE p.pid = a.pid))
  FROM pg_stat_activity a
  WHERE datname = current_database() AND pid <> pg_backend_pid() ORDER BY xact_start NULLS LAST, pid`;

/** The database's sessions on all nodes, the oldest transaction first. Each look is a session too, so none is automatic. */
export function Sessions({ database, runs }: { database: string; runs: number }) {
  const [looks, setLooks] = useState(0);
  const found = useRows(database, SESSIONS, runs + looks);
  const signal = useDoing(async (verb: "cancel" | "terminate", pid: number) => {
    const { error } = await query(database, `SELECT pg_${verb}_backend(${pid})`);
    setLooks(looks + 1);
    if (error) throw new Problem("refused", 200, error.message);
  });
  const actions = ([pid, , state]: Row) =>
    state === "active" ? (
      <button type="button" disabled={signal.running} onClick={() => signal.start("cancel", Number(pid))}>
        Cancel
      </button>
    ) : (
      <Sure
        title="Disconnect"
        question="Roll back and disconnect?"
        act={() => signal.start("terminate", Number(pid))}
        disabled={signal.running}
      />
    );
  const rows = found instanceof Problem ? [] : (found?.rows ?? []);
  return (
    <section class="card sql">
      <h2>Sessions</h2>
      <Refusal problem={found instanceof Problem ? found : signal.problem} />
      {rows.length === 0 && found !== null && <Empty title="No other sessions" />}
      {rows.length > 0 && (
        <Grid
          label="Sessions"
          columns={[...COLUMNS, { title: "Action", show: actions }]}
          rows={rows}
          id={([pid]) => String(pid)}
          marked={(row) => Boolean(row[4])}
        />
      )}
      <button type="button" onClick={() => setLooks(looks + 1)}>
        Refresh
      </button>
    </section>
  );
}

const COLUMNS: Column<Row>[] = [
  ...["Session", "User", "State"].map((title, at) => ({ title, show: (row: Row) => row[at] })),
  { title: "Transaction", number: true, show: (row) => (row[3] === null ? "–" : duration(Number(row[3]))) },
  { title: "Blocked by", show: (row) => row[4] || "–" },
  { title: "Statement", show: (row) => <code title={String(row[5])}>{row[5]}</code> },
  { title: "Progress", show: (row) => row[6] ?? "–" },
];
