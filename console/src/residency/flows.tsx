import { useMemo, useState } from "preact/hooks";
import { useAsked } from "../api/asked.ts";
import type { AuditReport, Flow } from "../api/bodies.ts";
import { useOverview } from "../api/live.ts";
import { bytes, count } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";

/** The traffic between jurisdictions, from the audit logs of all nodes. */
export function Flows() {
  const { now_ms } = useOverview();
  const [days, setDays] = useState(1);
  // The start is fixed when the period is chosen, because each new path asks again.
  const from_ms = useMemo(() => Math.round(now_ms) - days * DAY_MS, [days]);
  const { answer, problem } = useAsked<AuditReport>(`/v1/audit/report?from_ms=${from_ms}`, 300_000);
  const flows = answer?.flows.filter((flow) => flow.crosses_border) ?? [];
  return (
    <section class="card">
      <h2>Flows across borders</h2>
      <p>
        <select aria-label="Period" value={days} onChange={(event) => setDays(Number(event.currentTarget.value))}>
          <option value={1}>Last 24 hours</option>
          <option value={7}>Last 7 days</option>
          <option value={90}>Last 90 days</option>
        </select>
      </p>
      <Refusal problem={problem} />
      {answer?.enabled === false && (
        <p class="notice warn">
          The audit log is off, so current flows are unknown. Run <code>lightcone audit enable</code>.
        </p>
      )}
      {answer?.nodes
        .filter(({ status }) => status !== "verified")
        .map(({ node, region, status, problems }) => (
          <p key={node} class="notice bad" role="alert">
            The audit log of node {node} in {region} is {status}, so its flows may be missing. {problems.join("; ")}
          </p>
        ))}
      {flows.length > 0 && <Grid label="Flows across borders" columns={COLUMNS} rows={flows} id={identity} />}
      {flows.length === 0 && answer?.enabled && (
        <Empty title="No recorded flow crosses a border">This list refreshes every five minutes.</Empty>
      )}
    </section>
  );
}

function identity({ from, to, table, reason }: Flow): string {
  return JSON.stringify([from, to, table, reason]);
}

const COLUMNS: Column<Flow>[] = [
  { title: "From", show: ({ from }) => from },
  { title: "To", show: ({ to }) => to },
  { title: "Table", show: ({ table }) => (table === "*" ? "several or unrestricted tables" : table) },
  { title: "Reason", show: ({ reason }) => reason },
  { title: "Frames", number: true, show: ({ frames }) => count(frames) },
  { title: "Size", number: true, show: (flow) => bytes(flow.bytes) },
];

const DAY_MS = 86_400_000;
