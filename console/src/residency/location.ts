// Which region stores how much of a table.
import type { ListedTable } from "../api/bodies.ts";

export type Share = "all" | "arriving" | "global fields" | "none";

/** A partitioned table has no records of its own. */
export function hasRecords({ policy }: ListedTable): boolean {
  return policy.partitioned === undefined;
}

export function shareOf({ policy, arriving }: ListedTable, region: string): Share {
  const { placement } = policy;
  if (placement === "everywhere" || [placement].flat().includes(region)) return "all";
  if (arriving.includes(region)) return "arriving";
  return policy.global_fields === undefined ? "none" : "global fields";
}
