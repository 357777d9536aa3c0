import { useAsked } from "../api/asked.ts";
import type { Cost, TableTraffic } from "../api/bodies.ts";
import { useOverview } from "../api/live.ts";
import { bytes, count, duration, money } from "../format.ts";
import { link } from "../page.ts";
import { Figure } from "../parts/fact.tsx";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { PriceField } from "./price_field.tsx";
import { GIGABYTE, MONTH_MS, type Prices, price, USUAL, usePrices } from "./prices.ts";

/** The bytes that went to a region, and their price. */
interface Sent {
  to: string;
  bytes: number;
  dollars: number;
}

/** The bytes that this region sends to others, and their price. */
export function CostPage() {
  const { region } = useOverview();
  const { answer: cost, problem } = useAsked<Cost>("/v1/cost", 2000);
  const [prices, setPrice] = usePrices(region);
  const links = cost === null ? [] : byRegion(cost, prices);
  const sent = { to: "", bytes: sum(links.map((link) => link.bytes)), dollars: sum(links.map((link) => link.dollars)) };
  const dollarsPerByte = sent.bytes === 0 ? USUAL / GIGABYTE : sent.dollars / sent.bytes;
  return (
    <>
      <div class="headline">
        <div>
          <h1>Cross-region traffic cost</h1>
          <p>The traffic from {region} to other regions. Cloud providers charge per gigabyte of egress.</p>
        </div>
        {cost !== null && (
          <div class="figures">
            <Figure value={money(perMonth(sent.dollars, cost))} label="per month at this rate" />
            <Figure value={money(perMillion(cost.tables, dollarsPerByte))} label="per million writes" />
          </div>
        )}
      </div>
      <Refusal problem={problem} />
      {cost !== null && (
        <>
          <section class="card">
            <h2>
              By link <small>for {duration(cost.now_ms - cost.links_since_ms)}, since the node started</small>
            </h2>
            <Grid label="By link" columns={linkColumns(cost, prices, setPrice)} rows={links} id={({ to }) => to} />
            <p class="quiet">
              Enter your own prices; the default is ${USUAL}, and large clouds charge $0.02 to $0.09. Prices are saved
              in this browser.
            </p>
          </section>
          <section class="card">
            <h2>
              By table <small>in {monthName(cost.month)}</small>
            </h2>
            {cost.tables.length === 0 ? (
              <Empty title="No writes yet">After a write in {region}, its replication cost appears here.</Empty>
            ) : (
              <Grid
                label="By table"
                columns={tableColumns(dollarsPerByte)}
                rows={cost.tables}
                id={({ table }) => table}
              />
            )}
            <p class="quiet">Bytes per table are estimates before compression.</p>
          </section>
        </>
      )}
    </>
  );
}

/** A region may have several nodes. */
function byRegion({ links }: Cost, prices: Prices): Sent[] {
  return [...new Set(links.map((link) => link.to))].map((to) => {
    const bytes = sum(links.filter((link) => link.to === to).map((link) => link.bytes));
    return { to, bytes, dollars: (bytes / GIGABYTE) * price(prices, to) };
  });
}

function linkColumns(cost: Cost, prices: Prices, set: (to: string, price: number) => void): Column<Sent>[] {
  return [
    { title: "To", show: ({ to }) => <b>{to}</b> },
    { title: "Sent", number: true, show: (sent) => bytes(sent.bytes) },
    { title: "Per month at this rate", number: true, show: (sent) => bytes(perMonth(sent.bytes, cost)) },
    {
      title: "$ per GB",
      number: true,
      show: ({ to }) => <PriceField to={to} dollars={price(prices, to)} set={(dollars) => set(to, dollars)} />,
    },
    { title: "$ per month", number: true, show: (sent) => money(perMonth(sent.dollars, cost)) },
  ];
}

function tableColumns(dollarsPerByte: number): Column<TableTraffic>[] {
  return [
    { title: "Table", show: ({ table }) => <a href={link("tables", table)}>{table}</a> },
    { title: "Writes", number: true, show: ({ writes }) => count(writes) },
    { title: "Sent", number: true, show: (sent) => bytes(sent.bytes) },
    { title: "Budget used", number: true, show: budget },
    { title: "$ per million writes", number: true, show: (sent) => money(perMillion([sent], dollarsPerByte)) },
    { title: "$ so far", number: true, show: (sent) => money(sent.bytes * dollarsPerByte) },
  ];
}

function budget({ bytes: sent, budget_bytes_per_month: budget }: TableTraffic): string {
  return budget === null ? "none set" : `${Math.round((100 * sent) / budget)} % of ${bytes(budget)}`;
}

/** Null while nothing was written. */
function perMillion(tables: TableTraffic[], dollarsPerByte: number): number | null {
  const writes = sum(tables.map((table) => table.writes));
  return writes === 0 ? null : (sum(tables.map((table) => table.bytes)) / writes) * dollarsPerByte * 1e6;
}

function perMonth(amount: number, { links_since_ms, now_ms }: Cost): number | null {
  return now_ms > links_since_ms ? (amount / (now_ms - links_since_ms)) * MONTH_MS : null;
}

const MONTH = new Intl.DateTimeFormat("en", { month: "long", year: "numeric", timeZone: "UTC" });

function monthName(month: string): string {
  const first = new Date(`${month}-01T00:00:00Z`);
  return Number.isNaN(first.getTime()) ? month : MONTH.format(first);
}

function sum(numbers: number[]): number {
  return numbers.reduce((one, other) => one + other, 0);
}
