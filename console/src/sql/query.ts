import { ask } from "../api/ask.ts";
import type { SqlResults } from "../api/bodies.ts";

/** Runs statements in a session of their own. The node ends it after 60 s. */
export function query(database: string, sql: string): Promise<SqlResults> {
  return ask("POST", "/v1/sql/queries", { database, sql }, { within_ms: 65_000 });
}
