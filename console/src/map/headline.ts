import type { Overview, RouteMap } from "../api/bodies.ts";
import { about, counted, listed } from "../format.ts";
import { summary } from "../traffic/trouble.ts";
import { lost, type Pair, pairs } from "./pairs.ts";

export interface Headline {
  mood: "good" | "warn" | "bad";
  title: string;
  detail: string;
}

/** The most important thing about the cluster, in a sentence. */
export function headline(overview: Overview, routes: RouteMap | null): Headline {
  const [database, routing] = [ofDatabase(overview), summary(routes)];
  // Without the routes, nothing says that all is well.
  if (routes === null && database.mood === "good") return { ...database, title: "Loading the routes…" };
  if (routing === null) return database;
  if (database.mood !== "good") return { ...database, detail: `${database.detail} Also, ${routing.text}.` };
  const detail = `${database.title}. Users are routed to the healthiest regions that may serve them.`;
  return { mood: routing.isFailing ? "bad" : "warn", title: routing.text, detail };
}

function ofDatabase(overview: Overview): Headline {
  const [between, away] = [pairs(overview), lost(overview)];
  if (away.length > 0 && away.length === overview.regions.length - 1) {
    const detail =
      "It continues alone where its tables' dials allow that, and converges with the other regions after it reconnects.";
    return { mood: "bad", title: `${overview.region} cannot reach any other region`, detail };
  }
  if (away.length > 0) {
    const detail = "The other regions continue. Unreplicated writes of an unreachable region arrive when it is back.";
    return { mood: "bad", title: `${listed(away)} cannot be reached`, detail };
  }
  const cut = between.filter((pair) => pair.up === false);
  if (cut.length > 0) {
    const title = cut.length === 1 ? `${cut.map(ends)} cannot reach each other` : `${cut.length} links are cut`;
    return { mood: "bad", title, detail: "All regions continue. Writes are relayed through another region." };
  }
  return refusing(overview) ?? connected(overview, between);
}

/** A region none of whose nodes takes writes. */
function refusing({ regions }: Overview): Headline | null {
  const region = regions.find(({ nodes }) => nodes.length > 0 && nodes.every((node) => node.takes_writes === false));
  if (region === undefined) return null;
  const trouble = region.nodes.map((node) => node.trouble).find((text) => text !== "");
  return { mood: "warn", title: `${region.name} rejects writes`, detail: trouble ?? "Reads are still served." };
}

function connected({ regions }: Overview, between: Pair[]): Headline {
  const title = regions.length === 1 ? "One region" : `${counted(regions.length, "region")} connected`;
  if (regions.length === 1) return { mood: "good", title, detail: "To add a region: lightcone region invite NAME" };
  const lags = between.flatMap((pair) => [pair.lag_there_ms, pair.lag_back_ms]).filter((lag) => lag !== null);
  const detail = `Writes replicate to all regions within ${about(Math.max(...lags))}.`;
  return { mood: "good", title, detail: lags.length === 0 ? "" : detail };
}

function ends({ a, b }: Pair): string {
  return `${a} and ${b}`;
}
