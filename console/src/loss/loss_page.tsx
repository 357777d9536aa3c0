import { path } from "../api/ask.ts";
import { useAsked } from "../api/asked.ts";
import type { RegionRpo, TableRpo, Value } from "../api/bodies.ts";
import { useOverview } from "../api/live.ts";
import { count, counted, duration } from "../format.ts";
import { link } from "../page.ts";
import { Refusal } from "../parts/notices.tsx";
import { text, withinTable } from "../value.ts";

/** The writes that only one region holds: they would be lost with it. */
export function LossPage({ rest: [chosen] }: { rest: string[] }) {
  const overview = useOverview();
  const region = chosen ?? overview.region;
  const { answer, problem } = useAsked<{ regions: RegionRpo[] }>(path`/v1/rpo?region=${region}&keys=true`, 1000);
  const loss = answer?.regions[0];
  return (
    <>
      <div class="headline">
        <div>
          <h1>If {region} failed now</h1>
          <p>Writes executed in this region that no other region is known to have.</p>
        </div>
      </div>
      <nav class="tabs" aria-label="Regions">
        {overview.regions.map(({ name }) => (
          <a key={name} href={link("loss", name)} aria-current={name === region ? "page" : undefined}>
            {name}
          </a>
        ))}
      </nav>
      <Refusal problem={problem} />
      {loss !== undefined && <Lost loss={loss} />}
    </>
  );
}

function Lost({ loss }: { loss: RegionRpo }) {
  const { region, known, said_ms, now_ms, writes, tables } = loss;
  const lost = tables.filter((table) => table.whole_table || table.writes !== 0);
  return (
    <>
      {!known && (
        <p class="notice warn" role="status">
          {region} is unreachable.{" "}
          {said_ms === null
            ? "It has never reported its unreplicated writes."
            : `This is its last report, from ${duration(now_ms - said_ms)} ago.`}
        </p>
      )}
      <section class="card verdict">
        <b role="status" class={writes === 0 && lost.length === 0 ? "good" : "bad"} data-writes={writes ?? "unknown"}>
          {total(loss, lost)}
        </b>
        {lost.length === 0 && writes === 0 && (
          <p>
            Every write is replicated. New writes are listed here until another region has them, so they accumulate
            during a network partition. Tables with <code>ack = regions(2)</code> never have acknowledged writes at
            risk.
          </p>
        )}
        {loss.oldest_ms !== null && writes !== 0 && (
          <span>The oldest is from {duration(now_ms - loss.oldest_ms)} ago.</span>
        )}
      </section>
      {lost.map((table) => (
        <LostOfTable key={table.table} table={table} />
      ))}
    </>
  );
}

function total({ writes }: RegionRpo, lost: TableRpo[]): string {
  const whole = lost.filter((table) => table.whole_table).length;
  if (writes === null) return "The loss is unknown";
  const least = lost.some((table) => table.at_least) ? "At least " : "";
  const some = writes === 0 ? "Nothing" : `${least}${counted(writes, "write")}`;
  if (whole === 0) return `${some} would be lost`;
  return writes === 0
    ? `${counted(whole, "table")} would be lost`
    : `${some} and ${counted(whole, "table")} would be lost`;
}

function LostOfTable({ table }: { table: TableRpo }) {
  const names = table.names ?? [];
  return (
    <section class="card">
      <h2>
        <a href={link("tables", table.table)}>{table.table}</a>
        <small>{table.whole_table ? "the entire table: no other region stores it" : part(table)}</small>
      </h2>
      <ul class="keys">
        {names.map((key) => (
          <li key={text(key)}>
            <KeyName table={table.table} name={key} />
          </li>
        ))}
        {table.keys > names.length && names.length > 0 && <li>and {count(table.keys - names.length)} more</li>}
      </ul>
    </section>
  );
}

function part({ writes, keys }: TableRpo): string {
  return `${writes === null ? "an unknown number of writes" : counted(writes, "write")} of ${counted(keys, "key")}`;
}

function KeyName({ table, name }: { table: string; name: Value }) {
  const within = withinTable(name, table);
  return typeof within === "string" ? <a href={link("data", table, within)}>{text(name)}</a> : text(name);
}
