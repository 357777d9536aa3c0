import { useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { World, WorldLink, WorldNode } from "../api/bodies.ts";
import { useMayChange, useOverview } from "../api/live.ts";
import { duration } from "../format.ts";
import { headline } from "../map/headline.ts";
import { WorldMap } from "../map/world_map.tsx";
import { type Column, Grid } from "../parts/grid.tsx";
import { Done, Refusal } from "../parts/notices.tsx";
import { Prose } from "../parts/prose.tsx";
import { useRoutes } from "../traffic/routes.ts";
import type { Order } from "./order.ts";

/** Breaks a development world on purpose, and shows what becomes of it. */
export function FaultsPage() {
  const overview = useOverview();
  const mayChange = useMayChange();
  const [chosen, choose] = useState(overview.region);
  const { answer: world, problem, again } = useAsked<World>("/v1/world", 1000);
  const obey = useDoing(async (order: Order) => {
    const { done } = await ask<{ done: string }>("POST", "/v1/world/orders", order, { within_ms: ORDER_MS_MAX });
    again();
    return done;
  });
  const give = (order: Order) => void obey.start(order);
  const routes = useRoutes().answer;
  const { mood, title, detail } = headline(overview, routes);
  const busy = obey.running || !mayChange;
  return (
    <>
      <div class="headline">
        <div>
          <h1 class={mood} aria-live="polite">
            {title}
          </h1>
          <p>{detail}</p>
        </div>
        <button type="button" class="main" disabled={busy} onClick={() => give({ order: "heal" })}>
          Heal all links
        </button>
      </div>
      <Refusal problem={obey.problem ?? problem} />
      {obey.result !== null && (
        <Done>
          <Prose text={obey.result} />
        </Done>
      )}
      <section class="card flush">
        <WorldMap overview={overview} chosen={chosen} choose={choose} heightMax={MAP_HEIGHT_MAX} routes={routes} />
      </section>
      {world !== null && (
        <div class="beside">
          <section class="card">
            <h2>Links</h2>
            <Grid
              label="Links"
              columns={linkColumns(busy, give)}
              rows={betweenRegions(world.links)}
              id={between}
              marked={({ cut }) => cut}
            />
          </section>
          <section class="card">
            <h2>Nodes</h2>
            <Grid
              label="Nodes"
              columns={nodeColumns(busy, give, overview.region)}
              rows={world.regions}
              id={nodeName}
              marked={(node) => node.process !== "running"}
            />
          </section>
        </div>
      )}
    </>
  );
}

type Give = (order: Order) => void;

function linkColumns(busy: boolean, give: Give): Column<WorldLink>[] {
  const slow = ({ a, b }: WorldLink, rtt: string) =>
    give(rtt === "" ? { order: "heal", a, b } : { order: "slow", a, b, rtt_ms: Number(rtt) });
  return [
    { title: "Between", show: (link) => <b>{between(link)}</b> },
    {
      title: "Round trip",
      show: (link) => (
        <select
          aria-label={`Round trip ${between(link)}`}
          disabled={busy || link.cut}
          value={link.rtt_ms === link.usual_rtt_ms ? "" : link.rtt_ms}
          onChange={(event) => slow(link, event.currentTarget.value)}
        >
          <option value="">{duration(link.usual_rtt_ms)}, as usual</option>
          {[...new Set([...SLOW_MS, link.rtt_ms])]
            .filter((ms) => ms !== link.usual_rtt_ms)
            .map((ms) => (
              <option key={ms} value={ms}>
                {duration(ms)}
              </option>
            ))}
        </select>
      ),
    },
    {
      title: "",
      number: true,
      show: (link) => (
        <button
          type="button"
          disabled={busy}
          aria-label={`${link.cut ? "Heal" : "Cut"} ${between(link)}`}
          onClick={() => give({ order: link.cut ? "heal" : "cut", a: link.a, b: link.b })}
        >
          {link.cut ? "Heal" : "Cut"}
        </button>
      ),
    },
  ];
}

function nodeColumns(busy: boolean, give: Give, here: string): Column<WorldNode>[] {
  return [
    { title: "Node", show: (node) => <b>{nodeName(node)}</b> },
    { title: "Process", show: ({ process }) => process },
    { title: "Console", show: (node) => <Elsewhere node={node} here={here} /> },
    {
      title: "",
      number: true,
      show: (node) => {
        const runs = node.process === "running";
        // The node that is asked passes the order on, so it could not be started again from here.
        const own = runs && node.http_port === Number(location.port);
        return (
          <button
            type="button"
            disabled={busy || own}
            title={own ? "This console is connected to this node. Kill it from another region's console." : undefined}
            aria-label={`${runs ? "Kill" : "Start"} ${nodeName(node)}`}
            onClick={() => give({ order: runs ? "kill" : "start", region: nodeName(node) })}
          >
            {runs ? "Kill" : "Start"}
          </button>
        );
      },
    },
  ];
}

function Elsewhere({ node, here }: { node: WorldNode; here: string }) {
  if (node.http_port === Number(location.port)) return <>this console</>;
  const address = `${location.protocol}//${location.hostname}:${node.http_port}/`;
  return node.process === "running" ? (
    <a href={address} aria-label={`Console of ${nodeName(node)}, from ${here}`}>
      open
    </a>
  ) : null;
}

/** One link for each two regions. An order that names regions is for all their nodes. */
function betweenRegions(links: WorldLink[]): WorldLink[] {
  const names = [...new Set(links.filter(({ a, b }) => a !== b).map(between))];
  return names.flatMap((name) => {
    const same = links.filter((link) => between(link) === name);
    return same.slice(0, 1).map((first) => ({ ...first, cut: same.every(({ cut }) => cut) }));
  });
}

function between({ a, b }: WorldLink): string {
  return `${a} – ${b}`;
}

/** Orders call a node by its region, and by its number there if there are several. */
function nodeName({ region, node }: WorldNode): string {
  return node === undefined ? region : `${region}/${node}`;
}

/** A node that starts is healthy before the answer comes. */
const ORDER_MS_MAX = 60_000;
/** Map and buttons are to be seen together. */
const MAP_HEIGHT_MAX = 420;
const SLOW_MS = [200, 400, 1000];
