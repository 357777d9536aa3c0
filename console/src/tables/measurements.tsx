import type { Latency, Measured, Table } from "../api/bodies.ts";
import { bytes, count, duration } from "../format.ts";
import { Facts } from "../parts/fact.tsx";
import { type Column, Grid } from "../parts/grid.tsx";
import { databaseOf } from "../sql/names.ts";
import { RowCount } from "../sql/schemas.tsx";
import { useSizes } from "./sizes.ts";

const COLUMNS: Column<Latency>[] = [
  { title: "Clients in", show: ({ region }) => region },
  { title: "A write waits", number: true, show: (at) => waits(at.write_measured_ms, at.write_floor_ms) },
  { title: "A read waits", number: true, show: (at) => waits(at.read_measured_ms, at.read_floor_ms) },
];

/** A node measures only its own round trips. The minimum by light is never shown as a measurement. */
function waits(ms: number | null, floor_ms: number | null): string {
  if (ms === 0) return "no wait";
  if (ms === null) return "not measured here";
  return floor_ms === null ? duration(ms) : `${duration(ms)} (light ${duration(floor_ms)})`;
}

function locks({ locked_keys, lock_waits, lock_wait_ms = 0 }: Measured): [string, string][] {
  if (locked_keys === undefined) return [];
  const waits = lock_waits ? `${count(lock_waits)}, ${duration(lock_wait_ms / lock_waits)} on average` : "none";
  return [
    ["Keys locked at this node", count(locked_keys)],
    ["Lock waits at this node", waits],
  ];
}

/** The times for which clients wait for other regions, beside the least that light in fibre allows. */
export function Measurements({ table: { name, explanation, measured } }: { table: Table }) {
  const { unheld_writes, unheld_at_least, unheld_ms, entry_bytes } = measured;
  const sizes = useSizes();
  const database = databaseOf(name);
  const held =
    unheld_writes === 0 ? "every write" : `all but ${unheld_at_least ? "at least " : ""}${count(unheld_writes)}`;
  return (
    <>
      <Grid label="Cross-region latency" columns={COLUMNS} rows={explanation.floors} id={({ region }) => region} />
      <Facts
        facts={[
          database === null
            ? ["Records on this node", sizes.records(name)]
            : [`Rows of ${database} on this node`, <RowCount key={database} database={database} />],
          ["Size on this node", sizes.bytes(name)],
          ["Replicated to other regions", unheld_writes === null ? "unknown" : held],
          ...(unheld_writes
            ? ([["Oldest unreplicated write", `${duration(unheld_ms)} old`]] as [string, string][])
            : []),
          ["Size of a replicated entry", bytes(entry_bytes)],
          ["WAN bytes per write", bytes(explanation.wan_bytes_per_write)],
          ...locks(measured),
        ]}
      />
    </>
  );
}
