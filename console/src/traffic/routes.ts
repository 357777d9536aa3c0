import { type Asked, useAsked } from "../api/asked.ts";
import type { RouteMap } from "../api/bodies.ts";

/** The route map of the node that served the page. */
export function useRoutes(): Asked<RouteMap> {
  return useAsked<RouteMap>("/v1/routes", 1000);
}
