import { useEffect, useRef, useState } from "preact/hooks";
import type { Value } from "../api/bodies.ts";
import { credential } from "../api/credential.ts";
import { Problem } from "../api/problem.ts";
import { link } from "../page.ts";
import { Empty, Refusal } from "../parts/notices.tsx";
import { text } from "../value.ts";
import { recordLink } from "./data_page.tsx";
import { exactMatch, fullPage, type Keys, type Match } from "./key_search.ts";

interface Properties {
  table: string;
  /** All tables, for a search text that begins with a table's name. */
  tables: string[];
  chosen: Value | null;
  /** The list is read again when this number changes. */
  changes: number;
}

/** A table's keys, with a search field. An exact match is shown first, before the scan for other matches ends. */
export function KeyList({ table, tables, chosen, changes }: Properties) {
  const [search, setSearch] = useState("");
  const [exact, setExact] = useState<Match | null>(null);
  const [found, setFound] = useState<Keys | null>(null);
  const [searching, setSearching] = useState(false);
  const [problem, setProblem] = useState<Problem | null>(null);
  // Responses to an earlier search are dropped.
  const generation = useRef(0);
  const load = async (before: Keys | null) => {
    const own = generation.current;
    const wanted = () => generation.current === own;
    setSearching(true);
    setProblem(null);
    try {
      if (before === null && search !== "") {
        const match = await exactMatch(table, tables, search);
        if (wanted()) setExact(match);
      }
      const { keys, next } = await fullPage(table, search, before?.next ?? null, wanted);
      if (wanted()) setFound({ keys: [...(before?.keys ?? []), ...keys], next });
    } catch (error) {
      if (wanted()) setProblem(Problem.from(error));
    }
    if (wanted()) setSearching(false);
  };
  useEffect(() => {
    // Wait until the visitor stops typing.
    const timer = setTimeout(() => load(null), search === "" ? 0 : TYPING_MS);
    return () => {
      generation.current += 1;
      clearTimeout(timer);
    };
  }, [table, tables.join(), search, changes]);
  const searchFor = (typed: string) => {
    if (typed === search) return;
    setSearch(typed);
    setExact(null);
    setFound(null);
  };
  const others = (found?.keys ?? []).filter((key) => exact?.table !== table || key !== exact.key);
  const item = (of: string, key: Value) => (
    <li key={`${of} ${text(key)}`}>
      <a
        href={recordLink(of, key)}
        title={text(key)}
        aria-current={of === table && chosen !== null && text(key) === text(chosen) ? "true" : undefined}
      >
        {of === table ? text(key) : `${of}:${text(key)}`}
      </a>
    </li>
  );
  return (
    <section class="card key-list" aria-label="Records">
      <input
        type="search"
        placeholder="Find a key, such as 42 or user*"
        aria-label="Find a key"
        onInput={(event) => searchFor(event.currentTarget.value.trim())}
      />
      <Refusal problem={problem} />
      {exact === null && found?.keys.length === 0 && found.next === null && <Nothing table={table} search={search} />}
      <ul>
        {exact !== null && item(exact.table, exact.key)}
        {sorted(others).map((key) => item(table, key))}
      </ul>
      {searching && found === null && <p class="quiet">Searching…</p>}
      {found !== null && found.next !== null && (
        <button type="button" onClick={() => load(found)} disabled={searching}>
          {searching ? "Searching…" : "More"}
        </button>
      )}
    </section>
  );
}

function Nothing({ table, search }: { table: string; search: string }) {
  const user = credential()?.user;
  // The node leaves out the keys that a user may not read.
  if (user) return <Empty title="No records to show">The list has only the keys that {user} may read.</Empty>;
  if (search !== "") return <Empty title="No such key">Try a part of the key, or choose another table.</Empty>;
  const example = table === "default" ? "greeting" : `${table}:1`;
  return (
    <Empty title="No records yet">
      Write one below: <code>SET {example} hello</code>. <a href={link("tables", table)}>This table's guarantees</a>
    </Empty>
  );
}

/** The node lists keys in the order of their hashes. */
function sorted(keys: Value[]): Value[] {
  return [...keys].sort((one, other) => ORDER.compare(text(one), text(other)));
}

const ORDER = new Intl.Collator("en", { numeric: true });
const TYPING_MS = 200;
