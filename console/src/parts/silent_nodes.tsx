import type { SilentNode } from "../api/bodies.ts";
import { listed } from "../format.ts";

/** Names the nodes whose part of a list is missing. Shows nothing if all nodes responded. */
export function SilentNodes({ nodes, missing }: { nodes: SilentNode[]; missing: string }) {
  if (nodes.length === 0) return null;
  return (
    <p class="notice warn" role="status">
      No response from {listed(nodes.map(nodeName))}, so {missing} may be missing.
    </p>
  );
}

export function nodeName({ node, region, shard }: SilentNode): string {
  return `node ${node} in ${region}${ofShard(shard)}`;
}

/** What follows a name if the cluster has several shards. */
export function ofShard(shard: number | undefined): string {
  return shard === undefined ? "" : ` (shard ${shard})`;
}
