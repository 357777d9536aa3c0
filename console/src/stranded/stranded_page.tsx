import { useState } from "preact/hooks";
import { ask, path } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Replayed, WriteOfLostHome, WritesOfLostHomes } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { listed, moment } from "../format.ts";
import { link } from "../page.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Done, Empty, Refusal } from "../parts/notices.tsx";
import { Pager, usePaging } from "../parts/pager.tsx";
import { Sure } from "../parts/sure.tsx";

/** The writes that failovers discarded, each of which can be replayed or dropped. */
export function StrandedPage() {
  const paging = usePaging();
  const after = paging.cursor === null ? "" : path`&after=${paging.cursor}`;
  const { answer, problem, again } = useAsked<WritesOfLostHomes>(`/v1/stranded-writes?limit=${PAGE_WRITES}${after}`);
  const [skipped, setSkipped] = useState<string | null>(null);
  const act = useDoing(async (write: WriteOfLostHome, action: "replay" | "overwrite" | "drop") => {
    const { left_out = [], held_back } = await (action === "drop"
      ? ask<Partial<Replayed>>("DELETE", place(write))
      : ask<Replayed>("POST", `${place(write)}/replay`, { over: action === "overwrite" }));
    if (held_back) return `Write ${write.id} was not replayed. Replay or drop the earlier writes of its keys first.`;
    setSkipped(left_out.length > 0 ? place(write) : null);
    again();
    return left_out.length > 0 ? null : `Write ${write.id} was ${action === "drop" ? "dropped" : "replayed"}.`;
  });
  const actions: Column<WriteOfLostHome> = {
    title: "",
    number: true,
    show: (write) => (
      <span class="actions">
        {skipped === place(write) ? (
          <Sure
            title="Overwrite"
            question="Yes, replace the later value"
            act={() => act.start(write, "overwrite")}
            disabled={act.running}
          />
        ) : (
          <button type="button" onClick={() => act.start(write, "replay")} disabled={act.running}>
            Replay
          </button>
        )}
        <Sure
          title="Drop"
          question="Yes, drop it permanently"
          act={() => act.start(write, "drop")}
          disabled={act.running}
        />
      </span>
    ),
  };
  const columns = useMayChange() ? [...COLUMNS, actions] : COLUMNS;
  return (
    <>
      <div class="headline">
        <div>
          <h1>Stranded writes</h1>
          <p>
            Writes that a primary executed and a failover then discarded, oldest first. To replay several writes of one
            key, use <code>lightcone stranded replay</code>.
          </p>
        </div>
      </div>
      <Refusal problem={act.problem ?? problem} />
      {act.result !== null && <Done>{act.result}</Done>}
      {skipped !== null && (
        <p class="notice warn" role="status">
          The write was not replayed: it would replace a later value, or it changes existing elements of a list or
          stream. Overwrite replaces a later value.
        </p>
      )}
      {answer?.tables_elsewhere.map(({ table, regions }) => (
        <p key={table} class="notice warn">
          This region does not store {table}. Its stranded writes are listed in {listed(regions)}.
        </p>
      ))}
      {answer !== null && (
        <section class="card">
          {answer.writes.length === 0 ? (
            <Empty title="No stranded writes">A failed primary reports its discarded writes when it returns.</Empty>
          ) : (
            <Grid label="Stranded writes" columns={columns} rows={answer.writes} id={place} />
          )}
          <Pager paging={paging} next={answer.next} />
        </section>
      )}
    </>
  );
}

function place({ table, id }: WriteOfLostHome): string {
  return path`/v1/stranded-writes/${table}/${id}`;
}

const COLUMNS: Column<WriteOfLostHome>[] = [
  { title: "Write", show: ({ id }) => id },
  { title: "Table", show: ({ table }) => <a href={link("tables", table)}>{table}</a> },
  { title: "Executed", show: ({ decided_ms }) => moment(decided_ms) },
  { title: "Commands", show: ({ commands = [] }) => <code class="stored">{commands.join("\n")}</code> },
];

const PAGE_WRITES = 100;
