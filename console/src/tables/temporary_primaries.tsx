import type { ListedTable, TemporaryPrimary } from "../api/bodies.ts";
import { listed } from "../format.ts";

/** A notice for each node that stands in for the usual primary of a home, with all its tables. */
export function TemporaryPrimaries({ tables }: { tables: ListedTable[] }) {
  return (
    <>
      {grouped(tables.flatMap((table) => table.temporary_primaries ?? [])).map((group) => (
        <Notice key={groupOf(group[0])} group={group} />
      ))}
    </>
  );
}

type Group = [TemporaryPrimary, ...TemporaryPrimary[]];

export function grouped(all: TemporaryPrimary[]): Group[] {
  const groups = new Map<string, Group>();
  for (const one of all) {
    const earlier = groups.get(groupOf(one));
    groups.set(groupOf(one), earlier ? [...earlier, one] : [one]);
  }
  return [...groups.values()];
}

function groupOf({ home, home_node, node, returns }: TemporaryPrimary): string {
  return [home, home_node, node, returns].join();
}

function Notice({ group }: { group: Group }) {
  const [{ home, home_node, region, node, returns }] = group;
  const names = `${group.length === 1 ? "Table" : "Tables"} ${listed(group.map(({ table }) => table))}`;
  return (
    <p class="notice warn" role="status">
      {`${names}: ${region} (node ${node}) is the temporary primary for ${home} (node ${home_node}). `}
      {returns ? (
        `${group.length === 1 ? "The table returns" : "They return"} once that node is healthy and has caught up.`
      ) : (
        <>
          To fail back:{" "}
          <code>{group.map(({ table, move_to }) => `lightcone home move ${table} --to '${move_to}'`).join("; ")}</code>
        </>
      )}
    </p>
  );
}
