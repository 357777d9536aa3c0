import { useState } from "preact/hooks";
import { useAsked } from "../api/asked.ts";
import type { Availability, TableOutcomes } from "../api/bodies.ts";
import { count, moment } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { SilentNodes } from "../parts/silent_nodes.tsx";
import { budgetUsed, isMissed, percent, successRate } from "./budget.ts";

/** Each table's success rate on all nodes, as `lightcone availability` shows it. */
export function AvailabilityPage() {
  const [hours, setHours] = useState(30 * 24);
  const [target, setTarget] = useState(100);
  const { answer, problem } = useAsked<Availability>(`/v1/availability?window_ms=${hours * 3_600_000}`, 5000);
  return (
    <>
      <div class="headline">
        <div>
          <h1>Availability</h1>
          <p>The commands of each table on all nodes. Errors that a client has caused are not counted.</p>
        </div>
        <div class="actions">
          <select aria-label="Period" value={hours} onChange={(event) => setHours(Number(event.currentTarget.value))}>
            <option value={1}>Last hour</option>
            <option value={24}>Last 24 hours</option>
            <option value={7 * 24}>Last 7 days</option>
            <option value={30 * 24}>Last 30 days</option>
          </select>
          <select aria-label="Target" value={target} onChange={(event) => setTarget(Number(event.currentTarget.value))}>
            {TARGETS.map((per_million) => (
              <option key={per_million} value={per_million}>
                Target {percent(per_million)}
              </option>
            ))}
          </select>
        </div>
      </div>
      <Refusal problem={problem} />
      {answer !== null && (
        <>
          <SilentNodes nodes={answer.nodes.filter(({ since_ms }) => since_ms === null)} missing="commands" />
          <section class="card">
            <Grid
              label="Availability"
              columns={columns(target)}
              rows={answer.tables}
              id={({ table }) => table}
              marked={(table) => isMissed(table, target)}
            />
            <p class="quiet">
              Counted since {moment(answer.since_ms)}. The error budget is the number of failures that the target
              allows.
            </p>
          </section>
        </>
      )}
    </>
  );
}

function columns(target: number): Column<TableOutcomes>[] {
  const verdict = (table: TableOutcomes) => (isMissed(table, target) ? <b>missed</b> : "met");
  return [
    { title: "Table", show: ({ table }) => <b>{table}</b> },
    { title: "Commands", number: true, show: ({ succeeded, failed }) => count(succeeded + failed) },
    { title: "Failed", number: true, show: ({ failed }) => count(failed) },
    { title: "Success rate", number: true, show: successRate },
    { title: "Error budget used", number: true, show: (table) => budgetUsed(table, target) },
    { title: "Target", number: true, show: (table) => (table.succeeded + table.failed === 0 ? "–" : verdict(table)) },
  ];
}

/** Allowed failures in a million commands. */
const TARGETS = [10_000, 1000, 100, 10];
