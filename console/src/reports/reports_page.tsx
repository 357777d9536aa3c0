import { useAsked } from "../api/asked.ts";
import type { AggregateReport, ReportGroup } from "../api/bodies.ts";
import { count, listed, moment, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";

/** The latest results of every aggregate report. */
export function ReportsPage() {
  const { answer, problem } = useAsked<{ reports: AggregateReport[] }>("/v1/reports");
  return (
    <>
      <div class="headline">
        <div>
          <h1>Reports</h1>
          <p>Each table is counted in a region that stores it. Only rounded figures of large groups leave it.</p>
        </div>
      </div>
      <Refusal problem={problem} />
      {answer?.reports.length === 0 && (
        <section class="card">
          <Empty title="No reports">
            Declare one with <code>lightcone report create</code>.
          </Empty>
        </section>
      )}
      {answer?.reports.map((report) => (
        <ReportCard key={report.name} report={report} />
      ))}
    </>
  );
}

function ReportCard({ report }: { report: AggregateReport }) {
  const { name, sources, groups, min_group, round_to } = report;
  return (
    <section class="card">
      <h2>{name}</h2>
      {sources
        .filter(({ state }) => state !== "current")
        .map(({ table, regions, state, why, computed_ms }) => (
          <p key={table} class={state === "outdated" ? "notice warn" : "notice bad"}>
            {table} ({listed(regions)}){" "}
            {state === "outdated"
              ? `was last counted at ${moment(computed_ms ?? 0)}.`
              : `is not in the totals: ${why}.`}
          </p>
        ))}
      {groups.length > 0 && (
        <Grid label={name} columns={columns(report)} rows={groups} id={({ value }) => JSON.stringify(value)} />
      )}
      <p class="quiet">
        Each table rounds its counts to {round_to}, and withholds groups of fewer than {min_group} records.
      </p>
    </section>
  );
}

function columns({ group_by, sum, sources, min_group }: AggregateReport): Column<ReportGroup>[] {
  const sums: Column<ReportGroup> = {
    title: `Sum of ${sum}`,
    number: true,
    show: (group) => group.sum?.toLocaleString("en-US") ?? "withheld",
  };
  return [
    { title: group_by ?? "Group", show: ({ value }) => value ?? (group_by === null ? "(all)" : "(none)") },
    ...sources.map(({ table, withheld }) => ({
      title: table,
      number: true,
      show: ({ counts }: ReportGroup) => {
        if (withheld === null) return UNKNOWN;
        return Object.hasOwn(counts, table) ? count(counts[table]) : `withheld or under ${min_group}`;
      },
    })),
    { title: "Records", number: true, show: (group) => <b>{count(group.count)}</b> },
    ...(sum === null ? [] : [sums]),
  ];
}
