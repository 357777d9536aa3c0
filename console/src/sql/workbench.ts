// The editor's text, its history and its last run. They outlast a change of the page or the database, and a reload.
import { useEffect, useState } from "preact/hooks";
import type { SqlResults } from "../api/bodies.ts";
import { credential, onCredential } from "../api/credential.ts";
import { Problem } from "../api/problem.ts";
import { newId, query } from "./query.ts";

export interface Run {
  database: string;
  sql: string;
  /** The `application_name` of its session. */
  id: string;
  began_ms: number;
  /** `null` while it runs. */
  outcome: SqlResults | Problem | null;
}

export interface Workbench {
  /** The user who has typed all this. */
  owner: string | null;
  text: string;
  /** The newest first. */
  history: string[];
  run: Run | null;
  /** The number of runs that have ended. */
  runs: number;
}

const PLACE = "lightcone.sql";
const HISTORY_MAX = 30;
const EMPTY: Workbench = { owner: null, text: "", history: [], run: null, runs: 0 };

const listeners = new Set<(bench: Workbench) => void>();
let bench = stored();

// Statements can contain passwords and personal data, which the next visitor must not find.
onCredential(() => {
  const now = credential();
  if (now === null || now.user !== bench.owner) update({ ...EMPTY, owner: now?.user ?? null });
});

function stored(): Workbench {
  const kept: Workbench = { ...EMPTY, ...JSON.parse(sessionStorage.getItem(PLACE) ?? "{}") };
  const outcome = new Problem("unanswered", 0, "The page was reloaded during this run.");
  return { ...kept, run: kept.run && { ...kept.run, outcome } };
}

function update(change: Partial<Workbench>): void {
  bench = { ...bench, ...change };
  for (const listener of listeners) listener(bench);
  try {
    sessionStorage.setItem(PLACE, JSON.stringify({ ...bench, run: bench.run?.outcome === null ? bench.run : null }));
  } catch {
    // Beyond the browser's limit of a few megabytes, the text lasts until the next reload.
    sessionStorage.removeItem(PLACE);
  }
}

export function useWorkbench(): Workbench {
  const [, setShown] = useState(bench);
  useEffect(() => {
    listeners.add(setShown);
    setShown(bench);
    return () => void listeners.delete(setShown);
  }, []);
  return bench;
}

export function edit(text: string): void {
  update({ text });
}

/** Puts an earlier text into the editor, and the present one into the history. */
export function recall(text: string): void {
  update({ text, history: historyWith(bench.text) });
}

function historyWith(text: string): string[] {
  return [...new Set([text, ...bench.history])].filter((entry) => entry.trim() !== "").slice(0, HISTORY_MAX);
}

/** Does nothing during another run. */
export async function start(database: string, sql: string): Promise<void> {
  if (bench.run?.outcome === null || sql.trim() === "") return;
  const run: Run = { database, sql, id: newId(), began_ms: Date.now(), outcome: null };
  update({ run, history: historyWith(sql) });
  const outcome = await query(database, sql, run.id).catch(Problem.from);
  if (bench.run === run) update({ run: { ...run, outcome }, runs: bench.runs + 1 });
}
