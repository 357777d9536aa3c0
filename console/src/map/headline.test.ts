import assert from "node:assert/strict";
import { test } from "node:test";
import type { Link, Overview, RegionRoute, RouteMap } from "../api/bodies.ts";
import { headline } from "./headline.ts";
import { pairs, quality } from "./pairs.ts";

const NAMES = ["oslo", "rome", "tokyo", "lima"];

/** A cluster of a node in each region, as oslo sees it; `down`: links between which nothing gets through. */
function cluster(down: [string, string][], change: Partial<Link> = {}): Overview {
  const links = NAMES.flatMap((from, from_node) =>
    NAMES.flatMap((to, to_node): Link[] => {
      const up = !down.some((ends) => ends.includes(from) && ends.includes(to));
      const link = { from, to, from_node, to_node, up, rtt_ms: 80, floor_ms: 60, lag_ms: 90, unconfirmed: 0 };
      return from === to ? [] : [{ ...link, sent_bytes: 0, reported_ms_ago: 100, ...change }];
    }),
  );
  const regions = NAMES.map((name) => ({
    name,
    latitude: 0,
    longitude: 0,
    state: "active",
    reachable: true,
    nodes: [],
  }));
  return { region: "oslo", regions, links } as unknown as Overview;
}

test("a cut between two regions does not make either of them lost", () => {
  assert.equal(headline(cluster([["oslo", "rome"]]), null).title, "oslo and rome cannot reach each other");
});

test("the other side of a split cannot be reached, although its regions reach each other", () => {
  const split = cluster(["oslo", "rome"].flatMap((a) => ["tokyo", "lima"].map((b): [string, string] => [a, b])));
  assert.equal(headline(split, null).title, "tokyo and lima cannot be reached");
});

/** Routes in which the service `shop` is down in the given regions. */
function routes(regions: Record<string, Partial<RegionRoute>>): RouteMap {
  const services = { shop: { health: "down", why: "", failing: [], weight: 100 } };
  const usual = { health: "healthy", why: "", drained: false, weight: 100, nodes: [], services };
  const entries = Object.entries(regions).map(([name, change]) => [name, { ...usual, ...change }]);
  const rest = { version: 1, catalogue_version: 1, region: "oslo", isolated: false, tables: {}, latencies: {} };
  return { ...rest, regions: Object.fromEntries(entries), services: {} };
}

test("a dead application and a drained region are both in the headline", () => {
  const { mood, title } = headline(cluster([]), routes({ rome: {}, tokyo: { drained: true } }));
  assert.deepEqual([mood, title], ["bad", "shop is down in rome; tokyo is drained"]);
});

test("an application that is stopped in a drained region, or down with its region, is not failing", () => {
  const { mood, title } = headline(cluster([]), routes({ rome: { health: "down" }, tokyo: { drained: true } }));
  assert.deepEqual([mood, title], ["warn", "tokyo is drained"]);
});

test("a cut link comes first, and does not hide a dead application", () => {
  const { title, detail } = headline(cluster([["oslo", "rome"]]), routes({ lima: {} }));
  assert.equal(title, "oslo and rome cannot reach each other");
  assert.match(detail, /shop is down in lima/);
});

test("the end that first notices a cut is right", () => {
  const overview = cluster([]);
  const links = overview.links.map((link) => ({ ...link, up: !(link.from === "oslo" && link.to === "rome") }));
  const cut = pairs({ ...overview, links }).filter((pair) => quality(pair) === "cut");
  assert.deepEqual(
    cut.map(({ a, b }) => [a, b]),
    [["oslo", "rome"]],
  );
});

test("what nobody told lately is unknown, and neither up nor cut", () => {
  const old = pairs(cluster([], { reported_ms_ago: 60_000 }));
  assert.ok(old.every((pair) => quality(pair) === "unknown" && pair.lag_there_ms === null));
});

test("lag there is what the second region lacks of the first", () => {
  const overview = cluster([]);
  const links = overview.links.map((link) => ({ ...link, lag_ms: link.from === "rome" ? 500 : 90 }));
  const pair = pairs({ ...overview, links }).find(({ a, b }) => a === "oslo" && b === "rome");
  assert.deepEqual([pair?.lag_there_ms, pair?.lag_back_ms], [500, 90]);
});
