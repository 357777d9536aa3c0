import { useState } from "preact/hooks";
import type { Overview } from "../api/bodies.ts";
import { useOverview } from "../api/live.ts";
import { about, bytes, count, duration, rate, UNKNOWN } from "../format.ts";
import { Figure } from "../parts/fact.tsx";
import { type Column, Grid } from "../parts/grid.tsx";
import { useRoutes } from "../traffic/routes.ts";
import { Alarms } from "./alarms.tsx";
import { headline } from "./headline.ts";
import { History } from "./history.tsx";
import { isTold, type Pair, pairs, placed, quality, slower } from "./pairs.ts";
import { RoutingCard, useRouting } from "./routing.tsx";
import { WorldMap } from "./world_map.tsx";

export function MapPage() {
  const overview = useOverview();
  const [chosen, choose] = useState(overview.region);
  const routing = useRouting();
  const routes = useRoutes().answer;
  const { mood, title, detail } = headline(overview, routes);
  const unplaced = overview.regions.length - placed(overview.regions).length;
  return (
    <>
      <div class="headline">
        <div>
          <h1 class={mood} aria-live="polite">
            {title}
          </h1>
          <p>{detail}</p>
        </div>
        <Figures overview={overview} />
      </div>
      <Alarms />
      <section class="card flush">
        <WorldMap overview={overview} chosen={chosen} choose={choose} routing={routing} routes={routes} />
        <Legend chosen={chosen} />
      </section>
      {unplaced > 0 && (
        <p class="quiet">
          {unplaced} of {overview.regions.length} regions have no location: set <code>latitude</code> and{" "}
          <code>longitude</code> at the top of their <code>node.toml</code>.
        </p>
      )}
      <RoutingCard
        routing={routing}
        regions={overview.regions.map(({ name }) => name)}
        services={Object.keys(routes?.services ?? {})}
      />
      <Links overview={overview} chosen={chosen} />
      <History />
    </>
  );
}

function Figures({ overview: { rates, keys } }: { overview: Overview }) {
  return (
    <div class="figures">
      <Figure value={rate(rates.commands_per_s)} unit="/s" label="commands" />
      <Figure value={rate(rates.writes_per_s)} unit="/s" label="writes" />
      <Figure value={bytes(rates.wan_bytes_per_s)} unit="/s" label="to other regions" />
      <Figure value={count(keys)} label="keys" />
    </div>
  );
}

function Legend({ chosen }: { chosen: string }) {
  return (
    <div class="legend">
      <span class="near">under 2 × light</span>
      <span class="far">2 to 3 ×</span>
      <span class="slow">more</span>
      <span class="cut">cut</span>
      <span class="ring">
        round trips of 10, 50 and 100 ms from {chosen} at the speed of light in fibre; select another region to move the
        rings
      </span>
    </div>
  );
}

const COLUMNS: Column<Pair>[] = [
  {
    title: "Between",
    show: (pair) => (
      <b class={`state ${quality(pair)}`}>
        {pair.a} – {pair.b}
      </b>
    ),
  },
  { title: "Round trip", number: true, show: ({ up, rtt_ms }) => (up === false ? "cut" : duration(rtt_ms)) },
  { title: "Light in fibre", number: true, show: ({ floor_ms }) => duration(floor_ms) },
  { title: "Slower than light", number: true, show: (pair) => times(slower(pair)) },
  { title: "Replication lag", number: true, show: lags },
  { title: "Unconfirmed writes", number: true, show: ({ unconfirmed }) => count(unconfirmed) },
];

function times(factor: number | null): string {
  return factor === null ? UNKNOWN : `${factor.toFixed(1)} ×`;
}

/** How far each end is behind the other one. */
function lags({ lag_there_ms, lag_back_ms }: Pair): string {
  if (lag_there_ms === null && lag_back_ms === null) return UNKNOWN;
  return `${about(lag_there_ms)} there, ${about(lag_back_ms)} back`;
}

function Links({ overview, chosen }: { overview: Overview; chosen: string }) {
  const all = pairs(overview);
  const rows = all.filter(isTold(overview, chosen));
  if (rows.length === 0) return null;
  return (
    <section class="card">
      <h2>{rows.length === all.length ? "Links" : `Links of ${chosen}`}</h2>
      <Grid
        label="Links"
        columns={COLUMNS}
        rows={rows}
        id={({ a, b }) => `${a} ${b}`}
        marked={(pair) => pair.up === false}
      />
    </section>
  );
}
