import { useEffect, useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import type { Conflict } from "../api/bodies.ts";
import { repeatedly } from "../api/live.ts";
import { Problem } from "../api/problem.ts";

export interface Ledger {
  /** The last conflicts, the newest first; null until the end of the ledger was read once. */
  conflicts: Conflict[] | null;
  /** How many there are, those that are not kept here among them. */
  seen: number;
  problem: Problem | null;
}

const NOTHING: Ledger = { conflicts: null, seen: 0, problem: null };

/** Follows the conflict ledger. The HTTP API lists it from its oldest conflict on, so each poll continues after the last one received. */
export function useLedger(table: string | null): Ledger {
  const [ledger, setLedger] = useState(NOTHING);
  useEffect(() => {
    let [after, kept, seen] = ["", [] as Conflict[], 0];
    let wanted = true;
    setLedger(NOTHING);
    const reading = repeatedly(EVERY_MS, async () => {
      try {
        let more = true;
        while (more && wanted) {
          const { conflicts, next } = await ask<Page>("GET", page(table, after));
          after = next ?? conflicts.at(-1)?.cursor ?? after;
          kept = [...[...conflicts].reverse(), ...kept].slice(0, KEPT);
          seen += conflicts.length;
          more = next !== null && conflicts.length > 0;
        }
        if (wanted) setLedger({ conflicts: kept, seen, problem: null });
      } catch (error) {
        if (wanted) setLedger((before) => ({ ...before, problem: Problem.from(error) }));
      }
    });
    return () => {
      wanted = false;
      reading.stop();
    };
  }, [table]);
  return ledger;
}

interface Page {
  conflicts: Conflict[];
  next: string | null;
}

function page(table: string | null, after: string): string {
  const query = new URLSearchParams({ limit: "1000" });
  if (table !== null) query.set("table", table);
  if (after !== "") query.set("after", after);
  return `/v1/conflicts?${query}`;
}

const EVERY_MS = 1000;
/** As many as a person looks through. */
const KEPT = 200;
