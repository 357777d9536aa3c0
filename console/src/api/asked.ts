import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { ask } from "./ask.ts";
import { repeatedly } from "./live.ts";
import { Problem } from "./problem.ts";

export interface Asked<Answer> {
  answer: Answer | null;
  problem: Problem | null;
  /** Asks at once, such as after a change. */
  again: () => void;
}

/** The answer to `GET path`, asked for again every `every_ms`; without a path nothing is asked. An answer to an earlier path is never shown. */
export function useAsked<Answer>(path: string | null, every_ms = 2000, shard?: number): Asked<Answer> {
  const [state, setState] = useState<{ path: string | null; answer: Answer | null; problem: Problem | null }>({
    path: null,
    answer: null,
    problem: null,
  });
  const now = useRef<() => void>(() => {});
  useEffect(() => {
    if (path === null) return;
    let wanted = true;
    const asked = repeatedly(every_ms, async () => {
      try {
        const answer = await ask<Answer>("GET", path, undefined, { shard });
        if (wanted) setState({ path, answer, problem: null });
      } catch (error) {
        const keep = (before: typeof state) => (before.path === path ? before.answer : null);
        if (wanted) setState((before) => ({ path, answer: keep(before), problem: Problem.from(error) }));
      }
    });
    now.current = asked.now;
    return () => {
      wanted = false;
      asked.stop();
    };
  }, [path, every_ms, shard]);
  const again = useCallback(() => now.current(), []);
  return state.path === path ? { ...state, again } : { answer: null, problem: null, again };
}

export interface Doing<Result, Given extends unknown[]> {
  /** Does it once; while it runs, further calls do nothing. */
  start: (...given: Given) => Promise<void>;
  running: boolean;
  result: Result | null;
  problem: Problem | null;
  clear: () => void;
}

/** Something that a button does, with its result or the reason why there is none. */
export function useDoing<Result, Given extends unknown[] = []>(
  act: (...given: Given) => Promise<Result>,
): Doing<Result, Given> {
  const [running, setRunning] = useState(false);
  // A second click can come before the page has been drawn again.
  const isBusy = useRef(false);
  const [result, setResult] = useState<Result | null>(null);
  const [problem, setProblem] = useState<Problem | null>(null);
  const clear = () => {
    setResult(null);
    setProblem(null);
  };
  const start = async (...given: Given) => {
    if (isBusy.current) return;
    isBusy.current = true;
    clear();
    setRunning(true);
    try {
      setResult(await act(...given));
    } catch (error) {
      setProblem(Problem.from(error));
    }
    isBusy.current = false;
    setRunning(false);
  };
  return { start, running, result, problem, clear };
}
