import { useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Erasure } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { count, counted, moment } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Done, Empty, Refusal } from "../parts/notices.tsx";
import { Sure } from "../parts/sure.tsx";

/** The erasures, pending ones first, with what each waits for. */
export function ErasuresPage() {
  const { answer, problem, again } = useAsked<{ erasures: Erasure[] }>("/v1/erasures");
  const mayChange = useMayChange();
  const purge = useDoing(() => ask("POST", "/v1/erasures/purge").then(again));
  const rows = [...(answer?.erasures ?? [])].sort(
    (one, other) => Number(isPending(other)) - Number(isPending(one)) || other.requested_ms - one.requested_ms,
  );
  return (
    <>
      <div class="headline">
        <div>
          <h1>Erasures</h1>
          <p>
            {answer !== null && `${counted(rows.filter(isPending).length, "erasure")} pending. `}
            To check backups too, use <code>lightcone erase status ID --backups DIR</code>.
          </p>
        </div>
        {mayChange && rows.some(({ state }) => state === "deleted") && (
          <button type="button" onClick={() => purge.start()} disabled={purge.running}>
            Purge now
          </button>
        )}
      </div>
      <Refusal problem={purge.problem ?? problem} />
      {answer !== null && (
        <section class="card">
          {rows.length === 0 ? (
            <Empty title="No erasures">An erasure removes keys from the records and files of every node.</Empty>
          ) : (
            <Grid label="Erasures" columns={COLUMNS} rows={rows} id={({ id }) => id} marked={isPending} />
          )}
        </section>
      )}
      {mayChange && <NewErasure started={again} />}
    </>
  );
}

function NewErasure({ started }: { started: () => void }) {
  const [text, setText] = useState("");
  const keys = text.split("\n").filter((key) => key !== "");
  const erase = useDoing(async () => {
    const erasure = await ask<Erasure>("POST", "/v1/erasures", { keys });
    setText("");
    started();
    return erasure;
  });
  return (
    <section class="card command">
      <h2>Erase keys</h2>
      <textarea
        aria-label="Keys to erase"
        placeholder="One whole key on each line, such as users:eu:42"
        rows={3}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <span class="actions">
        <Sure
          title="Erase"
          question={`Yes, erase ${counted(keys.length, "key")} permanently`}
          act={() => erase.start()}
          disabled={erase.running || keys.length === 0}
        />
      </span>
      <Refusal problem={erase.problem} />
      {erase.result !== null && <Done>Erasure {erase.result.id} has started.</Done>}
    </section>
  );
}

function isPending({ state }: Erasure): boolean {
  return state !== "purged";
}

function awaited({ state, nodes, purge_due_ms }: Erasure): string {
  if (state === "deleted") return `the purge at ${moment(purge_due_ms)}`;
  const behind = nodes.filter((node) => node.state !== "purged" && node.state !== "waiting");
  return behind.map(({ region, state, why }) => `${region} ${state}${why && ` (${why})`}`).join("; ") || "–";
}

const COLUMNS: Column<Erasure>[] = [
  { title: "Erasure", show: ({ id }) => <code>{id}</code> },
  { title: "Requested", show: ({ requested_ms }) => moment(requested_ms) },
  { title: "Tables", show: ({ tables }) => tables.join(", ") },
  { title: "Keys", number: true, show: ({ keys }) => count(keys) },
  { title: "State", show: ({ state }) => state },
  { title: "Waits for", show: awaited },
];
