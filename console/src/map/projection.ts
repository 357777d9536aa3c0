// The upright view of the world that shows the regions, and breaks the fewest lines between them.
import { type GeoProjection, geoDistance, geoEqualEarth, geoPath } from "d3-geo";

export type Place = [longitude: number, latitude: number];

export interface Size {
  width: number;
  height: number;
}

/** Turns the globe towards the places, and fits them into the frame with some of the world around them. */
export function projection(places: Place[], size: Size): GeoProjection {
  const turned = geoEqualEarth().rotate(turn(places)).precision(0.4).scale(REFERENCE_SCALE).translate([0, 0]);
  const path = geoPath(turned);
  const world = path.bounds({ type: "Sphere" });
  const shown = places.length < 2 ? world : path.bounds({ type: "MultiLineString", coordinates: lines(places) });
  // Regions of one country are not shown so near that nobody recognises the coast.
  const nearest = NEARER_MAX * fitting(world, size, 0);
  const factor = Math.max(fitting(world, size, 0), Math.min(fitting(shown, size, MARGIN), nearest));
  const [[left, top], [right, bottom]] = shown;
  const [[west, north], [east, south]] = world;
  return turned
    .scale(REFERENCE_SCALE * factor)
    .translate([
      filling(size.width / 2 - (factor * (left + right)) / 2, factor * west, factor * east, size.width),
      filling(size.height / 2 - (factor * (top + bottom)) / 2, factor * north, factor * south, size.height),
    ])
    .clipExtent([
      [-1, -1],
      [size.width + 1, size.height + 1],
    ]);
}

/** Moves the world so that its edge is not within the frame, if it is large enough for that. */
function filling(shift: number, low: number, high: number, length: number): number {
  return high - low < length ? (length - high - low) / 2 : Math.max(length - high, Math.min(-low, shift));
}

/** All lines between two places. */
export function lines(places: Place[]): Place[][] {
  return places.flatMap((a, at) => places.slice(at + 1).map((b) => [a, b]));
}

type Bounds = [[number, number], [number, number]];

/** How many times larger the bounds may become; `margin`: the share of the frame that stays free at each side. */
function fitting([[left, top], [right, bottom]]: Bounds, { width, height }: Size, margin: number): number {
  const free = 1 - 2 * margin;
  return Math.min((free * width) / Math.max(right - left, 1), (free * height) / Math.max(bottom - top, 1));
}

/** The rotation that breaks the fewest lines at the map's edge; of those, the most usual view with the places in its middle. */
function turn(places: Place[]): [number, number] {
  const rated = TURNS.map((turn) => ({ turn, cost: cost(turn, places) }));
  return [rated.reduce((best, other) => (other.cost < best.cost ? other : best)).turn, 0];
}

function cost(turn: number, places: Place[]): number {
  const path = geoPath(geoEqualEarth().rotate([turn, 0]).precision(2));
  const broken = lines(places).filter((coordinates) => pieces(path({ type: "LineString", coordinates })) > 1).length;
  const farthest = Math.max(0, ...places.map((place) => geoDistance(place, [-turn, 0])));
  return 1000 * broken + 0.4 * Math.abs(turn - USUAL_TURN) + 20 * farthest;
}

function pieces(path: string | null): number {
  return path?.match(/M/g)?.length ?? 0;
}

const TURNS = Array.from({ length: 24 }, (_, at) => 15 * at - 180);
/** Europe and Africa are in the middle of most maps. */
const USUAL_TURN = -15;
const REFERENCE_SCALE = 200;
const MARGIN = 0.17;
const NEARER_MAX = 5;
