import { useMemo } from "preact/hooks";
import { useAsked } from "../api/asked.ts";
import type { Figure, Figures } from "../api/bodies.ts";
import { bytes, count, duration, rate } from "../format.ts";
import { Chart } from "../parts/chart.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { useSeen } from "../parts/seen.ts";

/** The last 24 hours of this node, one chart for each figure. */
export function History() {
  const [element, seen] = useSeen<HTMLElement>();
  const { answer, problem } = useAsked<Figures>(seen ? "/v1/figures" : null, 60_000);
  const charts = useMemo(() => (answer === null ? [] : grouped(answer)), [answer]);
  return (
    <section class="card" ref={element}>
      <h2>Last 24 hours</h2>
      <Refusal problem={problem} />
      {answer !== null && charts.length === 0 && (
        <Empty title="No history yet">
          This node records its metrics once a minute. Charts appear after two minutes.
        </Empty>
      )}
      <div class="charts">
        {charts.map((chart) => (
          <Chart key={chart.title} {...chart} />
        ))}
      </div>
    </section>
  );
}

function grouped({ step_ms, end_ms, figures }: Figures) {
  const known = Object.keys(TITLES);
  const others = figures.map((figure) => figure.name).filter((name) => !known.includes(name));
  const length = shownSteps(figures);
  return [...new Set([...known, ...others])].flatMap((name) => {
    const same = figures.filter((figure) => figure.name === name);
    const isKnown = same.some((figure) => figure.values.filter((value) => value !== null).length > 1);
    if (!isKnown) return [];
    const times = Array.from({ length }, (_, at) => (end_ms - (length - 1 - at) * step_ms) / 1000);
    const lines = same.map((figure) => ({ label: label(figure, same), values: figure.values.slice(-length) }));
    return [{ title: TITLES[name] ?? name.replaceAll("_", " "), times, lines, show: unit(same[0]) }];
  });
}

/** All steps since the node began to note figures, so that a young node does not show an empty day. */
function shownSteps(figures: Figure[]): number {
  const known = figures.map(({ values }) => values.length - values.findIndex((value) => value !== null));
  const all = Math.max(0, ...figures.map(({ values }) => values.length));
  return Math.min(all, Math.max(STEPS_MIN, ...known.filter((steps) => steps <= all)));
}

const STEPS_MIN = 15;

/** The region that a line is about; with its node if there are several. */
function label({ name, labels: { region, node } }: Figure, same: Figure[]): string {
  if (region === undefined) return name;
  return same.filter(({ labels }) => labels.region === region).length > 1 ? `${region}/${node}` : region;
}

/** In the order in which people want to know them. Figures of later releases follow under their own names. */
const TITLES: Record<string, string> = {
  commands_per_second: "Commands",
  writes_per_second: "Writes",
  latency_p50_seconds: "Command latency, median",
  latency_p99_seconds: "Command latency, 99th percentile",
  lag_seconds: "Replication lag",
  wan_sent_bytes_per_second: "Sent to other regions",
  conflicts_per_second: "Conflicts",
  writes_failed_per_second: "Failed writes",
  keys: "Keys",
  clients: "Clients",
  resident_bytes: "Memory",
  disk_free_bytes: "Free disk",
};

function unit(figure: Figure | undefined): (number: number) => string {
  switch (figure?.unit) {
    case "ms":
      return duration;
    case "s":
      return (seconds) => duration(seconds * 1000);
    case "B":
      return bytes;
    case "B/s":
      return (number) => `${bytes(number)}/s`;
    case "1/s":
      return (number) => `${rate(number)}/s`;
    default:
      // There is nothing between two whole numbers of keys, but an axis may have a line there.
      return (number) => (Number.isInteger(number) ? count(number) : "");
  }
}
