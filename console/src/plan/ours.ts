import type { Overview, RouteMap } from "../api/bodies.ts";

/** A plan for the regions of this cluster, to go on with. */
export function ours({ regions }: Overview, routes: RouteMap): string {
  const region = ({ name, latitude, longitude }: Overview["regions"][number]) => {
    const place = latitude === null || longitude === null ? "" : `latitude = ${latitude}\nlongitude = ${longitude}\n`;
    return `[regions.${name}]\n${place}requests_per_s = 1000\n`;
  };
  return [WISHES, ...regions.map(region), TABLES, `[figures]\n${failover(routes)}${WARM_UP}`].join("\n");
}

/** How users reach another region: through the cluster's name servers, if it has any. */
function failover(routes: RouteMap): string {
  const nodes = Object.values(routes.regions).flatMap((region) => region.nodes);
  if (!nodes.some(({ dns_zone }) => dns_zone)) return WITHOUT_DNS;
  const ttls = Object.values(routes.services).flatMap(({ dns_name, ttl_s }) => (dns_name === null ? [] : [ttl_s]));
  return `# The cluster's longest DNS TTL.\ndns_ttl_s = ${ttls.length === 0 ? DATABASE_TTL_S : Math.max(...ttls)}\n`;
}

const DATABASE_TTL_S = 10;

const WITHOUT_DNS = `# No node serves DNS, so clients or
# gateways must switch regions.
clients_know_regions = true
`;

const WARM_UP = `# The application runs everywhere.
warm_up_s = 0
`;

const WISHES = `# A write takes no longer.
write_ms = 200
# Of the last second before a region
# is lost, writes may be missing.
may_lose_s = 1
# Its users are served again.
back_within_s = 60
`;

const TABLES = `# Written from everywhere.
[tables.carts]

# Nothing may be sold twice.
[tables.stock]
exact = true
may_lose_s = 0
write_ms = 400
`;
