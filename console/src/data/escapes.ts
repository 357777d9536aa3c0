// A browser's text area changes line breaks and cannot hold bytes that are not UTF-8. Values that it would alter are
// edited with the escapes of redis-cli instead: \r, \xff and \\.
import type { Value } from "../api/bodies.ts";

export const ESCAPES = "Write \\r for a carriage return, \\xff for any byte, and \\\\ for a backslash.";

export function needsEscapes(value: Value): boolean {
  return typeof value !== "string" || [...value].some(isControl);
}

function isControl(character: string): boolean {
  return (character < " " && character !== "\n" && character !== "\t") || character === "\x7f";
}

export function escaped(value: Value): string {
  const isText = typeof value === "string";
  const one = (character: string) => {
    if (character === "\\") return "\\\\";
    if (character === "\r") return "\\r";
    const isPlain = !isControl(character) && (isText || character < "\x7f");
    return isPlain ? character : `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
  };
  return [...(isText ? value : atob(value.base64))].map(one).join("");
}

/** The bytes that a text with escapes stands for; null if it has an invalid escape. */
export function unescaped(text: string): Value | null {
  let bytes = "";
  for (const [part] of text.matchAll(/\\x[0-9a-fA-F]{2}|\\[\s\S]?|[^\\]+/g)) {
    if (!part.startsWith("\\")) for (const byte of UTF8.encode(part)) bytes += String.fromCharCode(byte);
    else if (part.length === 4) bytes += String.fromCharCode(Number.parseInt(part.slice(2), 16));
    else if (part in NAMED) bytes += NAMED[part];
    else return null;
  }
  return { base64: btoa(bytes) };
}

const UTF8 = new TextEncoder();
const NAMED: Record<string, string> = { "\\\\": "\\", "\\r": "\r", "\\n": "\n", "\\t": "\t" };
