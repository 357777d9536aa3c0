import { ask, path } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Conflict, CurrentValue, ListedTable, Side } from "../api/bodies.ts";
import { useMayChange, useOverview } from "../api/live.ts";
import { bytes, count, duration, moment } from "../format.ts";
import { link } from "../page.ts";
import { Done, Empty, Refusal } from "../parts/notices.tsx";
import { useSeen } from "../parts/seen.ts";
import { Sure } from "../parts/sure.tsx";
import { ledgerText, text, withinTable } from "../value.ts";
import { useLedger } from "./ledger.ts";

/** Writes that lost to concurrent ones, each with the one that won. */
export function ConflictsPage({ rest: [table] }: { rest: string[] }) {
  const { region } = useOverview();
  const { conflicts, seen, problem } = useLedger(table ?? null);
  const tables = useAsked<{ tables: ListedTable[] }>("/v1/tables", 10_000).answer?.tables ?? [];
  const choose = (name: string) => {
    location.hash = name === "" ? link("conflicts") : link("conflicts", name);
  };
  return (
    <>
      <div class="headline">
        <div>
          <h1>Conflicts</h1>
          <p>Concurrent writes to the same key. One value won in every region, and the losing value is kept here.</p>
        </div>
        <label>
          Table{" "}
          <select value={table ?? ""} onChange={(event) => choose(event.currentTarget.value)}>
            <option value="">all</option>
            {tables.map(({ name }) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      </div>
      <Refusal problem={problem} />
      {conflicts?.length === 0 && (
        <Empty title="No conflicts">
          When a write loses a conflict, both values appear here. This is the conflict ledger of {region}. Tables that
          keep siblings show them on the Data page instead.
        </Empty>
      )}
      {conflicts?.map((conflict) => (
        <Pair key={conflict.id} conflict={conflict} />
      ))}
      {conflicts !== null && seen > conflicts.length && (
        <p class="quiet">
          The last {count(conflicts.length)} of {count(seen)}. <code>lightcone conflicts</code> lists all.
        </p>
      )}
    </>
  );
}

function Pair({ conflict }: { conflict: Conflict }) {
  const { id, table, key, field, noted_ms, rule, clock_gap_ms, winner, loser } = conflict;
  const [card, seen] = useSeen<HTMLElement>();
  const {
    answer: current,
    problem,
    again,
  } = useAsked<CurrentValue>(seen ? path`/v1/conflicts/${id}/current` : null, 5000);
  const holds = (side: Side) =>
    current?.kind === conflict.kind &&
    current.whole &&
    side.whole &&
    JSON.stringify(current.value) === JSON.stringify(side.value);
  const restore = useDoing((over: string) =>
    ask("POST", path`/v1/conflicts/${id}/restore?over=${over}`).finally(again),
  );
  const mayRestore = useMayChange() && loser.whole && current !== null && !holds(loser);
  const title = `Restore ${loser.region === null ? "the losing" : `${loser.region}'s`} value`;
  const within = withinTable(key, table);
  return (
    <article ref={card} class="card conflict" data-conflict={id}>
      <header>
        <h2>
          {typeof within === "string" ? <a href={link("data", table, within)}>{text(key)}</a> : text(key)}
          {field !== null && <span> · {text(field)}</span>}
        </h2>
        <span class="quiet">
          {moment(noted_ms)} · rule {rule} · {gap(clock_gap_ms)}
        </span>
      </header>
      <div class="sides">
        <Kept title="Won" side={winner} kind={conflict.kind} isCurrent={holds(winner)} />
        <Kept title="Lost" side={loser} kind={conflict.kind} isCurrent={holds(loser)} />
        {current !== null && !holds(winner) && !holds(loser) && <Now current={current} kind={conflict.kind} />}
      </div>
      <Refusal problem={restore.problem ?? problem} />
      {restore.result !== null && <Done>Restored as a new write, which replicates to all regions.</Done>}
      {mayRestore && holds(winner) && (
        <button type="button" onClick={() => restore.start(current.context)} disabled={restore.running}>
          {title}
        </button>
      )}
      {mayRestore && !holds(winner) && (
        <Sure
          key={current.context}
          title={title}
          question="Replace the current value?"
          act={() => restore.start(current.context)}
          disabled={restore.running}
        />
      )}
    </article>
  );
}

/** A current value that is neither of the two, or cannot be compared with them. */
function Now({ current, kind }: { current: CurrentValue; kind: string }) {
  const isRetyped = current.kind !== null && current.kind !== kind;
  return (
    <section class="now">
      <h3>Now</h3>
      {current.value === null ? (
        <p>{isRetyped ? `The key has the type ${current.kind}.` : "Deleted."}</p>
      ) : (
        <pre>{ledgerText(current.value, kind)}</pre>
      )}
      {!current.whole && <small>truncated</small>}
    </section>
  );
}

function Kept({ title, side, kind, isCurrent }: { title: string; side: Side; kind: string; isCurrent: boolean }) {
  return (
    <section class={title === "Won" ? "won" : "lost"}>
      <h3>
        {title} <span>{side.region ?? "a removed region"}</span> <time>{moment(side.at_ms)}</time>
      </h3>
      <pre>{ledgerText(side.value, kind)}</pre>
      {isCurrent && <span class="tag">current value</span>}
      {!side.whole && <small>truncated from {bytes(side.value_bytes)}; too large to keep in full</small>}
    </section>
  );
}

function gap(ms: number): string {
  if (ms === 0) return "same timestamp";
  return ms > 0 ? `the winner is ${duration(ms)} newer` : `the loser is ${duration(-ms)} newer`;
}
