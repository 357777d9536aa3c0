import { ask, path } from "../api/ask.ts";
import type { Value } from "../api/bodies.ts";
import { text, withinTable } from "../value.ts";

export interface Keys {
  keys: Value[];
  next: string | null;
}

export interface Match {
  table: string;
  key: string;
}

/** The record whose key is the search text, with or without a table's prefix. The node needs no scan for it. */
export async function exactMatch(table: string, tables: string[], search: string): Promise<Match | null> {
  const named = tables.find((name) => name !== "default" && search.startsWith(`${name}:`));
  const prefixed = named === undefined ? [] : [{ table: named, key: search.slice(named.length + 1) }];
  for (const candidate of [{ table, key: search }, ...prefixed]) {
    if ((await page(candidate.table, literal(candidate.key), null, 1)).keys.length > 0) return candidate;
  }
  return null;
}

/** A full page of keys that match the search. The node ends a page early in a large database, so this may take several requests. */
export async function fullPage(
  table: string,
  search: string,
  after: string | null,
  wanted: () => boolean,
): Promise<Keys> {
  const within = text(withinTable(search, table));
  const pattern = /[*?[]/.test(within) ? within : `*${literal(within)}*`;
  const found = await page(table, pattern, after, PAGE_KEYS);
  for (let requests = 1; found.keys.length < PAGE_KEYS && requests < REQUESTS_MAX; requests += 1) {
    if (found.next === null || !wanted()) break;
    const { keys, next } = await page(table, pattern, found.next, PAGE_KEYS - found.keys.length);
    found.keys.push(...keys);
    found.next = next;
  }
  return found;
}

function page(table: string, match: string, cursor: string | null, limit: number): Promise<Keys> {
  const query = new URLSearchParams({ match, limit: String(limit), ...(cursor === null ? {} : { cursor }) });
  return ask("GET", `${path`/v1/tables/${table}/records`}?${query}`);
}

function literal(name: string): string {
  return name.replace(/[*?[\\]/g, "\\$&");
}

const PAGE_KEYS = 200;
/** Each request examines 250,000 keys at most. After five million, the visitor chooses whether to continue. */
const REQUESTS_MAX = 20;
