import { path } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { SqlSession, SqlSessions } from "../api/bodies.ts";
import { counted, duration, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { SilentNodes } from "../parts/silent_nodes.tsx";
import { Sure } from "../parts/sure.tsx";
import { signal } from "./query.ts";

/** The database's sessions on all nodes, the oldest transaction first. */
export function Sessions({ database }: { database: string }) {
  const { answer, problem, again } = useAsked<SqlSessions>(path`/v1/sql/databases/${database}/sessions`);
  const end = useDoing((verb: "cancel" | "terminate", pid: number) =>
    signal(database, `SELECT pg_${verb}_backend(${pid})`).finally(again),
  );
  // A cancelled statement keeps the locks from before its savepoint, so every session can be disconnected.
  const actions = ({ pid, state }: SqlSession) => (
    <span class="actions">
      <button type="button" disabled={end.running || state !== "active"} onClick={() => end.start("cancel", pid)}>
        Cancel
      </button>
      <Sure
        title="Disconnect"
        question="Roll back and disconnect?"
        act={() => end.start("terminate", pid)}
        disabled={end.running}
      />
    </span>
  );
  const known = problem === null ? answer : null;
  return (
    <section class="card sql">
      <h2>Sessions</h2>
      <Refusal problem={problem ?? end.problem} />
      {problem !== null && <Empty title="The sessions are unknown" />}
      <SilentNodes nodes={known?.silent ?? []} missing="sessions and their locks" />
      {known?.sessions.length === 0 && (
        <Empty title={known.silent.length === 0 ? "No sessions" : "No sessions on the other nodes"} />
      )}
      {known !== null && known.sessions.length > 0 && (
        <Grid
          label="Sessions"
          columns={[...COLUMNS, { title: "Action", show: actions }]}
          rows={known.sessions}
          id={({ pid }) => String(pid)}
          marked={({ blocked_by }) => blocked_by.length > 0}
        />
      )}
      {known?.truncated && <p class="quiet">Showing only the first {counted(known.sessions.length, "session")}.</p>}
    </section>
  );
}

const COLUMNS: Column<SqlSession>[] = [
  { title: "Session", show: ({ pid }) => pid },
  { title: "User", show: ({ user }) => user },
  { title: "Region", show: ({ region }) => region ?? UNKNOWN },
  {
    title: "Application and address",
    show: ({ application, address }) => (
      <span class="long">
        {application || "–"} <small>{address}</small>
      </span>
    ),
  },
  { title: "State", show: ({ state, progress }) => (progress === null ? state : `${state}: ${progress}`) },
  { title: "Transaction", number: true, show: ({ transaction_ms: ms }) => (ms === null ? "–" : duration(ms)) },
  { title: "Blocked by", show: ({ blocked_by }) => blocked_by.join(", ") || "–" },
  { title: "Statement", show: ({ query }) => <code title={query}>{query}</code> },
];
