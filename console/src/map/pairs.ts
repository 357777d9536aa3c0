// Links between nodes, joined to one for each two regions.
import type { Link, Overview, SeenRegion } from "../api/bodies.ts";

export interface Pair {
  a: string;
  b: string;
  /** Null: neither end told anything lately. */
  up: boolean | null;
  rtt_ms: number | null;
  /** The round trip of light in fibre between them. */
  floor_ms: number | null;
  /** How old the oldest write of `a` can be that `b` lacks. */
  lag_there_ms: number | null;
  lag_back_ms: number | null;
  unconfirmed: number | null;
}

/** The state of a link, from best to worst. */
export type Quality = "near" | "far" | "slow" | "unknown" | "cut";

/** How many times the round trip of light is still called near, and how many far. Cables take detours: 1.2 to 2 times are usual. */
const NEAR = 2;
const FAR = 3;
/** Nodes report twice a second while somebody looks. An older report may be wrong by now. */
const FRESH_MS = 2500;

export function quality(pair: Pair): Quality {
  if (pair.up === false) return "cut";
  const times = slower(pair);
  if (times === null || pair.up === null) return "unknown";
  if (times < NEAR) return "near";
  return times < FAR ? "far" : "slow";
}

/** How many times as long as light in fibre a round trip takes. */
export function slower({ rtt_ms, floor_ms }: Pair): number | null {
  return rtt_ms === null || floor_ms === null || floor_ms < 1 ? null : rtt_ms / floor_ms;
}

export function pairs({ regions, links }: Overview): Pair[] {
  const names = regions.map((region) => region.name);
  return names.flatMap((a, at) => names.slice(at + 1).flatMap((b) => joined(a, b, links)));
}

/**
 * The links that are told in full: all of a few regions; of many only those of the chosen one, and those that are cut. The others would cover
 * each other.
 */
export function isTold({ regions }: Overview, chosen: string): (pair: Pair) => boolean {
  return ({ a, b, up }) => regions.length <= FEW_REGIONS || a === chosen || b === chosen || up === false;
}

export const FEW_REGIONS = 4;

function joined(a: string, b: string, links: Link[]): Pair[] {
  const there = links.filter(({ from, to }) => from === a && to === b);
  const back = links.filter(({ from, to }) => from === b && to === a);
  const both = [...there, ...back];
  if (both.length === 0) return [];
  const fresh = both.filter(isFresh);
  return [
    {
      a,
      b,
      up: fresh.length === 0 ? null : fresh.some((link) => isUp(link, fresh)),
      rtt_ms: least(fresh.map((link) => link.rtt_ms)),
      floor_ms: least(both.map((link) => link.floor_ms)),
      // Each end measures what it lacks itself.
      lag_there_ms: least(back.filter(isFresh).map((link) => link.lag_ms)),
      lag_back_ms: least(there.filter(isFresh).map((link) => link.lag_ms)),
      unconfirmed: sum(fresh.map((link) => link.unconfirmed)),
    },
  ];
}

function isFresh({ reported_ms_ago }: Link): boolean {
  return reported_ms_ago !== null && reported_ms_ago < FRESH_MS;
}

/** The end that first notices a cut is right. */
function isUp(link: Link, fresh: Link[]): boolean {
  const same = fresh.filter(
    ({ from_node, to_node }) =>
      (from_node === link.from_node && to_node === link.to_node) ||
      (from_node === link.to_node && to_node === link.from_node),
  );
  return same.every((end) => end.up);
}

/** Regions to which no way leads from the one that is asked, not even through others. */
export function lost(overview: Overview): string[] {
  const usable = pairs(overview).filter((pair) => pair.up === true);
  const reached = new Set([overview.region]);
  // Each round gets one link further.
  for (const _ of overview.regions) {
    for (const { a, b } of usable) if (reached.has(a) || reached.has(b)) reached.add(a).add(b);
  }
  return overview.regions.flatMap(({ name, state }) => (state === "active" && !reached.has(name) ? [name] : []));
}

/** The nearest of several nodes carries the writes. */
function least(numbers: (number | null)[]): number | null {
  const known = numbers.filter((number) => number !== null);
  return known.length === 0 ? null : Math.min(...known);
}

function sum(numbers: (number | null)[]): number | null {
  const known = numbers.filter((number) => number !== null);
  return known.length === 0 ? null : known.reduce((one, other) => one + other, 0);
}

/** Regions that have a place on the map. */
export type Placed = SeenRegion & { latitude: number; longitude: number };

export function placed(regions: SeenRegion[]): Placed[] {
  return regions.filter((region): region is Placed => region.latitude !== null && region.longitude !== null);
}
