import { useEffect, useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Forecast, RouteMap, Section } from "../api/bodies.ts";
import { useOverview } from "../api/live.ts";
import { Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { ours } from "./ours.ts";

/** Calculates which dials suit each table, how many machines the regions need, and what it costs. It changes nothing. */
export function PlanPage() {
  const overview = useOverview();
  const { answer: routes, problem } = useAsked<RouteMap>("/v1/routes", 5000);
  return (
    <>
      <div class="headline">
        <div>
          <h1>Plan</h1>
          <p>Describe your regions, tables and requirements to get recommended dials, capacity and cost.</p>
        </div>
      </div>
      <Refusal problem={problem} />
      {routes !== null && <Planner initial={ours(overview, routes)} />}
    </>
  );
}

function Planner({ initial }: { initial: string }) {
  const [text, setText] = useState(initial);
  const reckon = useDoing(async (plan: string) => {
    const forecast = await ask<Forecast>("POST", "/v1/plan", { plan });
    // An example comes back with its text. Any other plan may have been changed meanwhile.
    if (plan === "") setText(forecast.plan);
    return forecast;
  });
  // The first forecast is for the plan that the page begins with.
  useEffect(() => void reckon.start(text), []);
  const submit = (event: Event) => {
    event.preventDefault();
    void reckon.start(text);
  };
  return (
    <div class="plan">
      <form class="card" onSubmit={submit}>
        <textarea
          aria-label="Plan"
          rows={Math.min(26, text.split("\n").length + 1)}
          spellcheck={false}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <Refusal problem={reckon.problem} />
        <div class="actions">
          <button type="submit" class="main" disabled={reckon.running}>
            Calculate
          </button>
          {/* The HTTP API answers an empty plan with its example, which names every setting. */}
          <button type="button" onClick={() => reckon.start("")} disabled={reckon.running}>
            Show an example
          </button>
        </div>
      </form>
      <div>
        {reckon.result?.page.map((section, at) => (
          <Part key={section.title} section={section} open={at < FIRST_PARTS} />
        ))}
      </div>
    </div>
  );
}

function Part({ section: { title, intro, headings, rows, notes }, open }: { section: Section; open: boolean }) {
  const columns = headings.map((title, at) => ({ title, show: ({ cells }: Row) => cells[at] ?? "" }));
  const numbered = rows.map((cells, at) => ({ at, cells }));
  return (
    <details class="card" open={open}>
      <summary>{title}</summary>
      {intro.map((line) => (
        <Line key={line} text={line} />
      ))}
      {rows.length > 0 && (
        <Grid
          label={title}
          columns={columns}
          rows={numbered}
          id={({ at }) => String(at)}
          marked={({ cells }) => cells.includes("NO")}
        />
      )}
      {notes.map((line) => (
        <Line key={line} text={line} />
      ))}
    </details>
  );
}

interface Row {
  at: number;
  cells: string[];
}

function Line({ text }: { text: string }) {
  return text.startsWith("lightcone ") ? <pre>{text}</pre> : <p class="quiet">{text}</p>;
}

/** The recommendation and the wishes; the arithmetic behind them is there for those who open it. */
const FIRST_PARTS = 2;
