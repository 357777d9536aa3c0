import { useAsked } from "../api/asked.ts";
import { chooseShard, chosenShard } from "../api/shard.ts";
import { count, UNKNOWN } from "../format.ts";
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

const COLUMNS: Column<Shard>[] = [
  { title: "Shard", show: ({ shard }) => <b>{shard}</b> },
  { title: "Slots", show: ({ slots }) => slots },
  { title: "Keys", number: true, show: ({ keys }) => (keys === null ? UNKNOWN : count(keys)) },
  { title: "Release", show: ({ release }) => release ?? UNKNOWN },
  {
    title: "Nodes",
    show: ({ nodes }) =>
      nodes.map(({ node, region, up }) => `${node} in ${region}${up === false ? " (down)" : ""}`).join(", "),
  },
];
