// The five dials in plain words. The node determines which settings it can keep; these are the ones that a person is likely to want.
import type { Placement, Policy } from "../api/bodies.ts";
import { listed } from "../format.ts";

export type DialName = "writers" | "ack" | "merge" | "placement" | "read";

export interface Dial {
  name: DialName;
  /** The question in a word or two, where many tables are listed. */
  title: string;
  question: string;
  /** The settings to choose from, in a cluster of these regions, for a dial with this setting. */
  settings: (regions: string[], current: string) => string[];
  words: (setting: string) => string;
}

export const DIALS: Dial[] = [
  {
    name: "writers",
    title: "Writes executed by",
    question: "Which region executes a write?",
    settings: (regions, current) => {
      const homes = (kind: string) => [...regions, "hash"].map((home) => `${kind}(${home})`);
      // `home(REGION)` would only move a consensus table; a bare `home` ends its consensus.
      if (current.startsWith("consensus")) return ["any", "home", ...homes("consensus")];
      return ["any", ...homes("home"), ...(regions.length < 3 ? [] : homes("consensus"))];
    },
    words: (setting) => {
      const consensus = argument(setting, "consensus");
      const home = consensus ?? argument(setting, "home");
      if (home === null) return WRITERS_WORDS[setting] ?? setting;
      const perKey = /^(hash$|hash\(|segment\()/.test(home);
      if (consensus !== null) return `${perKey ? "One region for each key" : home}, committed by a majority`;
      return perKey ? "One region for each key" : `${home}, for all regions`;
    },
  },
  {
    name: "ack",
    title: "Acknowledged by",
    question: "Which regions store a write before OK?",
    settings: (regions) => [
      "local",
      ...upTo(regions.length).map((count) => `regions(${count})`),
      "majority",
      "all",
      "leases",
      "in-sync",
    ],
    words: (setting) => {
      const [regions, zones] = [argument(setting, "regions"), argument(setting, "zones")];
      if (regions !== null) return `${regions} regions`;
      if (zones !== null) return `${zones} zones of one region`;
      return ACK_WORDS[setting] ?? setting;
    },
  },
  {
    name: "merge",
    title: "Concurrent writes",
    question: "How are concurrent writes merged?",
    settings: () => ["typed", "lww", "siblings", "max", "min", "union"],
    words: (setting) => MERGE_WORDS[setting] ?? (setting.startsWith("json") ? "One document, field by field" : setting),
  },
  {
    name: "placement",
    title: "Placement",
    question: "Which regions store the data?",
    settings: (regions) => [
      "everywhere",
      ...regions,
      ...regions.map((left) => regions.filter((name) => name !== left).join(", ")),
    ],
    words: (setting) => (setting === "everywhere" ? "In every region" : `Only in ${listed(setting.split(", "))}`),
  },
  {
    name: "read",
    title: "A read sees",
    question: "How fresh must a read be?",
    settings: (regions) => [
      "eventual",
      "causal",
      "session",
      "bounded(500ms)",
      "bounded(5s)",
      ...upTo(regions.length).map((count) => `quorum(${count})`),
      "strong",
    ],
    words: (setting) => {
      const [age, answers] = [argument(setting, "bounded"), argument(setting, "quorum")];
      if (age !== null) return `At most ${age} old`;
      if (answers !== null) return `The newest of ${answers} regions`;
      return READ_WORDS[setting] ?? setting;
    },
  },
];

/** Those of a dial's settings that a SQL database with these writers can have. It has one primary, and only SQL changes its other dials. */
export function settingsOfDatabase(name: DialName, settings: string[], writers: string): string[] {
  if (name === "writers") return settings.filter((setting) => setting !== "any" && !setting.endsWith("(hash)"));
  if (name !== "ack") return [];
  const ofConsensus = ["majority", "all", "leases"];
  return settings.filter((ack) => (writers.startsWith("consensus") ? ofConsensus.includes(ack) : ack !== "leases"));
}

const WRITERS_WORDS: Record<string, string> = {
  any: "The client's region",
  home: "The same home, without consensus",
  consensus: "One region, committed by a majority",
};

const ACK_WORDS: Record<string, string> = {
  local: "The executing region",
  majority: "A majority of regions",
  all: "Every region",
  "in-sync": "Every node that counts as a copy",
  leases: "Every region with a read lease",
};

const MERGE_WORDS: Record<string, string> = {
  typed: "Counters add up, the newest string wins",
  lww: "The newest value wins",
  siblings: "All values are kept as siblings",
  max: "The highest value wins",
  min: "The lowest value wins",
  union: "The union of all values",
};

const READ_WORDS: Record<string, string> = {
  eventual: "The local copy",
  causal: "Never an effect without its cause",
  session: "At least the session's reads and writes",
  strong: "Always the latest write",
};

/** A dial's setting as text; a placement may be a list of regions. */
export function setting(policy: Policy, name: DialName): string {
  return placementText(policy[name]);
}

export function placementText(placement: Placement): string {
  return typeof placement === "string" ? placement : placement.join(", ");
}

/** A setting as the HTTP API takes it: a placement other than `everywhere` is a list. */
export function sent(name: DialName, setting: string): Placement {
  return name === "placement" && setting !== "everywhere" ? setting.split(",").map((region) => region.trim()) : setting;
}

/** `3` of `regions(3)`. */
function argument(setting: string, name: string): string | null {
  return setting.startsWith(`${name}(`) && setting.endsWith(")") ? setting.slice(name.length + 1, -1) : null;
}

/** 2, 3, … */
function upTo(most: number): number[] {
  return Array.from({ length: Math.max(0, most - 1) }, (_, at) => at + 2);
}
