import { useEffect, useState } from "preact/hooks";
import { ask, path } from "../api/ask.ts";
import type { SqlResult, SqlResults } from "../api/bodies.ts";
import { Problem } from "../api/problem.ts";
import { OF_SQL } from "./query.ts";

export type Row = SqlResult["rows"][number];

/** One of the node's listings of a database, which is read again whenever `runs` changes. `null` until the first answer. */
export function useRows(database: string, part: "tables" | "sizes", runs: number): SqlResult | Problem | null {
  const [found, setFound] = useState<SqlResult | Problem | null>(null);
  useEffect(() => {
    let wanted = true;
    ask<SqlResults>("GET", path`/v1/sql/databases/${database}/${part}`, undefined, OF_SQL)
      .then(({ results, error }) => results[0] ?? new Problem("refused", 200, error?.message ?? ""), Problem.from)
      .then((found) => wanted && setFound(found));
    return () => {
      wanted = false;
    };
  }, [database, part, runs]);
  return found;
}
