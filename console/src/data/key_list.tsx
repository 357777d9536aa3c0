import { useEffect, useState } from "preact/hooks";
import { ask, path } from "../api/ask.ts";
import type { Value } from "../api/bodies.ts";
import { Problem } from "../api/problem.ts";
import { link } from "../page.ts";
import { Empty, Refusal } from "../parts/notices.tsx";
import { text } from "../value.ts";
import { recordLink } from "./data_page.tsx";

interface Properties {
  table: string;
  chosen: Value | null;
  /** The list is read anew when this number changes. */
  changes: number;
}

interface Keys {
  keys: Value[];
  next: string | null;
}

/** The names of a table's records, as many as one looks through. */
export function KeyList({ table, chosen, changes }: Properties) {
  const [search, setSearch] = useState("");
  const [found, setFound] = useState<Keys | null>(null);
  const [problem, setProblem] = useState<Problem | null>(null);
  useEffect(() => {
    let wanted = true;
    const read = async () => {
      try {
        const keys = await page(table, search, null);
        if (wanted) setFound(keys);
        if (wanted) setProblem(null);
      } catch (error) {
        if (wanted) setProblem(Problem.from(error));
      }
    };
    // A person who still types needs no answer yet.
    const timer = setTimeout(read, search === "" ? 0 : TYPING_MS);
    return () => {
      wanted = false;
      clearTimeout(timer);
    };
  }, [table, search, changes]);
  const more = async () => {
    if (found === null) return;
    try {
      const { keys, next } = await page(table, search, found.next);
      setFound({ keys: [...found.keys, ...keys], next });
    } catch (error) {
      setProblem(Problem.from(error));
    }
  };
  return (
    <section class="card key-list" aria-label="Records">
      <input
        type="search"
        placeholder="Find a key, such as 42 or user*"
        aria-label="Find a key"
        value={search}
        onInput={(event) => setSearch(event.currentTarget.value.trim())}
      />
      <Refusal problem={problem} />
      {found?.keys.length === 0 && found.next === null && <Nothing table={table} search={search} />}
      <ul>
        {sorted(found?.keys ?? []).map((key) => (
          <li key={text(key)}>
            <a
              href={recordLink(table, key)}
              aria-current={chosen !== null && text(key) === text(chosen) ? "true" : undefined}
            >
              {text(key)}
            </a>
          </li>
        ))}
      </ul>
      {found !== null && found.next !== null && (
        <button type="button" onClick={more}>
          More
        </button>
      )}
    </section>
  );
}

function Nothing({ table, search }: { table: string; search: string }) {
  if (search !== "") return <Empty title="No such key">Try a part of the key, or choose another table.</Empty>;
  const example = table === "default" ? "greeting" : `${table}:1`;
  return (
    <Empty title="No records yet">
      Write one below: <code>SET {example} hello</code>. <a href={link("tables", table)}>This table's guarantees</a>
    </Empty>
  );
}

/** The door lists keys in no order that people know. */
function sorted(keys: Value[]): Value[] {
  return [...keys].sort((one, other) => ORDER.compare(text(one), text(other)));
}

const ORDER = new Intl.Collator("en", { numeric: true });

/** Reads on until something fits: a page of the door may be empty before the last one. */
async function page(table: string, search: string, after: string | null): Promise<Keys> {
  const query = new URLSearchParams({ limit: "200" });
  if (search !== "") query.set("match", /[*?[]/.test(search) ? search : `*${search}*`);
  let cursor = after;
  for (let pages = 0; ; pages += 1) {
    if (cursor !== null) query.set("cursor", cursor);
    const found: Keys = await ask("GET", `${path`/v1/tables/${table}/records`}?${query}`);
    if (found.keys.length > 0 || found.next === null || pages >= PAGES_MAX) return found;
    cursor = found.next;
  }
}

const TYPING_MS = 200;
const PAGES_MAX = 50;
