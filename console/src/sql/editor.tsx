import { useEffect, useRef, useState } from "preact/hooks";
import { useDoing } from "../api/asked.ts";
import { Problem } from "../api/problem.ts";
import { link } from "../page.ts";
import { Refusal } from "../parts/notices.tsx";
import { signal } from "./query.ts";
import { Outcome } from "./results.tsx";
import { edit, type Run, recall, start, useWorkbench } from "./workbench.ts";

/** The statements, their history, and the last run. After an error, the word at its position is selected. */
export function Editor({ database }: { database: string }) {
  const { text, history, run } = useWorkbench();
  const area = useRef<HTMLTextAreaElement>(null);
  useEffect(() => {
    const position = run?.outcome instanceof Problem ? null : run?.outcome?.error?.position;
    if (!position || area.current === null || area.current.value !== run?.sql) return;
    const { value } = area.current;
    const first = [...value].slice(0, position - 1).join("").length;
    area.current.focus();
    area.current.setSelectionRange(first, first + (value.slice(first).match(/^\w+/)?.[0].length ?? 1));
  }, [run]);
  // A new database must not replace the one that is in use.
  const keepDatabase = () => location.replace(link("sql", database));
  const submit = (event: Event) => {
    event.preventDefault();
    keepDatabase();
    void start(database, text);
  };
  return (
    <section class="card sql">
      <form onSubmit={submit}>
        <textarea
          ref={area}
          aria-label="Statements"
          rows={6}
          spellcheck={false}
          placeholder="SELECT gateway_region();"
          value={text}
          onFocus={keepDatabase}
          onInput={(event) => edit(event.currentTarget.value)}
          onKeyDown={(event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && submit(event)}
        />
        <div class="actions">
          <button type="submit" class="main" disabled={run?.outcome === null || text.trim() === ""}>
            Run
          </button>
          <History entries={history} />
          <span class="quiet">Ctrl+Enter. Each run is a new session.</span>
        </div>
      </form>
      {run !== null && (run.sql !== text || run.database !== database) && (
        <p class="quiet">
          In {run.database}: <code title={run.sql}>{run.sql}</code>
        </p>
      )}
      {run !== null && (run.outcome === null ? <Running key={run.id} run={run} /> : <Outcome outcome={run.outcome} />)}
    </section>
  );
}

function History({ entries }: { entries: string[] }) {
  const choose = (menu: HTMLSelectElement) => {
    const entry = entries[menu.selectedIndex - 1];
    menu.selectedIndex = 0;
    if (entry !== undefined) recall(entry);
  };
  return (
    <select aria-label="History" disabled={entries.length === 0} onChange={(event) => choose(event.currentTarget)}>
      <option>History</option>
      {entries.map((entry, at) => (
        <option key={at}>{entry.slice(0, 80)}</option>
      ))}
    </select>
  );
}

function Running({ run: { database, id, began_ms } }: { run: Run }) {
  const [now_ms, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 250);
    return () => clearInterval(timer);
  }, []);
  const cancel = useDoing(() =>
    signal(database, `SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE application_name = '${id}'`),
  );
  return (
    <>
      <p class="actions">
        <span role="timer">Running for {Math.floor((now_ms - began_ms) / 1000)} s</span>
        <button type="button" onClick={cancel.start} disabled={cancel.running}>
          Cancel the run
        </button>
      </p>
      <Refusal problem={cancel.problem} />
    </>
  );
}
