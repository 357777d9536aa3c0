import type { ListedTable } from "../api/bodies.ts";

/** A notice for each node that stands in for the usual primary of a home. */
export function TemporaryPrimaries({ tables }: { tables: ListedTable[] }) {
  const all = tables.flatMap((table) => table.temporary_primaries ?? []);
  return (
    <>
      {all.map(({ table, home, home_node, region, node, returns, move_to }) => (
        <p key={`${table} ${home}`} class="notice warn" role="status">
          {`Table ${table}: ${region} (node ${node}) is the temporary primary for ${home} (node ${home_node}). `}
          {returns ? (
            "The table returns once that node is healthy and has caught up."
          ) : (
            <>
              To fail back: <code>{`lightcone home move ${table} --to '${move_to}'`}</code>
            </>
          )}
        </p>
      ))}
    </>
  );
}
