import { useMemo, useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useDoing } from "../api/asked.ts";
import type { StoredRecord, Value } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { Problem } from "../api/problem.ts";
import { Refusal } from "../parts/notices.tsx";
import { text } from "../value.ts";
import { ESCAPES, escaped, needsEscapes, unescaped } from "./escapes.ts";
import { formattedJson } from "./json.ts";
import { ShownValue } from "./shown_value.tsx";

interface Properties {
  place: string;
  record: StoredRecord;
  written: () => void;
}

interface Draft {
  text: string;
  hasEscapes: boolean;
  /** The version that the visitor began to edit. */
  context: string | undefined;
}

/** A string. Saving fails if another client has changed it meanwhile. JSON and long values open in a read-only view. */
export function StringValue({ place, record, written }: Properties) {
  const mayChange = useMayChange();
  const value = record.value as Value;
  const [draft, setDraft] = useState<Draft | null>(null);
  const [raw, setRaw] = useState(false);
  const stored = useMemo(() => editable(value), [text(value)]);
  const save = useDoing(async () => {
    if (draft === null) return;
    const value = draft.hasEscapes ? unescaped(draft.text) : draft.text;
    if (value === null) throw new Problem("invalid_request", 0, `Nothing was saved: an escape is invalid. ${ESCAPES}`);
    const terms = draft.context === undefined ? {} : { ifMatch: draft.context };
    const lasting = record.ttl_ms === null ? {} : { ttl_ms: record.ttl_ms };
    await ask("PUT", place, { value, ...lasting }, terms);
    setDraft(null);
    written();
  });
  const drop = () => {
    setDraft(null);
    save.clear();
  };
  const current = draft ?? { ...stored, context: record.context };
  const toggle = stored.hasView && draft === null && (
    <button type="button" onClick={() => setRaw(!raw)}>
      {raw ? "Formatted" : mayChange ? "Edit the stored text" : "Stored text"}
    </button>
  );
  if (stored.hasView && !raw && draft === null)
    return (
      <div class="value">
        <div class="view">
          <ShownValue value={value} limit={LONG} />
        </div>
        <div class="actions">{toggle}</div>
      </div>
    );
  return (
    <div class="value">
      <textarea
        aria-label="Value"
        spellcheck={false}
        rows={Math.min(16, Math.max(2, current.text.split("\n", 16).length, Math.ceil(current.text.length / 60)))}
        readOnly={!mayChange}
        value={current.text}
        onInput={(event) => setDraft({ ...current, text: event.currentTarget.value })}
      />
      {current.hasEscapes && <p class="quiet">This value has bytes that need escapes. {ESCAPES}</p>}
      <Refusal problem={save.problem} />
      <div class="actions">
        {toggle}
        {draft !== null && (
          <>
            <button type="button" class="main" onClick={save.start} disabled={save.running}>
              Save
            </button>
            <button type="button" onClick={drop}>
              {save.problem?.code === "changed" ? "Load the current value" : "Cancel"}
            </button>
          </>
        )}
      </div>
    </div>
  );
}

function editable(value: Value): { text: string; hasEscapes: boolean; hasView: boolean } {
  const hasEscapes = needsEscapes(value);
  const shown = hasEscapes ? escaped(value) : text(value);
  return { text: shown, hasEscapes, hasView: shown.length > LONG || formattedJson(text(value)) !== null };
}

/** A text area with more characters makes the page slow. */
const LONG = 20_000;
