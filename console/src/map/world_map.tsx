import { type GeoProjection, geoCircle, geoInterpolate, geoPath } from "d3-geo";
import { useEffect, useMemo, useState } from "preact/hooks";
import { feature } from "topojson-client";
import type { GeometryCollection, Topology } from "topojson-specification";
import atlas from "world-atlas/land-110m.json";
import type { Overview, RouteMap } from "../api/bodies.ts";
import { duration } from "../format.ts";
import { useWidth } from "../parts/size.ts";
import { type Trouble, troubleOf } from "../traffic/trouble.ts";
import { FEW_REGIONS, isTold, lost, type Pair, type Placed, pairs, placed, quality } from "./pairs.ts";
import { type Place, projection } from "./projection.ts";
import { pointAt, type Routing } from "./routing.tsx";

const topology = atlas as unknown as Topology<{ land: GeometryCollection }>;
const LAND = feature(topology, topology.objects.land);

interface Properties {
  overview: Overview;
  /** The region around which the circles of light stand. */
  chosen: string;
  choose: (region: string) => void;
  /** Lower where something else is to be seen at the same time. */
  heightMax?: number;
  /** Draws the route of a place, and lets a click choose that place. */
  routing?: Routing;
  /** Marks the regions that are drained, or in which a service is down. */
  routes?: RouteMap | null;
}

/** Regions where they are, and the links between them. */
export function WorldMap({ overview, chosen, choose, heightMax = HEIGHT_MAX, routing, routes = null }: Properties) {
  const [element, width] = useWidth<HTMLDivElement>();
  const height = Math.round(Math.max(HEIGHT_MIN, Math.min(heightMax, width * 0.5)));
  const [regions, away] = [placed(overview.regions), lost(overview)];
  const [between, told] = [pairs(overview), isTold(overview, chosen)];
  // Places hardly ever change, and numbers do twice a second.
  // A city may be outside the frame. A clicked point is inside, and the map must not move under the pointer.
  const [city, setCity] = useState<Place | null>(null);
  const origin = routing?.origin ?? null;
  useEffect(() => {
    if (origin?.country !== null) setCity(origin?.place ?? null);
  }, [origin]);
  const view = useView([...regions.map(place), ...(city === null ? [] : [city])], width, height);
  const pick = (event: MouseEvent) => {
    const frame = element.current?.getBoundingClientRect();
    if (view === null || frame === undefined || (event.target as Element).closest(".region") !== null) return;
    const point = placeAt(view, [event.clientX - frame.left, event.clientY - frame.top]);
    if (point !== null) routing?.change({ origin: pointAt(point) });
  };
  return (
    <div class="map" ref={element} style={{ height }}>
      {view !== null && (
        // biome-ignore lint/a11y/noSvgWithoutTitle: its parts have names of their own, and a title would cover the map.
        // biome-ignore lint/a11y/useKeyWithClickEvents: the list of cities is the way for keyboards.
        <svg width={width} height={height} onClick={pick}>
          <path class="ocean" d={view.ocean} />
          <path class="land" d={view.land} />
          <Light view={view} regions={regions} chosen={chosen} height={height} />
          {[...between.filter((pair) => !told(pair)), ...between.filter(told)].map((pair) => (
            <LinkLine key={`${pair.a} ${pair.b}`} pair={pair} regions={regions} view={view} told={told(pair)} />
          ))}
          {routing !== undefined && <Route routing={routing} regions={regions} view={view} />}
          {regions.map((region) => (
            <RegionDot
              key={region.name}
              region={region}
              view={view}
              mark={away.includes(region.name) ? LOST : troubleOf(routes, region.name)}
              chosen={region.name === chosen}
              name={nameSide(region, regions, view)}
              choose={choose}
            />
          ))}
        </svg>
      )}
    </div>
  );
}

interface View {
  width: number;
  at: GeoProjection;
  ocean: string;
  land: string;
  draw: (shape: Parameters<ReturnType<typeof geoPath>>[0]) => string;
}

function useView(places: Place[], width: number, height: number): View | null {
  const key = JSON.stringify([places, width, height]);
  return useMemo(() => {
    const [places, width, height] = JSON.parse(key) as [Place[], number, number];
    if (width === 0) return null;
    const at = projection(places, { width, height });
    const path = geoPath(at).digits(1);
    const draw: View["draw"] = (shape) => path(shape) ?? "";
    return { width, at, draw, ocean: draw({ type: "Sphere" }), land: draw(LAND) };
  }, [key]);
}

function at(view: View, place: Place): [number, number] {
  return view.at(place) ?? [0, 0];
}

/** The place at a point of the frame; null beside the globe. */
function placeAt(view: View, [x, y]: [number, number]): Place | null {
  const found = view.at.invert?.([x, y]) ?? null;
  if (found === null) return null;
  const [backX, backY] = at(view, found);
  return Math.hypot(backX - x, backY - y) < 1 ? found : null;
}

function place({ longitude, latitude }: Placed): Place {
  return [longitude, latitude];
}

/** Circles that show from where an answer can come in time. */
function Light({ view, regions, chosen, height }: { view: View; regions: Placed[]; chosen: string; height: number }) {
  const from = regions.find((region) => region.name === chosen);
  if (from === undefined) return null;
  return (
    <g class="light">
      {LIGHT_MS.map((ms) => {
        const circle = geoCircle()
          .center(place(from))
          .radius((ms / 2) * FIBRE_DEGREES_PER_MS)
          .precision(3)();
        const lowest = lowestFree(circle.coordinates[0] ?? [], regions, view, height);
        return (
          <g key={ms}>
            <path d={view.draw(circle)} />
            {lowest !== null && (
              <text x={lowest[0]} y={lowest[1] + 4}>
                {ms} ms
              </text>
            )}
          </g>
        );
      })}
    </g>
  );
}

/** The place on a circle where its label is seen and least in the way. */
function lowestFree(circle: number[][], regions: Placed[], view: View, height: number): [number, number] | null {
  const points = circle.map(([longitude = 0, latitude = 0]) => at(view, [longitude, latitude]));
  const inside = points.filter(([x, y]) => x > 30 && x < view.width - 30 && y > 20 && y < height - 12);
  const taken = regions.map((region) => covers(region, regions, view));
  const free = inside.filter((point) => !taken.some((isCovered) => isCovered(point)));
  return free.reduce<[number, number] | null>((low, at) => (low === null || at[1] > low[1] ? at : low), null);
}

/** Whether a ring's label at a point would touch a region's dot, or the two lines of text beside it. */
function covers(region: Placed, regions: Placed[], view: View): (point: [number, number]) => boolean {
  const [x, y] = at(view, place(region));
  const direction = nameSide(region, regions, view) === "above" ? -1 : 1;
  const reach = 25 + 4 * Math.max(region.name.length, 12);
  return ([pointX, pointY]) => {
    const [across, along] = [Math.abs(pointX - x), (pointY - y) * direction];
    return (across < 28 && Math.abs(along) < 15) || (across < reach && along > 0 && along < 55);
  };
}

/** A line from the chosen place to its region, and a dashed one to the region that is assumed to have failed. */
function Route({ routing, regions, view }: { routing: Routing; regions: Placed[]; view: View }) {
  const { origin, to, instead_of } = routing;
  if (origin === null) return null;
  const line = (name: string | null) => {
    const region = regions.find((region) => region.name === name);
    return region === undefined ? "" : view.draw({ type: "LineString", coordinates: [origin.place, place(region)] });
  };
  const [x, y] = at(view, origin.place);
  return (
    <g class="route" data-route={to ?? ""}>
      <path class="before" d={line(instead_of)} />
      <path d={line(to)} />
      <circle cx={x} cy={y} r={5} />
      <text x={x} y={y - 11}>
        {origin.name}
      </text>
    </g>
  );
}

interface LineProperties {
  pair: Pair;
  regions: Placed[];
  view: View;
  told: boolean;
}

function LinkLine({ pair, regions, view, told }: LineProperties) {
  const [a, b] = [pair.a, pair.b].map((name) => regions.find((region) => region.name === name));
  if (a === undefined || b === undefined) return null;
  const middle = at(view, geoInterpolate(place(a), place(b))(0.5));
  const label = pair.up === false ? "cut" : duration(pair.rtt_ms);
  const width = 14 + 7.2 * label.length;
  const [[fromX, fromY], [toX, toY]] = [at(view, place(a)), at(view, place(b))];
  const isKnown = pair.up === false || pair.rtt_ms !== null;
  const hasSpace = Math.hypot(toX - fromX, toY - fromY) > width + LABEL_MARGIN;
  return (
    <g class={`link ${quality(pair)} ${told ? "" : "faint"}`} data-link={`${pair.a} ${pair.b}`}>
      <path d={view.draw({ type: "LineString", coordinates: [place(a), place(b)] })} />
      {told && isKnown && hasSpace && (
        <g transform={`translate(${middle.map(Math.round).join(" ")})`}>
          <rect x={-width / 2} y={-11} width={width} height={22} rx={11} />
          <text y={4}>{label}</text>
        </g>
      )}
    </g>
  );
}

type Mark = Trouble | typeof LOST;

const LOST = { kind: "lost", text: "lost" } as const;

interface DotProperties {
  region: Placed;
  view: View;
  mark: Mark | null;
  chosen: boolean;
  name: "above" | "below" | "hidden";
  choose: (region: string) => void;
}

/** Names stand below their dots, unless another dot is there. Many names on a narrow screen would only cover each other. */
function nameSide(region: Placed, regions: Placed[], view: View): DotProperties["name"] {
  if (view.width < NARROW && regions.length > FEW_REGIONS) return "hidden";
  const [x, y] = at(view, place(region));
  const isBelow = (other: Placed) => {
    const [otherX, otherY] = at(view, place(other));
    return other !== region && Math.abs(otherX - x) < 80 && otherY >= y && otherY < y + 45;
  };
  return regions.some(isBelow) ? "above" : "below";
}

function RegionDot({ region, view, mark, chosen, name, choose }: DotProperties) {
  const middle = at(view, place(region));
  const press = (event: KeyboardEvent) => {
    if (event.key !== "Enter" && event.key !== " ") return;
    event.preventDefault();
    choose(region.name);
  };
  return (
    // biome-ignore lint/a11y/useSemanticElements: a drawing cannot contain a button.
    <g
      class={`region ${mark?.kind ?? "reachable"}`}
      data-region={region.name}
      transform={`translate(${middle.map(Math.round).join(" ")})`}
      role="button"
      tabindex={0}
      aria-pressed={chosen}
      aria-label={`${region.name}, ${mark?.text ?? "reachable"}`}
      onClick={() => choose(region.name)}
      onKeyDown={press}
    >
      <circle r={18} class="around" />
      <circle r={6.5} />
      {mark?.kind === "lost" && <path d="M-3-3L3 3M3-3L-3 3" />}
      {mark?.kind === "failing" && <path d="M0-4V1M0 2V4" />}
      {(name !== "hidden" || chosen || mark !== null) && <text y={name === "above" ? -14 : 25}>{region.name}</text>}
      {mark !== null && (
        <text y={name === "above" ? -29 : 40} class="state">
          {mark.text}
        </text>
      )}
    </g>
  );
}

const LIGHT_MS = [10, 50, 100];
/** Light in fibre does about 200 km in a millisecond; a degree of a great circle is 111.2 km. */
const FIBRE_DEGREES_PER_MS = 200 / 111.2;
/** A label nearer to the names of both regions would cover them; the list of links has its number, too. */
const LABEL_MARGIN = 60;
const NARROW = 500;
const HEIGHT_MIN = 250;
const HEIGHT_MAX = 560;
