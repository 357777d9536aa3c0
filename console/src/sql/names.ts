/** The database whose rows a table such as `sql@shop` or `sql@shop:3` stores. `null` for a table of keys. */
export function databaseOf(table: string): string | null {
  return /^sql@([^:]+)/.exec(table)?.[1] ?? null;
}
