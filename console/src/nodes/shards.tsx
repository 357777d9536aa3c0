import { useAsked } from "../api/asked.ts";
import type { TableSizes } from "../api/bodies.ts";
import { chooseShard, chosenShard } from "../api/shard.ts";
import { bytes, count, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";

interface Shard {
  shard: number;
  slots: string;
  keys: number | null;
  release: string | null;
  nodes: { node: number; region: string; up: boolean | null }[];
}

interface Shards {
  own: number | null;
  shards: Shard[];
  problems: string[];
}

/** Selects the shard whose nodes, conflicts and stranded writes the pages show. Absent without several shards. */
export function ShardMenu() {
  const { answer } = useAsked<Shards>("/v1/shards", 5000);
  if (chosenShard() === null && (answer?.shards.length ?? 0) < 2) return null;
  return (
    <select aria-label="Shard" value={chosenShard() ?? ""} onChange={(event) => chooseShard(event.currentTarget.value)}>
      <option value="">All shards</option>
      {answer?.shards.map(({ shard }) => (
        <option key={shard} value={String(shard)}>
          Shard {shard}
        </option>
      ))}
    </select>
  );
}

/** All shards, and the alarms of each. Absent while shards are not enabled. */
export function ShardList() {
  const { answer } = useAsked<Shards>("/v1/shards");
  const isShown = answer !== null && answer.own !== null;
  const alarms = useAsked<{ alarms: { id: string; text: string }[] }>(isShown ? "/v1/alarms" : null, 5000).answer;
  if (!isShown) return null;
  return (
    <section class="card">
      <h2>Shards</h2>
      <p>The map and the table of nodes show shard {chosenShard() ?? answer.own}.</p>
      {[...answer.problems, ...(alarms?.alarms.map(({ text }) => text) ?? [])].map((text) => (
        <p key={text} class="notice bad">
          {text}
        </p>
      ))}
      <Grid label="Shards" columns={COLUMNS} rows={answer.shards} id={({ shard }) => String(shard)} />
    </section>
  );
}

/** The records of a shard in this region, before compression. */
function Size({ shard }: { shard: number }) {
  const { answer, problem } = useAsked<TableSizes>("/v1/table-sizes", 5000, shard);
  if (problem !== null || answer === null || answer.counted_ms === null) return <>{UNKNOWN}</>;
  return <>{bytes(answer.tables.reduce((sum, table) => sum + table.bytes, 0))}</>;
}

function share(slots: string): string {
  const ranges = [...slots.matchAll(/(\d+)-(\d+)/g)];
  const owned = ranges.reduce((sum, [, first, last]) => sum + Number(last) - Number(first) + 1, 0);
  return `${((100 * owned) / SLOTS).toFixed(1)} %`;
}

const SLOTS = 16_384;

const COLUMNS: Column<Shard>[] = [
  { title: "Shard", show: ({ shard }) => <b>{shard}</b> },
  { title: "Slots", show: ({ slots }) => slots.replaceAll(",", ", ") },
  { title: "Share", number: true, show: ({ slots }) => share(slots) },
  { title: "Keys", number: true, show: ({ keys }) => (keys === null ? UNKNOWN : count(keys)) },
  { title: "Size", number: true, show: ({ shard }) => <Size shard={shard} /> },
  { title: "Release", show: ({ release }) => release ?? UNKNOWN },
  {
    title: "Nodes",
    show: ({ nodes }) =>
      nodes.map(({ node, region, up }) => `${node} in ${region}${up === false ? " (down)" : ""}`).join(", "),
  },
];
