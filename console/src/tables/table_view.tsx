import { useState } from "preact/hooks";
import { path } from "../api/ask.ts";
import { useAsked } from "../api/asked.ts";
import type { Table } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { counted, listed } from "../format.ts";
import { link } from "../page.ts";
import { Done, Refusal } from "../parts/notices.tsx";
import { Prose } from "../parts/prose.tsx";
import { databaseOf } from "../sql/names.ts";
import { cacheOf } from "./cache.ts";
import { ChangeDials } from "./change_dials.tsx";
import { DIALS, setting } from "./dials.ts";
import { Measurements } from "./measurements.tsx";
import { Promises } from "./promises.tsx";
import { TemporaryPrimaries } from "./temporary_primaries.tsx";
import { Versions } from "./versions.tsx";

export function TableView({ name }: { name: string }) {
  const { answer: table, problem, again } = useAsked<Table>(path`/v1/tables/${name}`);
  const [changing, setChanging] = useState(false);
  const [changed, setChanged] = useState<string | null>(null);
  const mayChange = useMayChange();
  const database = databaseOf(name);
  const finish = (outcome: string | null) => {
    setChanging(false);
    setChanged(outcome);
    again();
  };
  return (
    <>
      <div class="headline">
        <div>
          <p class="path">
            <a href={link("tables")}>Tables</a>
          </p>
          <h1>{name}</h1>
        </div>
        <div class="actions">
          <a class="button" href={database === null ? link("data", name) : link("sql", database)}>
            {database === null ? "Records" : `Database ${database}`}
          </a>
          {mayChange && !changing && table !== null && (
            <button type="button" class="main" onClick={() => setChanging(true)}>
              Change dials
            </button>
          )}
        </div>
      </div>
      <Refusal problem={problem} />
      {changed !== null && <Done>{changed}</Done>}
      {table !== null && (
        <>
          <TemporaryPrimaries tables={[table]} />
          <Moving table={table} />
          <Eviction table={table} />
          {changing ? <ChangeDials table={table} finish={finish} /> : <Dials table={table} />}
          <div class="beside">
            <section class="card">
              <h2>Guarantees</h2>
              <Promises explanation={table.explanation} />
            </section>
            <section class="card">
              <h2>Measurements</h2>
              <Measurements table={table} />
            </section>
          </div>
          <Versions name={name} version={table.version} />
        </>
      )}
    </>
  );
}

/** A change of placement takes as long as the records need for their way. */
function Moving({ table: { arriving, leaving } }: { table: Table }) {
  if (arriving.length + leaving.length === 0) return null;
  return (
    <p class="notice warn" role="status">
      {arriving.length > 0 && `Records are being copied to ${listed(arriving)}. `}
      {leaving.length > 0 &&
        `Afterwards the copies in ${counted(leaving.length, "region")} will be removed: ${listed(leaving)}.`}
    </p>
  );
}

function Eviction({ table }: { table: Table }) {
  const cache = cacheOf(table.policy);
  if (cache === null) return null;
  return (
    <p class="notice warn">
      This table is a cache with a limit of <b>{cache.limit}</b>. Above it, the {cache.victims} keys are evicted in all
      regions.
    </p>
  );
}

function Dials({ table }: { table: Table }) {
  const excluded = (name: string) => table.explanation.excludes.find((line) => line.dial === name)?.excludes;
  // The primary of a database orders all writes, so nothing is merged.
  const dials = DIALS.filter(({ name }) => name !== "merge" || databaseOf(table.name) === null);
  return (
    <>
      <section class="card dials" aria-label="Dials">
        {dials.map(({ name, question, words }) => (
          <article key={name}>
            <h3>{question}</h3>
            <div>
              <b>{words(setting(table.policy, name))}</b>
              <code>
                {name} = {setting(table.policy, name)}
              </code>
            </div>
            {excluded(name) !== undefined && (
              <p>
                <span>Rules out</span> {excluded(name)}.
              </p>
            )}
          </article>
        ))}
      </section>
      {table.policy.durability === "auto" && (
        <p>
          With <code>durability = auto</code>, this table gets the strongest dials that the cluster allows as it grows
          or shrinks.
        </p>
      )}
      {table.explanation.warnings.map((warning) => (
        <p key={warning} class="notice warn">
          <Prose text={warning} />
        </p>
      ))}
    </>
  );
}
