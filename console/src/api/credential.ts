// The credential of this browser tab. It is gone when the tab is closed, and is sent only to the node that served the page.

export interface Credential {
  /** `null`: the secret is one of the node's tokens. */
  user: string | null;
  secret: string;
}

const PLACE = "lightcone.credential";
const listeners = new Set<() => void>();

export function credential(): Credential | null {
  return JSON.parse(sessionStorage.getItem(PLACE) ?? "null");
}

export function keepCredential(given: Credential | null): void {
  if (given === null) sessionStorage.removeItem(PLACE);
  else sessionStorage.setItem(PLACE, JSON.stringify(given));
  for (const listener of listeners) listener();
}

/** Calls `listener` after each sign-in and sign-out; the answer ends that. */
export function onCredential(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** The value of the header `Authorization`, which can carry only ASCII. */
export function authorization({ user, secret }: Credential): string {
  // No node accepts a token with other characters, so it is enough that the node gets to refuse it.
  if (user === null) return `Bearer ${secret.replace(/[^ -~]/g, "?")}`;
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${secret}`)))}`;
}
