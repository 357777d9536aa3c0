import { useAsked } from "../api/asked.ts";
import { moment } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";

interface Spare {
  address: string;
  region: string;
  state: string;
  trouble: string | null;
}

interface Operation {
  kind: string;
  state: string;
  started_ms: number;
  steps: { text: string }[];
  steps_done: number;
  progress: string;
  warnings: string[];
}

interface Growth {
  balance: "manual" | "auto";
  spares: Spare[];
  operation: Operation | null;
}

/** The latest operation on shards, and the spares. Absent in a cluster that has neither. */
export function GrowthView() {
  const { answer, problem } = useAsked<Growth>("/v1/shards/growth");
  if (answer === null || (answer.operation === null && answer.spares.length === 0)) return null;
  return (
    <>
      <Refusal problem={problem} />
      {answer.operation !== null && <OperationView {...answer.operation} />}
      {answer.spares.length > 0 && (
        <section class="card">
          <h2>Spares</h2>
          <p>
            {answer.balance === "auto" ? "Automatic balancing" : <code>lightcone shard add</code>} turns them into a
            shard, once every region has enough.
          </p>
          <Grid label="Spares" columns={SPARES} rows={answer.spares} id={({ address }) => address} />
        </section>
      )}
    </>
  );
}

function OperationView({ kind, state, started_ms, steps, steps_done, progress, warnings }: Operation) {
  const present = progress === "" ? state : `${state}: ${progress}`;
  const rows = steps.map(({ text }, at) => ({ text, at }));
  const columns: Column<(typeof rows)[number]>[] = [
    { title: "Step", show: ({ text }) => text },
    { title: "State", show: ({ at }) => (at < steps_done ? "done" : at === steps_done ? present : "not started") },
  ];
  return (
    <section class="card">
      <h2>Latest change of shards</h2>
      <p>
        <code>shard {kind}</code>, started at {moment(started_ms)}: {state}.
      </p>
      {warnings.map((text) => (
        <p key={text} class="notice">
          {text}
        </p>
      ))}
      <Grid label="Steps" columns={columns} rows={rows} id={({ at }) => String(at)} />
    </section>
  );
}

const SPARES: Column<Spare>[] = [
  { title: "Link address", show: ({ address }) => <code>{address}</code> },
  { title: "Region", show: ({ region }) => region },
  {
    title: "State",
    show: ({ state, trouble }) => (trouble === null ? state : <span class="marked">{`${state}: ${trouble}`}</span>),
  },
];
