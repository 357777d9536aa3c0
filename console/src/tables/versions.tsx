import { useEffect } from "preact/hooks";
import { path } from "../api/ask.ts";
import { useAsked } from "../api/asked.ts";
import type { Version } from "../api/bodies.ts";
import { moment } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { DIALS, setting } from "./dials.ts";

interface Change extends Version {
  before: Version | undefined;
}

const COLUMNS: Column<Change>[] = [
  { title: "Version", number: true, show: ({ version }) => version },
  { title: "When", show: ({ at_ms }) => moment(at_ms) },
  { title: "Requested at", show: ({ by }) => by ?? "unknown" },
  { title: "Change", show: change },
  { title: "Note", show: ({ note }) => note },
];

/** All changes of the table's dials, each with its time and the node that was asked. */
export function Versions({ name, version }: { name: string; version: number }) {
  const { answer, again } = useAsked<{ history: Version[] }>(path`/v1/tables/${name}/history`, 60_000);
  // A new version is the reason to ask again.
  useEffect(again, [version]);
  const versions = answer?.history ?? [];
  if (versions.length === 0) return null;
  const changes = versions.map((version, at) => ({ ...version, before: versions[at - 1] })).reverse();
  return (
    <section class="card">
      <h2>Changes</h2>
      <Grid label="Changes" columns={COLUMNS} rows={changes} id={({ version }) => String(version)} />
    </section>
  );
}

function change({ policy, before }: Change): string {
  if (policy === null) return "dropped";
  const old = before?.policy ?? null;
  const changed = DIALS.filter(({ name }) => old === null || setting(old, name) !== setting(policy, name));
  const settings = changed.map(({ name }) => `${name} = ${setting(policy, name)}`).join(", ");
  return old === null ? `declared: ${settings}` : settings || "bounds";
}
