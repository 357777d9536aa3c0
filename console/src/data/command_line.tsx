import { useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useDoing } from "../api/asked.ts";
import type { CommandDone } from "../api/bodies.ts";
import { useMayChange, useOverview } from "../api/live.ts";
import { Refusal } from "../parts/notices.tsx";
import { spoken } from "./receipt.ts";
import { words } from "./words.ts";

/** Runs a command in a region of choice, and shows what its answer had to wait for. */
export function CommandLine({ changed }: { changed: () => void }) {
  const overview = useOverview();
  const [line, setLine] = useState("");
  const [region, setRegion] = useState(overview.region);
  const run = useDoing(async () => {
    const elsewhere = region === overview.region ? {} : { region };
    const answered = await ask<CommandDone>("POST", "/v1/commands", { words: words(line), ...elsewhere });
    changed();
    return answered;
  });
  // The HTTP API cannot tell whether a command only reads, so it rejects all commands from read-only users.
  if (!useMayChange()) return null;
  const submit = (event: Event) => {
    event.preventDefault();
    if (line.trim() !== "") void run.start();
  };
  return (
    <form class="card command" onSubmit={submit}>
      <h2>Run a command</h2>
      <div class="line">
        <input
          aria-label="Command"
          placeholder="SET greeting hello"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          value={line}
          onInput={(event) => setLine(event.currentTarget.value)}
        />
        <label>
          in{" "}
          <select aria-label="Region" value={region} onChange={(event) => setRegion(event.currentTarget.value)}>
            {overview.regions.map(({ name }) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
        <button type="submit" class="main" disabled={run.running}>
          Run
        </button>
      </div>
      <Refusal problem={run.problem} />
      {run.result !== null && (
        <div role="status">
          <pre class={refusal(run.result.reply) === null ? undefined : "bad"}>{reply(run.result.reply)}</pre>
          <p class="receipt">{spoken(run.result)}</p>
        </div>
      )}
    </form>
  );
}

/** The text of an error reply. */
function refusal(reply: unknown): string | null {
  const error = typeof reply === "object" && reply !== null && (reply as { error?: unknown }).error;
  return typeof error === "string" ? error : null;
}

/** As `redis-cli` shows it where that is shorter than JSON. */
function reply(value: unknown): string {
  if (value === null) return "(nothing)";
  return refusal(value) ?? (typeof value === "string" ? value : JSON.stringify(value, null, 2));
}
