import { useAsked } from "../api/asked.ts";
import type { ListedTable, Regions } from "../api/bodies.ts";
import { link } from "../page.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { Flows } from "./flows.tsx";
import { hasRecords, shareOf } from "./location.ts";

/** Which data lies where, and what has crossed a border. */
export function ResidencyPage() {
  const tables = useAsked<{ tables: ListedTable[] }>("/v1/tables");
  const regions = useAsked<Regions>("/v1/regions", 5000);
  return (
    <>
      <div class="headline">
        <div>
          <h1>Residency</h1>
          <p>The regions that store each table, and the traffic between jurisdictions.</p>
        </div>
      </div>
      <Refusal problem={tables.problem ?? regions.problem} />
      {tables.answer !== null && regions.answer !== null && (
        <section class="card">
          <h2>Where data is stored</h2>
          <Grid
            label="Where data is stored"
            columns={columns(regions.answer)}
            rows={tables.answer.tables.filter(hasRecords)}
            id={({ name }) => name}
          />
          <p class="quiet">A region that stores a table's global fields also stores the names of its keys.</p>
        </section>
      )}
      <Flows />
    </>
  );
}

function columns({ regions }: Regions): Column<ListedTable>[] {
  return [
    { title: "Table", show: ({ name }) => <a href={link("tables", name)}>{name}</a> },
    { title: "Must stay within", show: ({ policy }) => policy.within ?? "–" },
    ...regions.map(({ name, jurisdictions }) => ({
      title: jurisdictions.length === 0 ? name : `${name} (${jurisdictions.join(", ")})`,
      show: (table: ListedTable) => stored(table, name),
    })),
  ];
}

function stored(table: ListedTable, region: string) {
  switch (shareOf(table, region)) {
    case "all":
      return <b>{table.leaving.includes(region) ? "everything, until it has moved" : "everything"}</b>;
    case "arriving":
      return "receiving the records";
    case "global fields":
      return `only ${table.policy.global_fields?.replaceAll(",", ", ")}`;
    case "none":
      return table.policy.outside === "forward" ? "nothing; fetches on demand" : "nothing";
  }
}
