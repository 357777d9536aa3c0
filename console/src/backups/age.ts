import type { LatestBackups } from "../api/bodies.ts";
import { duration, listed } from "../format.ts";

/** A daily backup may be an hour late. */
export const OLD_MS = 25 * 3_600_000;

/** A warning unless every shard has a recent backup or archive in some region; null otherwise. */
export function warning({ now_ms, regions, nodes }: LatestBackups): string | null {
  const ages = [
    ...regions.map(({ shard, latest }) => ({ shard, ms: latest === null ? Infinity : now_ms - latest.finished_ms })),
    ...nodes.map(({ shard, archive }) => ({ shard, ms: archive?.lag_ms ?? Infinity })),
  ];
  const texts = [...new Set(ages.map(({ shard }) => shard))].flatMap((shard) => {
    const newest_ms = Math.min(...ages.filter((age) => age.shard === shard).map(({ ms }) => ms));
    const subject = shard === undefined ? "the cluster" : `shard ${shard}`;
    if (newest_ms === Infinity) return [`no backup of ${subject} is known`];
    return newest_ms > OLD_MS ? [`the newest backup of ${subject} is ${duration(newest_ms)} old`] : [];
  });
  return texts.length === 0 ? null : listed(texts);
}
