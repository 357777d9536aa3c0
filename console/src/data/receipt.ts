import type { CommandDone, Receipt } from "../api/bodies.ts";
import { bytes, duration, listed } from "../format.ts";

/** A command's receipt in a line: where it was answered, how safe and how fresh that is, and how long it took. */
export function spoken({ region, receipt }: CommandDone): string {
  if (receipt === null || receipt === undefined) return `Served in ${region}.`;
  const { regions, waited_ms, wan_bytes, fallback } = receipt;
  const parts = [
    ...(receipt.level === "" ? read(receipt, region) : written(receipt, region)),
    regions.length > 1 ? `${listed(regions)} took part` : "",
    waited_ms > 0 ? `waited ${duration(waited_ms)} for other regions` : "waited for no other region",
    wan_bytes > 0 ? `${bytes(wan_bytes)} between regions` : "",
    fallback ?? "",
  ];
  return `${parts.filter((part) => part !== "").join(" · ")}.`;
}

/** The level is an `ack`, and how many copies there were if it was more than one: `regions(2), held by 3`. */
function written({ level, "decided-by": primary }: Receipt, region: string): string[] {
  const copies = /held by (\d+)/.exec(level)?.[1];
  const places = level.startsWith("zones") ? "zones" : "regions";
  const where = primary ?? region;
  return [
    `Executed in ${where}`,
    copies === undefined ? "on its disk before OK" : `on disk in ${copies} ${places} before OK`,
  ];
}

function read({ read, staleness_ms }: Receipt, region: string): string[] {
  const answers = /quorum\((\d+)\)/.exec(read)?.[1];
  const source = answers === undefined ? `Read in ${region}` : `Read in ${region}, the newest of ${answers} regions`;
  return [
    read === "forwarded" ? `Forwarded from ${region} to another region` : source,
    staleness_ms === null ? "of unknown age" : `at most ${duration(staleness_ms)} old`,
  ];
}
