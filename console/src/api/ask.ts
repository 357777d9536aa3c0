import { authorization, credential } from "./credential.ts";
import { Problem } from "./problem.ts";
import { chosenShard } from "./shard.ts";

export type Verb = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";

export interface Terms {
  /** An answer after that is of no use. */
  within_ms?: number;
  /** Writes only over the values that this context names. */
  ifMatch?: string;
  /** The shard to ask, instead of the one in the menu. */
  shard?: number | undefined;
}

/** For creating or altering a table, which may scan all its keys. The node has the same limit. */
export const LONG: Terms = { within_ms: 3_600_000 };

/** Asks the node that served this page; a refusal is thrown as a `Problem`. */
export async function ask<Answer>(verb: Verb, path: string, body?: unknown, terms: Terms = {}): Promise<Answer> {
  const headers = new Headers({ Accept: "application/json" });
  if (terms.ifMatch !== undefined) headers.set("If-Match", `"${terms.ifMatch}"`);
  const shown = credential();
  if (shown !== null) headers.set("Authorization", authorization(shown));
  const shard = terms.shard?.toString() ?? chosenShard();
  if (shard !== null) headers.set("Lightcone-Shard", shard);
  const signal = AbortSignal.timeout(terms.within_ms ?? TIMEOUT_MS);
  const request: RequestInit = { method: verb, headers, cache: "no-store", signal };
  if (body !== undefined) {
    headers.set("Content-Type", "application/json");
    request.body = JSON.stringify(body);
  }
  try {
    const answer = await fetch(path, request);
    if (!answer.ok) throw await Problem.of(answer);
    return (answer.status === 204 ? undefined : await answer.json()) as Answer;
  } catch (error) {
    throw Problem.from(error);
  }
}

/** A path of the HTTP API, with each name encoded. */
export function path(parts: TemplateStringsArray, ...names: (string | number)[]): string {
  return parts.reduce((whole, part, at) => whole + encodeURIComponent(names[at - 1] ?? "") + part);
}

/** Longer than any wait that a table's dials usually ask for. */
const TIMEOUT_MS = 30_000;
