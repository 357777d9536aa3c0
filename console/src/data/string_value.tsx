import { useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useDoing } from "../api/asked.ts";
import type { StoredRecord } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { Refusal } from "../parts/notices.tsx";
import { isBytes, text } from "../value.ts";

interface Properties {
  place: string;
  record: StoredRecord;
  written: () => void;
}

/** A text that can be written over, but only over the value that was read. */
export function StringValue({ place, record, written }: Properties) {
  const mayChange = useMayChange();
  const [draft, setDraft] = useState<{ text: string; context: string | undefined } | null>(null);
  const save = useDoing(async () => {
    if (draft === null) return;
    const terms = draft.context === undefined ? {} : { ifMatch: draft.context };
    const lasting = record.ttl_ms === null ? {} : { ttl_ms: record.ttl_ms };
    await ask("PUT", place, { value: draft.text, ...lasting }, terms);
    setDraft(null);
    written();
  });
  const drop = () => {
    setDraft(null);
    save.clear();
  };
  const shown = draft?.text ?? text(record.value);
  return (
    <div class="value">
      <textarea
        aria-label="Value"
        rows={Math.min(16, Math.max(2, shown.split("\n").length, Math.ceil(shown.length / 60)))}
        readOnly={!mayChange || isBytes(record.value)}
        value={shown}
        onInput={(event) => setDraft({ context: draft?.context ?? record.context, text: event.currentTarget.value })}
      />
      <Refusal problem={save.problem} />
      {draft !== null && (
        <div class="actions">
          <button type="button" class="main" onClick={save.start} disabled={save.running}>
            Save
          </button>
          <button type="button" onClick={drop}>
            {save.problem?.code === "changed" ? "Load the current value" : "Cancel"}
          </button>
        </div>
      )}
    </div>
  );
}
