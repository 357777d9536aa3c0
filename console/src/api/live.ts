// The state of the cluster, asked for again and again while the page is visible.
import { createContext } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import { ask } from "./ask.ts";
import type { Overview } from "./bodies.ts";
import { onCredential } from "./credential.ts";
import { Problem } from "./problem.ts";

export interface Live {
  /** The last answer, however old it is. */
  overview: Overview | null;
  /** The reason why no newer answer came. */
  problem: Problem | null;
  /** When the last answer came, by this browser's clock. */
  answered_ms: number | null;
  /** Whether the credential has changed, and the node has not answered since. */
  signingIn: boolean;
}

const NOTHING: Live = { overview: null, problem: null, answered_ms: null, signingIn: false };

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
    let stop = follow(setLive);
    const forget = onCredential(() => {
      stop();
      // Nothing of the previous visitor stays on the screen.
      setLive({ ...NOTHING, signingIn: true });
      stop = follow(setLive);
    });
    return () => {
      forget();
      stop();
    };
  }, []);
  return live;
}

/** Asks for the overview until the node refuses the credential, or the returned function is called. */
function follow(setLive: (change: (before: Live) => Live) => void): () => void {
  let wanted = true;
  const asked = repeatedly(ASK_EVERY_MS, async () => {
    try {
      const overview = await ask<Overview>("GET", "/v1/overview", undefined, { within_ms: TIMEOUT_MS });
      if (wanted) setLive(() => ({ overview, problem: null, answered_ms: Date.now(), signingIn: false }));
    } catch (error) {
      const problem = Problem.from(error);
      // Only the visitor repeats a refused sign-in: the node counts and logs each one.
      if (problem.status === 401 || problem.status === 403) asked.stop();
      if (wanted) setLive((before) => ({ ...before, problem, signingIn: false }));
    }
  });
  return () => {
    wanted = false;
    asked.stop();
  };
}

/** Does something, waits, and does it again, but not while nobody sees the page. */
export function repeatedly(every_ms: number, act: () => Promise<void>): { now: () => void; stop: () => void } {
  let timer: number | undefined;
  let running = false;
  let stopped = false;
  // A turn that began before a change may not show it.
  let isOutdated = false;
  const turn = async () => {
    clearTimeout(timer);
    isOutdated = running;
    if (running || stopped || document.hidden) return;
    running = true;
    await act();
    running = false;
    if (!stopped) timer = setTimeout(turn, isOutdated ? 0 : every_ms);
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
