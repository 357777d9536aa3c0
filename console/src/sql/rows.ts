import { useEffect, useState } from "preact/hooks";
import type { SqlResult } from "../api/bodies.ts";
import { Problem } from "../api/problem.ts";
import { query } from "./query.ts";

export type Row = SqlResult["rows"][number];

/** The result of one statement, which runs again whenever `runs` changes. `null` until the first answer. */
export function useRows(database: string, sql: string, runs: number): SqlResult | Problem | null {
  const [found, setFound] = useState<SqlResult | Problem | null>(null);
  useEffect(() => {
    let wanted = true;
    query(database, sql)
      .then(({ results, error }) => results[0] ?? new Problem("refused", 200, error?.message ?? ""), Problem.from)
      .then((found) => wanted && setFound(found));
    return () => {
      wanted = false;
    };
  }, [database, sql, runs]);
  return found;
}
