import { Refusal } from "../parts/notices.tsx";
import { GatewaysAndEdges } from "./proxies.tsx";
import { Regions } from "./regions.tsx";
import { useRoutes } from "./routes.ts";
import { Services } from "./services.tsx";
import { summary } from "./trouble.ts";

/** Which regions get users, and the gateways and edges that bring them. */
export function TrafficPage() {
  const { answer: routes, problem, again } = useRoutes();
  const trouble = summary(routes);
  return (
    <>
      <div class="headline">
        <div>
          <h1>Traffic</h1>
          <p>The regions and services that users are routed to, and the cluster's gateways and edges.</p>
        </div>
      </div>
      <Refusal problem={problem} />
      {trouble !== null && (
        <p class={trouble.isFailing ? "notice bad" : "notice warn"} role="status">
          {trouble.text}.
        </p>
      )}
      {routes !== null && (
        <>
          <Regions routes={routes} refresh={again} />
          <Services routes={routes} />
        </>
      )}
      <GatewaysAndEdges />
    </>
  );
}
