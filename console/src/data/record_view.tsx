import { ask, path } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Overview, StoredRecord, Value } from "../api/bodies.ts";
import { useMayChange, useOverview } from "../api/live.ts";
import { counted, listed, moment } from "../format.ts";
import { link } from "../page.ts";
import { Facts } from "../parts/fact.tsx";
import { Refusal } from "../parts/notices.tsx";
import { Pager, usePaging } from "../parts/pager.tsx";
import { Sure } from "../parts/sure.tsx";
import { segment, text } from "../value.ts";
import { Collection } from "./collection.tsx";
import { Expiry } from "./expiry.tsx";
import { ShownValue } from "./shown_value.tsx";
import { StringValue } from "./string_value.tsx";

interface Properties {
  table: string;
  name: Value;
  changed: () => void;
}

/** One record with everything that is known of it. */
export function RecordView({ table, name, changed }: Properties) {
  const place = `${path`/v1/tables/${table}/records/`}${segment(name)}`;
  const paging = usePaging();
  const cursor = paging.cursor === null ? "" : path`&cursor=${paging.cursor}`;
  const { answer: record, problem, again } = useAsked<StoredRecord>(`${place}?limit=${PAGE_ELEMENTS}${cursor}`, 1000);
  const mayChange = useMayChange();
  const written = () => {
    again();
    changed();
  };
  const remove = useDoing(async () => {
    await ask("DELETE", place);
    changed();
    location.hash = link("data", table);
  });
  return (
    <section class="card record" aria-label="Record">
      <header>
        <h2>{text(name)}</h2>
        <a href={link("data", table)} aria-label="Close the record">
          Close
        </a>
      </header>
      {record === null ? (
        <Refusal problem={problem} />
      ) : (
        <>
          <Facts
            facts={[
              ["Type", described(record)],
              ["Expires", <Expiry key="expiry" place={place} ttl_ms={record.ttl_ms} written={written} />],
              ...(record.context === undefined
                ? []
                : ([["Written in", <Writers key="writers" context={record.context} />]] as [
                    string,
                    preact.JSX.Element,
                  ][])),
            ]}
          />
          {record.type === "string" ? (
            <StringValue place={place} record={record} written={written} />
          ) : record.type === "ReJSON-RL" ? (
            <div class="value">
              <div class="view">
                <ShownValue value={record.value as Value} limit={DOCUMENT_CHARACTERS} />
              </div>
            </div>
          ) : (
            <Collection place={place} record={record} written={written}>
              <Pager paging={paging} next={record.next ?? null} />
            </Collection>
          )}
          <Siblings place={place} record={record} written={written} />
          <Refusal problem={remove.problem ?? problem} />
          {mayChange && (
            <Sure
              title="Delete the record"
              question="Yes, delete it in every region"
              act={remove.start}
              disabled={remove.running}
            />
          )}
        </>
      )}
    </section>
  );
}

function described({ type, length }: StoredRecord): string {
  const name = type === "zset" ? "sorted set" : type === "ReJSON-RL" ? "JSON document" : type;
  return length === undefined ? name : `${name}, ${counted(length, "element")}`;
}

const PAGE_ELEMENTS = 100;
const DOCUMENT_CHARACTERS = 20_000;

/** The regions whose writes the record's values are. */
function Writers({ context }: { context: string }) {
  const overview = useOverview();
  const dots = context.split(",").filter((dot) => dot !== "-" && dot !== "");
  return (
    <span title={`The value comes from the write ${context}`}>{listed(dots.map((dot) => region(dot, overview)))}</span>
  );
}

/** The region of a write's name: `66-5` is the fifth write of node 2, whose data was reinitialized once. */
function region(dot: string, { regions }: Overview): string {
  const node = Number(dot.split("-")[0]) % INCARNATION;
  return regions.find(({ nodes }) => nodes.some((other) => other.node === node))?.name ?? "a removed region";
}

const INCARNATION = 64;

interface SiblingsProperties {
  place: string;
  record: StoredRecord;
  written: () => void;
}

/** Concurrent values, one of which may take the place of all. */
function Siblings({ place, record: { siblings = [], context }, written }: SiblingsProperties) {
  const overview = useOverview();
  const settle = useDoing(async (value: Value) => {
    await ask("POST", `${place}/resolve`, { context, value });
    written();
  });
  if (siblings.length < 2) return null;
  return (
    <section class="siblings">
      <h3>{siblings.length} concurrent values</h3>
      {siblings.map(({ dot, time_ms, value }) => (
        <article key={dot}>
          <div>
            <small>
              {region(dot, overview)}, {moment(time_ms)}
            </small>
            <pre>{text(value)}</pre>
          </div>
          {overview.access === "full" && (
            <button type="button" onClick={() => settle.start(value)} disabled={settle.running}>
              Keep this value
            </button>
          )}
        </article>
      ))}
      <Refusal problem={settle.problem} />
    </section>
  );
}
