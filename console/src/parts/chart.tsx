import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { UNKNOWN } from "../format.ts";
import { useWidth } from "./size.ts";

export interface Line {
  label: string;
  values: (number | null)[];
}

interface Properties {
  title: string;
  /** Seconds since 1970, one for each value. */
  times: number[];
  lines: Line[];
  show: (number: number) => string;
}

/** Numbers over time. Gaps are times of which nothing is known. */
export function Chart({ title, times, lines, show }: Properties) {
  const [frame, width] = useWidth<HTMLDivElement>();
  const place = useRef<HTMLDivElement>(null);
  const dark = useDark();
  const [pointed, setPointed] = useState<number | null>(null);
  useEffect(() => {
    if (place.current === null || width === 0) return;
    const ink = getComputedStyle(place.current);
    const colour = (name: string) => ink.getPropertyValue(name);
    const axis = { stroke: colour("--quiet"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false } };
    const options: uPlot.Options = {
      width,
      height: HEIGHT,
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      scales: { y: { range: (_, __, most) => [0, most > 0 ? most * 1.1 : 1] } },
      axes: [
        { ...axis, size: 30, values: (_, ticks) => ticks.map(clock) },
        { ...axis, size: 64, values: (_, ticks) => ticks.map(show) },
      ],
      series: [{}, ...lines.map((_, at) => ({ stroke: colour(series(at)), width: 1.5 }))],
      hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx ?? null)] },
    };
    const chart = new uPlot(options, [times, ...lines.map((line) => line.values)], place.current);
    return () => chart.destroy();
  }, [width, dark, times, lines, show]);
  return (
    <figure class="chart" ref={frame}>
      <figcaption>
        <b>{title}</b>
        {lines.map(({ label, values }, at) => (
          <span key={label}>
            <i style={{ background: `var(${series(at)})` }} />
            {lines.length > 1 && `${label} `}
            {shown(values[pointed ?? values.length - 1], show)}
          </span>
        ))}
        <time>{pointed === null ? "now" : clock(times[pointed] ?? 0)}</time>
      </figcaption>
      <div ref={place} />
    </figure>
  );
}

function series(at: number): string {
  return `--series-${(at % SERIES) + 1}`;
}

function shown(value: number | null | undefined, show: (number: number) => string): string {
  return value === null || value === undefined ? UNKNOWN : show(value);
}

/** The canvas ignores style sheets, so it is redrawn when the colours change. */
function useDark(): boolean {
  const [dark, setDark] = useState(DARK.matches);
  useEffect(() => {
    const follow = () => setDark(DARK.matches);
    DARK.addEventListener("change", follow);
    return () => DARK.removeEventListener("change", follow);
  }, []);
  return dark;
}

const CLOCK = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit" });

function clock(time_s: number): string {
  return CLOCK.format(new Date(time_s * 1000));
}

const DARK = matchMedia("(prefers-color-scheme: dark)");
const HEIGHT = 150;
const SERIES = 6;
