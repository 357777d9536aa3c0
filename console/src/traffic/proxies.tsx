import { useAsked } from "../api/asked.ts";
import type { Edge, Gateway, Proxies } from "../api/bodies.ts";
import { about, moment } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { nodeName, ofShard, SilentNodes } from "../parts/silent_nodes.tsx";

/** The gateways and edges of all nodes. */
export function GatewaysAndEdges() {
  const { answer, problem } = useAsked<Proxies>("/v1/proxies");
  if (answer === null) return <Refusal problem={problem} />;
  const { gateways, edges, silent_nodes } = answer;
  return (
    <>
      <Refusal problem={problem} />
      <SilentNodes nodes={silent_nodes} missing="gateways and edges" />
      <section class="card">
        <h2>Gateways</h2>
        {gateways.length === 0 ? (
          <Empty title="No gateways">
            Start one with <code>lightcone gateway</code>.
          </Empty>
        ) : (
          <Grid label="Gateways" columns={GATEWAYS} rows={gateways} id={identity} marked={isSilent} />
        )}
      </section>
      <section class="card">
        <h2>Edges</h2>
        {edges.length === 0 ? (
          <Empty title="No edge is connected">
            Start one with <code>lightcone edge</code>.
          </Empty>
        ) : (
          <Grid label="Edges" columns={EDGES} rows={edges} id={identity} />
        )}
      </section>
    </>
  );
}

function identity({ region, shard, host, listen }: Gateway | Edge): string {
  return JSON.stringify([region, shard, host, listen]);
}

function isSilent({ seen_ms_ago }: Gateway): boolean {
  return seen_ms_ago > SILENT_MS;
}

const GATEWAYS: Column<Gateway>[] = [
  { title: "Service", show: ({ service }) => <b>{service}</b> },
  { title: "Region", show: ({ region, shard }) => region + ofShard(shard) },
  { title: "Host", show: ({ host }) => <code>{host}</code> },
  { title: "Listens on", show: ({ listen }) => <code>{listen}</code> },
  { title: "Version", show: ({ version }) => version },
  { title: "State", show: (gateway) => (isSilent(gateway) ? `silent for ${about(gateway.seen_ms_ago)}` : "running") },
];

const EDGES: Column<Edge>[] = [
  { title: "Host", show: ({ host }) => <code>{host}</code> },
  { title: "Listens on", show: ({ listen }) => <code>{listen}</code> },
  { title: "Version", show: ({ version }) => version },
  { title: "Connected to", show: nodeName },
  { title: "Since", show: ({ since_ms }) => moment(since_ms) },
];

/** Ten missed polls. */
const SILENT_MS = 5000;
