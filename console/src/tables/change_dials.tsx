import { useState } from "preact/hooks";
import { ask, LONG, path } from "../api/ask.ts";
import { useDoing } from "../api/asked.ts";
import type { Table } from "../api/bodies.ts";
import { Refusal } from "../parts/notices.tsx";
import { databaseOf } from "../sql/names.ts";
import { DialChoices, type Wish } from "./dial_choices.tsx";
import { DIALS, type DialName, sent, setting } from "./dials.ts";
import { collapse, Preview } from "./preview.tsx";

interface Properties {
  table: Table;
  /** Called with what was done, or null. */
  finish: (outcome: string | null) => void;
}

/** Turns dials: first a dry run, which changes nothing, then the change as it was shown. */
export function ChangeDials({ table, finish }: Properties) {
  const [wish, setWish] = useState<Wish>({});
  const place = path`/v1/tables/${table.name}`;
  const dry = useDoing(() => ask<Table>("PATCH", `${place}?dry_run=true`, body(wish), LONG));
  const change = useDoing(async () => {
    const agreed = dry.result !== null && collapse(dry.result) !== null;
    // Somebody else may have turned a dial since the dry run.
    await ask("PATCH", place, { ...body(wish), expect_version: table.version, collapse: agreed }, LONG);
    finish(`${table.name} has its new dials in every reachable region.`);
  });
  const turn = (wish: Wish) => {
    setWish(wish);
    dry.clear();
    change.clear();
  };
  const nothing = Object.keys(wish).length === 0;
  return (
    <section class="card">
      <h2>Change dials</h2>
      <DialChoices
        current={settings(table)}
        isDatabase={databaseOf(table.name) !== null}
        wish={wish}
        previewed={dry.result === null ? null : settings(dry.result)}
        change={turn}
      />
      {dry.result !== null && (
        <div class="preview" role="status">
          <h3>Preview</h3>
          <Preview table={dry.result} before={table.explanation} />
        </div>
      )}
      <Refusal problem={dry.problem ?? change.problem} />
      <div class="actions">
        {dry.result === null ? (
          <button type="button" class="main" onClick={dry.start} disabled={nothing || dry.running}>
            Preview changes
          </button>
        ) : (
          <button type="button" class="main" onClick={change.start} disabled={change.running}>
            Apply changes
          </button>
        )}
        <button type="button" onClick={() => finish(null)}>
          Cancel
        </button>
      </div>
    </section>
  );
}

function settings(table: Table): Record<DialName, string> {
  const entries = DIALS.map(({ name }) => [name, setting(table.policy, name)]);
  return Object.fromEntries(entries) as Record<DialName, string>;
}

export function body(wish: Wish): Record<string, unknown> {
  return Object.fromEntries(Object.entries(wish).map(([name, setting]) => [name, sent(name as DialName, setting)]));
}
