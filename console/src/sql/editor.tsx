import { useEffect, useRef } from "preact/hooks";
import type { Doing } from "../api/asked.ts";
import type { SqlResults } from "../api/bodies.ts";

interface Properties {
  text: string;
  edit: (text: string) => void;
  run: Doing<SqlResults, []>;
}

/** The statements. After an error, the word at its position is selected. */
export function Editor({ text, edit, run }: Properties) {
  const area = useRef<HTMLTextAreaElement>(null);
  const position = run.result?.error?.position ?? null;
  useEffect(() => {
    if (position === null || area.current === null) return;
    const { value } = area.current;
    const start = [...value].slice(0, position - 1).join("").length;
    area.current.focus();
    area.current.setSelectionRange(start, start + (value.slice(start).match(/^\w+/)?.[0].length ?? 1));
  }, [position]);
  const submit = (event: Event) => {
    event.preventDefault();
    run.start();
  };
  return (
    <form onSubmit={submit}>
      <textarea
        ref={area}
        aria-label="Statements"
        rows={6}
        spellcheck={false}
        placeholder="SELECT gateway_region();"
        value={text}
        onInput={(event) => edit(event.currentTarget.value)}
        onKeyDown={(event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && submit(event)}
      />
      <div class="actions">
        <button type="submit" class="main" disabled={run.running || text.trim() === ""}>
          Run
        </button>
        <span class="quiet">Ctrl+Enter. Each run is a new session.</span>
      </div>
    </form>
  );
}
