// An application's side of the test: its location, when its operations may begin, and the log for its notes.
//
// `../actor.py` describes the cues, and `../book.py` the notes. An exception that nobody catches ends the program, which fails the test.
import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";

/** @type {{ library: string, variant: string, ports: number[], database: number, count: number, book: string }} */
export const part = JSON.parse(process.argv[2]);

/**
 * Begins each operation on its cue. The program ends with its standard input, and so with the test.
 * @param {(number: number, region: number) => Promise<unknown>} operation
 * @param {() => Promise<unknown>} lastClaims
 */
export async function perform(operation, lastClaims = async () => {}) {
  let number = 0;
  note("ready");
  for await (const line of createInterface({ input: process.stdin })) {
    for (; number < Math.min(Number(line), part.count); number += 1) {
      note("began", number);
      operation(number, origin(number)).catch(complain);
    }
    if (Number(line) > part.count) lastClaims().catch(complain).then(() => note("ended"));
  }
  process.exit();
}

/**
 * @param {string} what
 * @param {number} number
 * @param {object} details
 */
export function note(what, number = -1, details = {}) {
  appendFileSync(part.book, `${JSON.stringify({ what, number, at: now(), details })}\n`);
}

/**
 * @param {boolean} held
 * @param {string} text
 */
export const hold = (held, text) => note("claim", -1, { held, text });

/**
 * Counts an error that a library raised or emitted.
 * @param {unknown} error
 */
export function complain(error) {
  console.error(error);
  note("error", -1, { text: String(error) });
}

/** @param {number} number */
export const origin = (number) => number % part.ports.length;

/** Unix time in seconds, as the book has it. */
export const now = () => Date.now() / 1000;
