import { useState } from "preact/hooks";
import { ask, LONG } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Preset, Table } from "../api/bodies.ts";
import { link } from "../page.ts";
import { Refusal } from "../parts/notices.tsx";
import { collapse, Preview } from "./preview.tsx";

/** Declares a table with the default dials or by a preset; its dials can be turned afterwards. */
export function NewTable() {
  const { answer, problem } = useAsked<{ presets: Preset[] }>("/v1/presets", 60_000);
  const [name, setName] = useState("");
  const [preset, setPreset] = useState<string | null>(null);
  const wish = { name: name.trim(), ...(preset === null ? {} : { preset }) };
  const dry = useDoing(() => ask<Table>("POST", "/v1/tables?dry_run=true", wish, LONG));
  const create = useDoing(async () => {
    const agreed = dry.result !== null && collapse(dry.result) !== null;
    await ask("POST", "/v1/tables", { ...wish, collapse: agreed }, LONG);
    location.hash = link("tables", wish.name);
  });
  const choose = (preset: string | null) => {
    setPreset(preset);
    dry.clear();
  };
  const submit = (event: Event) => {
    event.preventDefault();
    void (dry.result === null ? dry.start() : create.start());
  };
  return (
    <>
      <div class="headline">
        <div>
          <p class="path">
            <a href={link("tables")}>Tables</a>
          </p>
          <h1>New table</h1>
          <p>Keep the default dials, or choose a preset. You can change every dial later.</p>
        </div>
      </div>
      <Refusal problem={problem} />
      <form class="card" onSubmit={submit}>
        <label class="field">
          Name
          <input
            name="name"
            required
            autocomplete="off"
            placeholder="orders"
            value={name}
            onInput={(event) => {
              setName(event.currentTarget.value);
              dry.clear();
            }}
          />
          <small>
            Keys that begin with <code>{wish.name || "orders"}:</code> belong to it.
          </small>
        </label>
        <fieldset class="presets">
          <legend>Preset</legend>
          <label>
            <input type="radio" name="preset" value="" checked={preset === null} onChange={() => choose(null)} />
            <span>
              <b>none</b> The default dials: keys behave as in one Redis, unless the cluster was created as
              active-active.
            </span>
          </label>
          {answer?.presets.map((offer) => (
            <label key={offer.name} title={offer.refusal ?? undefined}>
              <input
                type="radio"
                name="preset"
                value={offer.name}
                checked={offer.name === preset}
                disabled={!offer.available}
                onChange={() => choose(offer.name)}
              />
              <span>
                <b>{offer.name}</b> {offer.about}. <small>Known from: {offer.known_for}.</small>
              </span>
            </label>
          ))}
        </fieldset>
        {dry.result !== null && (
          <div class="preview" role="status">
            <h3>Guarantees</h3>
            <Preview table={dry.result} />
          </div>
        )}
        <Refusal problem={dry.problem ?? create.problem} />
        <div class="actions">
          <button type="submit" class="main" disabled={dry.running || create.running}>
            {dry.result === null ? "Preview guarantees" : `Create ${wish.name}`}
          </button>
        </div>
      </form>
    </>
  );
}
