// Numbers, times and values as people read them. An unknown number is never shown as 0.

export const UNKNOWN = "unknown";

const GROUPED = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

export function count(number: number | null | undefined): string {
  return number === null || number === undefined ? UNKNOWN : GROUPED.format(number);
}

/** A number with its noun, such as `1 write` or `3 writes`. */
export function counted(number: number, noun: string, plural = `${noun}s`): string {
  return `${count(number)} ${number === 1 ? noun : plural}`;
}

export function rate(per_s: number | null): string {
  if (per_s === null) return UNKNOWN;
  if (per_s > 0 && per_s < 0.1) return String(Number(per_s.toPrecision(1)));
  return per_s > 0 && per_s < 10 ? per_s.toFixed(1) : count(per_s);
}

/** A duration in the unit that fits it. */
export function duration(ms: number | null | undefined): string {
  if (ms === null || ms === undefined) return UNKNOWN;
  if (ms < 10) return `${Number(ms.toFixed(1))} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 10_000) return `${Number((ms / 1000).toFixed(1))} s`;
  const [size, unit] = LARGE_UNITS.find(([size]) => ms >= 2 * size) ?? [1000, "s"];
  return `${Math.round(ms / size)} ${unit}`;
}

/** A continuously measured duration, without the digits that would flicker. */
export function about(ms: number | null): string {
  return duration(ms === null ? null : Number(ms.toPrecision(2)));
}

const LARGE_UNITS: [number, string][] = [
  [86_400_000, "days"],
  [3_600_000, "h"],
  [60_000, "min"],
];

export function bytes(number: number | null | undefined): string {
  if (number === null || number === undefined) return UNKNOWN;
  let [size, unit] = [number, 0];
  while (size >= 1000 && unit < BYTE_UNITS.length - 1) {
    size /= 1000;
    unit += 1;
  }
  return `${unit > 0 && size < 10 ? size.toFixed(1) : Math.round(size)} ${BYTE_UNITS[unit]}`;
}

const BYTE_UNITS = ["B", "kB", "MB", "GB", "TB", "PB"];

const CENTS = new Intl.NumberFormat("en", { minimumFractionDigits: 2, maximumFractionDigits: 2 });
const FRACTIONS = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });

/** Dollars; below a cent with as many digits as it takes to compare them. */
export function money(amount: number | null): string {
  if (amount === null) return UNKNOWN;
  if (amount > 0 && amount < 0.0001) return "< $0.0001";
  return `$${(amount > 0 && amount < 0.01 ? FRACTIONS : CENTS).format(amount)}`;
}

const CLOCK = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
const DATE = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

/** A moment by the visitor's own clock; with its date unless it was today. */
export function moment(at_ms: number): string {
  const at = new Date(at_ms);
  const clock = CLOCK.format(at);
  return at.toDateString() === new Date().toDateString() ? clock : `${DATE.format(at)}, ${clock}`;
}

/** Names in a sentence: `a`, `a and b`, `a, b and c`. */
export function listed(names: string[]): string {
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** The HTTP API's details begin in lower case, because logs put something before them. A name or a setting stays as it is. */
export function sentence(text: string, names: string[]): string {
  const first = /^[^\s,:;']*/.exec(text)?.[0] ?? "";
  return names.includes(first) || /[=@_]/.test(first) ? text : text.charAt(0).toUpperCase() + text.slice(1);
}
