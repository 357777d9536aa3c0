import { path } from "../api/ask.ts";
import { useAsked } from "../api/asked.ts";
import type { SqlStatement } from "../api/bodies.ts";
import { count, counted, duration } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";

export function Statements({ database }: { database: string }) {
  const { answer, problem } = useAsked<{ statements: SqlStatement[]; silent_nodes: number }>(
    path`/v1/sql/databases/${database}/statements`,
    5000,
  );
  return (
    <section class="card sql">
      <h2>Slowest statements</h2>
      <Refusal problem={problem} />
      {answer !== null && answer.silent_nodes > 0 && (
        <p class="notice warn">The statements of {counted(answer.silent_nodes, "unreachable node")} are missing.</p>
      )}
      <Grid
        label="Slowest statements"
        columns={COLUMNS}
        rows={answer?.statements ?? []}
        id={({ user, region, query }) => `${user} ${region} ${query}`}
      />
      <p class="quiet">
        Since each node's start. Times are measured on the node that ran the statement; round trips are per call,
        without a commit's wait for its majority.
      </p>
    </section>
  );
}

const COLUMNS: Column<SqlStatement>[] = [
  { title: "Statement", show: ({ query }) => <code title={query}>{query}</code> },
  { title: "Client", show: ({ user, region }) => `${user} in ${region}` },
  { title: "Calls", number: true, show: ({ calls }) => count(calls) },
  { title: "Errors", number: true, show: ({ errors }) => count(errors) },
  { title: "Mean", number: true, show: ({ total_ms, calls }) => <b>{duration(total_ms / calls)}</b> },
  { title: "Longest", number: true, show: ({ max_ms }) => duration(max_ms) },
  { title: "Round trips", number: true, show: ({ round_trips, calls }) => (round_trips / calls).toFixed(1) },
];
