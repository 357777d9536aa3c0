import { ask } from "../api/ask.ts";
import type { SqlResults } from "../api/bodies.ts";
import { Problem } from "../api/problem.ts";

/** The node ends a request for SQL after 60 s. */
export const OF_SQL = { within_ms: 65_000 };

/** Runs statements in a session of their own, whose `application_name` is `id`. */
export function query(database: string, sql: string, id: string): Promise<SqlResults> {
  return ask("POST", "/v1/sql/queries", { database, sql, id }, OF_SQL);
}

/** With an id, the node does not run a query again if the browser repeats its request. */
export function newId(): string {
  return `console ${[...crypto.getRandomValues(new Uint32Array(2))].map((part) => part.toString(36)).join("")}`;
}

/** Runs a statement that signals a session, and fails unless it has found one. */
export async function signal(database: string, sql: string): Promise<void> {
  const { results, error } = await query(database, sql, newId());
  if (error !== null) throw new Problem("refused", 200, error.message);
  if (results[0]?.rows[0]?.[0] !== "t") throw new Problem("refused", 200, "No reachable node has this session.");
}
