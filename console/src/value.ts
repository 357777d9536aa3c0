import type { Value } from "./api/bodies.ts";

/** A value's text; bytes that are no text are shown in base64. */
export function text(value: unknown): string {
  if (typeof value === "string") return value;
  if (isBytes(value)) return `base64:${value.base64}`;
  return JSON.stringify(value);
}

export function isBytes(value: unknown): value is { base64: string } {
  return typeof value === "object" && value !== null && typeof (value as { base64?: unknown }).base64 === "string";
}

/** A name in a path: its bytes, percent-encoded. */
export function segment(name: Value): string {
  if (typeof name === "string") return encodeURIComponent(name);
  const hex = (byte: string) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  return [...atob(name.base64)].map(hex).join("");
}

/** The name of a record within its table: Redis clients call it `table:name`. */
export function withinTable(key: Value, table: string): Value {
  if (typeof key !== "string" || table === "default") return key;
  return key.startsWith(`${table}:`) ? key.slice(table.length + 1) : key;
}

/** A value of the conflict ledger, which keeps the score of a sorted set as a little-endian double. */
export function ledgerText(value: Value, kind: string): string {
  if (kind !== "zset") return text(value);
  const bytes = isBytes(value)
    ? Uint8Array.from(atob(value.base64), (it) => it.charCodeAt(0))
    : new TextEncoder().encode(value);
  return bytes.length === 8 ? String(new DataView(bytes.buffer).getFloat64(0, true)) : text(value);
}
