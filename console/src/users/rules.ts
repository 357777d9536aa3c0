import type { User } from "../api/bodies.ts";
import { counted } from "../format.ts";

const PRIVILEGES: Record<string, string> = {
  a: "INSERT",
  r: "SELECT",
  w: "UPDATE",
  d: "DELETE",
  D: "TRUNCATE",
  x: "REFERENCES",
  t: "TRIGGER",
  U: "USAGE",
  c: "CONNECT",
  O: "ownership",
  C: "CREATE",
  T: "TEMPORARY",
};

/** The id of a database itself among the objects of a grant. */
const DATABASE_ID = "1";

/** Separates SQL's grants, which are stored as `grant:DATABASE/OID:LETTERS:IDS`, and puts them into words. */
export function readable(rules: string): { others: string; grants: string[] } {
  const all = rules.split(" ");
  const isGrant = (rule: string) => rule.startsWith("grant:");
  return { others: all.filter((rule) => !isGrant(rule)).join(" "), grants: all.filter(isGrant).flatMap(inWords) };
}

function inWords(grant: string): string[] {
  const [, place = "", letters = "", ids = ""] = grant.split(":");
  const isOfDatabase = ids.split(",").includes(DATABASE_ID);
  // The other grants on the cluster only identify the user as an owner.
  if (place === "*") return isOfDatabase ? ["CREATEDB"] : [];
  const [database] = place.split("/");
  const privileges = [...letters].map((letter) => PRIVILEGES[letter] ?? letter).join(", ");
  const objects = ids.split(",").length - Number(isOfDatabase);
  return [
    ...(isOfDatabase ? [`${privileges} on database ${database}`] : []),
    ...(objects > 0 ? [`${privileges} on ${counted(objects, "object")} in ${database}`] : []),
  ];
}

/** The question to ask before these rules are applied to an existing user; `null` if there is none. */
export function warning(name: string, words: string[], isOwn: boolean): string | null {
  if (words.some((word) => word.toLowerCase() === "reset")) {
    const whom = isOwn ? "your own user" : name;
    return `The rule reset disables ${whom}, and removes its passwords, roles, rules and SQL grants.`;
  }
  return isOwn ? "This is your own user, and the change can lock you out." : null;
}

/** Why a user cannot sign in; `null` if it can. */
export function obstacle({ enabled, passwords, nopass }: User): string | null {
  const reasons = [...(enabled ? [] : ["is disabled"]), ...(passwords > 0 || nopass ? [] : ["has no password"])];
  return reasons.join(" and ") || null;
}
