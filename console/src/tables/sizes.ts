import { useAsked } from "../api/asked.ts";
import type { TableSizes } from "../api/bodies.ts";
import { bytes, count, moment, UNKNOWN } from "../format.ts";

export interface Sizes {
  records: (table: string) => string;
  bytes: (table: string) => string;
  /** When the sizes were counted, as a sentence. */
  note: string;
}

/** The sizes of the tables on the node that served the page. A table that its region does not store is unknown. */
export function useSizes(): Sizes {
  const { answer, problem } = useAsked<TableSizes>("/v1/table-sizes", 3000);
  const of = (name: string) => answer?.tables.find(({ table }) => table === name);
  const counted_ms = answer?.counted_ms ?? null;
  const counted =
    counted_ms === null ? "Counting the records…" : `Sizes on this node at ${moment(counted_ms)}, before compression.`;
  return {
    records: (table) => count(of(table)?.records),
    bytes: (table) => bytes(of(table)?.bytes),
    note: problem === null ? counted : `The sizes are ${UNKNOWN}: ${problem.message}`,
  };
}
