import type { RouteMap, Service, ServiceHealth } from "../api/bodies.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty } from "../parts/notices.tsx";
import { Health } from "./health.tsx";

type Row = ServiceHealth & { region: string };

/** A card for each service, with its health in every region in which it runs. */
export function Services({ routes }: { routes: RouteMap }) {
  const services = Object.entries(routes.services);
  if (services.length === 0) {
    return (
      <section class="card">
        <Empty title="No services">
          Declare an application with <code>lightcone route create</code>.
        </Empty>
      </section>
    );
  }
  return (
    <>
      {services.map(([name, service]) => (
        <section key={name} class="card">
          <h2>Service {name}</h2>
          <Grid
            label={`Service ${name}`}
            columns={columns(service)}
            rows={rows(routes, name)}
            id={(row) => row.region}
          />
          <p class="quiet">{settings(service)}</p>
        </section>
      ))}
    </>
  );
}

function rows({ regions }: RouteMap, service: string): Row[] {
  return Object.entries(regions).flatMap(([region, { services }]) =>
    Object.entries(services).flatMap(([name, state]) => (name === service ? [{ ...state, region }] : [])),
  );
}

function columns({ endpoints, weights }: Service): Column<Row>[] {
  const addresses = ({ region, failing }: Row) =>
    endpoints[region]?.map((address) => (
      <li key={address} class={failing.includes(address) ? "marked" : undefined}>
        <code>{address}</code>
        {failing.includes(address) && " fails its probe"}
      </li>
    ));
  const weight = ({ region, weight }: Row) =>
    `${weights[region] ?? 100}${weight < 100 ? `, recovering at ${weight} %` : ""}`;
  return [
    { title: "Region", show: ({ region }) => <b>{region}</b> },
    { title: "Health", show: ({ health, why }) => <Health health={health} why={why} /> },
    { title: "Endpoints", show: (row) => <ul>{addresses(row) ?? <li>the region's nodes</li>}</ul> },
    { title: "Weight", number: true, show: weight },
  ];
}

function settings({ policy, dns_name, ttl_s, probe }: Service): string {
  const name = dns_name === null ? "No DNS name." : `DNS name ${dns_name}, with a TTL of ${ttl_s} s.`;
  return `Policy ${policy}. ${name} ${probe === null ? "No probe, so a dead application is not detected." : `Probe ${probe}.`}`;
}
