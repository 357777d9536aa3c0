// The state of the cluster, asked for again and again while the page is visible.
import { createContext } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import { ask } from "./ask.ts";
import type { Overview } from "./bodies.ts";
import { Problem } from "./problem.ts";
import { onToken, token } from "./token.ts";

export interface Live {
  /** The last answer, however old it is. */
  overview: Overview | null;
  /** The reason why no newer answer came. */
  problem: Problem | null;
  /** When the last answer came, by this browser's clock. */
  answered_ms: number | null;
}

const NOTHING: Live = { overview: null, problem: null, answered_ms: null };

export const LiveContext = createContext<Live>(NOTHING);

/** The state of the cluster, with a promise that it was answered once. */
export function useOverview(): Overview {
  const { overview } = useContext(LiveContext);
  if (overview === null) throw new Error("pages are shown after the first answer");
  return overview;
}

/** Whether this visitor may change anything. */
export function useMayChange(): boolean {
  return useOverview().access === "full";
}

export function useLive(): Live {
  const [live, setLive] = useState(NOTHING);
  useEffect(() => {
    let refused: string | null | undefined;
    const asked = repeatedly(ASK_EVERY_MS, async () => {
      // A token that was refused once is not shown again and again: the node counts and logs that.
      if (refused !== undefined && refused === token()) return;
      try {
        const overview = await ask<Overview>("GET", "/v1/overview", undefined, { within_ms: TIMEOUT_MS });
        setLive({ overview, problem: null, answered_ms: Date.now() });
      } catch (error) {
        const problem = Problem.from(error);
        refused = problem.status === 401 || problem.status === 403 ? token() : undefined;
        setLive((before) => ({ ...before, problem }));
      }
    });
    const forget = onToken(asked.now);
    return () => {
      forget();
      asked.stop();
    };
  }, []);
  return live;
}

/** Does something, waits, and does it again, but not while nobody sees the page. */
export function repeatedly(every_ms: number, act: () => Promise<void>): { now: () => void; stop: () => void } {
  let timer: number | undefined;
  let running = false;
  let stopped = false;
  const turn = async () => {
    clearTimeout(timer);
    if (running || stopped || document.hidden) return;
    running = true;
    await act();
    running = false;
    if (!stopped) timer = setTimeout(turn, every_ms);
  };
  const now = () => void turn();
  document.addEventListener("visibilitychange", now);
  now();
  const stop = () => {
    stopped = true;
    clearTimeout(timer);
    document.removeEventListener("visibilitychange", now);
  };
  return { now, stop };
}

const ASK_EVERY_MS = 500;
const TIMEOUT_MS = 3000;
