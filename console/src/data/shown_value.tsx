import { useMemo, useState } from "preact/hooks";
import type { Value } from "../api/bodies.ts";
import { count } from "../format.ts";
import { escaped, needsEscapes } from "./escapes.ts";
import { formattedJson } from "./json.ts";

/** A value for reading: JSON is indented, and a long value is cut until the visitor asks for all of it. */
export function ShownValue({ value, limit = 300 }: { value: Value; limit?: number }) {
  const [whole, setWhole] = useState(false);
  const shown = useMemo(() => readable(value), [typeof value === "string" ? value : value.base64]);
  const isCut = !whole && shown.length > limit;
  return (
    <>
      <code class="stored">{isCut ? `${shown.slice(0, limit)}…` : shown}</code>
      {isCut && (
        <button type="button" class="plain" onClick={() => setWhole(true)}>
          Show all {count(shown.length)} characters
        </button>
      )}
    </>
  );
}

function readable(value: Value): string {
  if (typeof value !== "string") return escaped(value);
  return formattedJson(value) ?? (needsEscapes(value) ? escaped(value) : value);
}
