import type { Explanation, Table } from "../api/bodies.ts";
import { counted, listed } from "../format.ts";
import { Prose } from "../parts/prose.tsx";
import { Promises } from "./promises.tsx";

/** The result of a dry run: the promises that change, and the guarantees, values and copies that would be given up. */
export function Preview({ table, before }: { table: Table; before?: Explanation }) {
  const collapsed = collapse(table);
  const removed = table.would_remove_copies_in ?? [];
  return (
    <>
      <Promises explanation={table.explanation} {...(before === undefined ? {} : { before })} />
      {table.gives_up?.map((loss) => (
        <p key={loss} class="notice warn">
          With these dials, {loss}.
        </p>
      ))}
      {collapsed !== null && <p class="notice warn">{collapsed}</p>}
      {removed.length > 0 && <p class="notice warn">The copies in {listed(removed)} would be removed.</p>}
      {table.explanation.warnings.map((warning) => (
        <p key={warning} class="notice warn">
          <Prose text={warning} />
        </p>
      ))}
    </>
  );
}

/** The fate of concurrent values that readers see now; null: nothing is lost. */
export function collapse({ would_collapse }: Table): string | null {
  const counts = Object.entries(would_collapse ?? {}).filter(([, number]) => number > 0);
  if (counts.length === 0) return null;
  const parts = counts.map(([name, number]) => counted(number, name.replace(/s$/, "")));
  return `This would collapse ${listed(parts)}: each key keeps one of its concurrent values, and the rest go to the conflict ledger.`;
}
