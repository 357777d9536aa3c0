import { useAsked } from "../api/asked.ts";
import type { Overview, Regions, RouteMap, SeenNode } from "../api/bodies.ts";
import { useMayChange, useOverview } from "../api/live.ts";
import { about, bytes, counted, duration, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { useRoutes } from "../traffic/routes.ts";
import { troubleOf } from "../traffic/trouble.ts";
import { GrowthView } from "./growth.tsx";
import { Invite } from "./invite.tsx";
import { ShardList } from "./shards.tsx";

type Row = SeenNode & { region: string };

/** Every node of the cluster, as the node that served the page sees it. */
export function NodesPage() {
  const overview = useOverview();
  const mayChange = useMayChange();
  const { answer, problem } = useAsked<Regions>("/v1/regions", 5000);
  const routes = useRoutes().answer;
  const rows = overview.regions.flatMap(({ name, nodes }) => nodes.map((node) => ({ ...node, region: name })));
  rows.sort((one, other) => one.node - other.node);
  return (
    <>
      <div class="headline">
        <div>
          <h1>Nodes</h1>
          <p>
            {counted(rows.length, "node")} in {counted(overview.regions.length, "region")}, as seen from node{" "}
            {overview.node}.
          </p>
        </div>
      </div>
      <Refusal problem={problem} />
      <section class="card nodes">
        <Grid label="Nodes" columns={columns(overview, answer, routes)} rows={rows} id={({ node }) => String(node)} />
      </section>
      <ShardList />
      <GrowthView />
      {mayChange && !overview.dev_world && <Invite />}
    </>
  );
}

function columns(overview: Overview, regions: Regions | null, routes: RouteMap | null): Column<Row>[] {
  const listed = regions?.regions.flatMap(({ nodes }) => nodes) ?? [];
  const measured = (row: Row, figure: "rtt_ms" | "lag_ms") => {
    if (row.node === overview.node) return "–";
    const link = overview.links.find((link) => link.from_node === overview.node && link.to_node === row.node);
    return link?.up ? about(link[figure]) : UNKNOWN;
  };
  return [
    { title: "Node", show: ({ node }) => <b>{node}</b> },
    { title: "Region", show: ({ region }) => region },
    { title: "Zone", show: ({ zone }) => (zone === null || zone.startsWith("node ") ? "its own" : zone) },
    {
      title: "Link address",
      show: ({ node }) => <code>{listed.find((it) => it.node_id === node)?.address ?? UNKNOWN}</code>,
    },
    {
      title: "State",
      show: (row) => {
        const trouble = troubleOf(routes, row.region);
        const isFine = row.reachable && row.takes_writes !== false && trouble === null;
        return <span class={isFine ? undefined : "marked"}>{state(row) + (trouble ? `; ${trouble.text}` : "")}</span>;
      },
    },
    { title: "Round trip", number: true, show: (row) => measured(row, "rtt_ms") },
    { title: "Replication lag", number: true, show: (row) => measured(row, "lag_ms") },
    ...RESOURCES,
  ];
}

const RESOURCES: Column<Row>[] = [
  {
    title: "Processor",
    number: true,
    show: ({ resources }) => {
      const percent = resources?.processor_percent ?? null;
      return percent === null ? UNKNOWN : amount(`${percent} %`, "of a core");
    },
  },
  {
    title: "Memory",
    number: true,
    show: ({ resources: it }) =>
      it ? amount(bytes(it.memory_bytes), `of ${bytes(it.machine_memory_bytes)}`) : UNKNOWN,
  },
  {
    title: "Disk",
    number: true,
    show: ({ resources: it }) => (it ? amount(bytes(it.disk_bytes), `${bytes(it.disk_free_bytes)} free`) : UNKNOWN),
  },
];

function amount(used: string, below: string) {
  return (
    <span>
      {used} <small>{below}</small>
    </span>
  );
}

function state({ reachable, takes_writes, trouble, reported_ms_ago }: Row): string {
  if (!reachable)
    return reported_ms_ago === null ? "unreachable" : `unreachable, last report ${duration(reported_ms_ago)} ago`;
  if (takes_writes === null) return "reachable";
  return takes_writes ? "accepts writes" : `refuses writes: ${trouble}`;
}
