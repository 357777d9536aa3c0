// A table's success rate, compared with a target. A target is the allowed failures in a million commands.
import type { TableOutcomes } from "../api/bodies.ts";
import { count } from "../format.ts";

export function isMissed({ succeeded, failed }: TableOutcomes, per_million: number): boolean {
  return failed * MILLION > (succeeded + failed) * per_million;
}

/** Rounded down, so that a table with failures never shows 100 %. */
export function successRate({ succeeded, failed }: TableOutcomes): string {
  if (succeeded + failed === 0) return "no commands";
  return percent(Math.ceil((failed * MILLION) / (succeeded + failed)));
}

/** The failures as a share of those that the target allows. */
export function budgetUsed({ succeeded, failed }: TableOutcomes, per_million: number): string {
  if (succeeded + failed === 0) return "–";
  return `${count(Math.ceil((100 * failed * MILLION) / ((succeeded + failed) * per_million)))} %`;
}

/** The success rate with this many failures in a million commands. */
export function percent(per_million: number): string {
  return `${(MILLION - per_million) / 10_000} %`;
}

const MILLION = 1_000_000;
