import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useDoing } from "../api/asked.ts";
import type { StoredRecord, StreamEntry, Value } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { Problem } from "../api/problem.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { segment, text } from "../value.ts";
import { ESCAPES, needsEscapes, unescaped } from "./escapes.ts";
import { ShownValue } from "./shown_value.tsx";

interface Element {
  name: Value;
  /** A field's value, a member's score or a stream entry's fields. */
  value?: ComponentChildren;
  /** A field's value. */
  stored?: Value;
}

/** The HTTP API's name for the elements of each editable type, and the body that sets an element. */
const KINDS = {
  hash: { part: "fields", name: "Field", value: "Value", body: (value: Value) => ({ value }) },
  set: { part: "members", name: "Member", value: null, body: () => undefined },
  zset: { part: "scores", name: "Member", value: "Score", body: (value: Value) => ({ score: value }) },
};

interface Properties {
  place: string;
  record: StoredRecord;
  written: () => void;
  /** Shown below the elements. */
  children: ComponentChildren;
}

/** One page of a hash, set, sorted set, list or stream. Lists and streams are changed by commands. */
export function Collection({ place, record, written, children }: Properties) {
  const mayChange = useMayChange();
  const kind = KINDS[record.type as keyof typeof KINDS] as (typeof KINDS)[keyof typeof KINDS] | undefined;
  const remove = useDoing(async (name: Value) => {
    await ask("DELETE", `${place}/${kind?.part}/${segment(name)}`);
    written();
  });
  const isStream = record.type === "stream";
  const valueTitle = isStream ? "Fields" : kind?.value;
  const columns: Column<Element>[] = [
    { title: kind?.name ?? (isStream ? "Id" : "Element"), show: ({ name }) => <ShownValue value={name} /> },
    ...(valueTitle ? [{ title: valueTitle, show: ({ value }: Element) => value }] : []),
    ...(kind !== undefined && mayChange
      ? [
          {
            title: "",
            number: true,
            show: ({ name }: Element) => (
              <button
                type="button"
                class="plain"
                aria-label={`Remove ${text(name)}`}
                onClick={() => remove.start(name)}
              >
                Remove
              </button>
            ),
          },
        ]
      : []),
  ];
  // A list can have the same element several times.
  const rows = elements(record).map((element, index) => ({ ...element, index }));
  const hasEscapes = rows.some(({ name, stored }) => needsEscapes(name) || needsEscapes(stored ?? ""));
  return (
    <>
      <div class="elements">
        <Grid label="Elements" columns={columns} rows={rows} id={({ index }) => String(index)} />
      </div>
      {children}
      <Refusal problem={remove.problem} />
      {kind !== undefined && mayChange && (
        <Add place={`${place}/${kind.part}`} kind={kind} hasEscapes={hasEscapes} written={written} />
      )}
    </>
  );
}

/** Adds an element, or gives one that is there another value. */
function Add({
  place,
  kind,
  hasEscapes,
  written,
}: {
  place: string;
  kind: (typeof KINDS)[keyof typeof KINDS];
  /** Whether the page shows elements with escapes, so that the visitor types them too. */
  hasEscapes: boolean;
  written: () => void;
}) {
  const [name, setName] = useState("");
  const [value, setValue] = useState("");
  const add = useDoing(async () => {
    const newName = hasEscapes ? unescaped(name) : name;
    const newValue = hasEscapes && kind.part === "fields" ? unescaped(value) : value;
    if (newName === null || newValue === null)
      throw new Problem("invalid_request", 0, `Nothing was saved: an escape is invalid. ${ESCAPES}`);
    await ask("PUT", `${place}/${segment(newName)}`, kind.body(newValue));
    setName("");
    setValue("");
    written();
  });
  const submit = (event: Event) => {
    event.preventDefault();
    void add.start();
  };
  return (
    <form class="add" onSubmit={submit}>
      <input
        required
        aria-label={kind.name}
        placeholder={kind.name}
        value={name}
        onInput={(event) => setName(event.currentTarget.value)}
      />
      {kind.value !== null && (
        <input
          required
          aria-label={kind.value}
          placeholder={kind.value}
          value={value}
          onInput={(event) => setValue(event.currentTarget.value)}
        />
      )}
      <button type="submit" disabled={add.running}>
        {kind.value === null ? "Add" : "Set"}
      </button>
      {hasEscapes && <p class="quiet">These elements have bytes that need escapes. {ESCAPES}</p>}
      <Refusal problem={add.problem} />
    </form>
  );
}

function elements({ type, value }: StoredRecord): Element[] {
  if (type === "zset") {
    const members = value as { member: Value; score: unknown }[];
    return members.map(({ member, score }) => ({ name: member, value: <code>{text(score)}</code> }));
  }
  if (type === "hash") {
    // The node sends pairs if a name is not UTF-8.
    const pairs = Array.isArray(value) ? (value as [Value, Value][]) : Object.entries(value as Record<string, Value>);
    return pairs.map(([name, value]) => ({ name, stored: value, value: <ShownValue value={value} /> }));
  }
  if (type === "stream") {
    const field = ([name, value]: [Value, Value], at: number) => (
      <div key={at}>
        <span class="quiet">{text(name)}</span> <ShownValue value={value} />
      </div>
    );
    return (value as StreamEntry[]).map(({ id, fields }) => ({ name: id, value: fields.map(field) }));
  }
  return (value as Value[]).map((name) => ({ name }));
}
