// The regions that users are routed away from, although the cluster reaches them.
import type { RegionRoute, RouteMap } from "../api/bodies.ts";
import { listed } from "../format.ts";

export interface Trouble {
  kind: "drained" | "failing";
  /** A few words, for a label. */
  text: string;
}

/** Null if the region is not drained and its services work, or if that is unknown. */
export function troubleOf(routes: RouteMap | null, name: string): Trouble | null {
  const region = routes?.regions[name];
  if (region === undefined) return null;
  if (region.drained) return { kind: "drained", text: "drained" };
  const down = servicesDown(region);
  return down.length === 0 ? null : { kind: "failing", text: `${named(down)} down` };
}

/** All trouble in a sentence, the worst first; null if there is none. */
export function summary(routes: RouteMap | null): { isFailing: boolean; text: string } | null {
  const regions = Object.entries(routes?.regions ?? {});
  const drained = regions.filter(([, region]) => region.drained).map(([name]) => name);
  const failing = regions.filter(([, region]) => servicesDown(region).length > 0);
  const services = [...new Set(failing.flatMap(([, region]) => servicesDown(region)))];
  const places = listed(failing.map(([name]) => name));
  const parts = [
    ...(services.length === 0 ? [] : [`${named(services)} ${verb(services)} down in ${places}`]),
    ...(drained.length === 0 ? [] : [`${listed(drained)} ${verb(drained)} drained`]),
  ];
  return parts.length === 0 ? null : { isFailing: services.length > 0, text: parts.join("; ") };
}

/** The services of a dead region are down with it, and those of a drained region may be stopped on purpose. */
function servicesDown({ health, drained, services }: RegionRoute): string[] {
  if (health === "down" || drained) return [];
  return Object.entries(services).flatMap(([name, service]) => (service.health === "down" ? [name] : []));
}

function named(services: string[]): string {
  return services.length > 1 ? `${services.length} services` : services.join("");
}

function verb(subjects: string[]): string {
  return subjects.length === 1 ? "is" : "are";
}
