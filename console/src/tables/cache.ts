import type { Policy } from "../api/bodies.ts";

/** A cache table's size limit, and which keys it evicts first; null for other tables. */
export function cacheOf({ cache }: Policy): { limit: string; victims: string } | null {
  const [, rule, size, unit] = /^(lru|lfu)\((\d+)(\w+)\)$/.exec(cache ?? "") ?? [];
  if (rule === undefined) return null;
  return { limit: `${size} ${unit}`, victims: rule === "lru" ? "least recently used" : "least frequently used" };
}
