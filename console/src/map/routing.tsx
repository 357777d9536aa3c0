// Where a place is routed. The node ranks the regions; this file only asks and shows.
import { useState } from "preact/hooks";
import { useAsked } from "../api/asked.ts";
import type { Problem } from "../api/problem.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import type { Place } from "./projection.ts";

export interface Origin {
  name: string;
  place: Place;
  /** Unknown for a point on the map. */
  country: string | null;
}

interface Choice {
  region: string;
  health: string;
  why: string;
  reason: string;
}

/** The answer of `GET /v1/routes/explain`. */
interface Explanation {
  choices: Choice[];
  excluded: { region: string; reason: string }[];
}

interface Question {
  origin: Origin | null;
  /** Empty for the database. */
  service: string;
  /** The regions that are assumed to have failed. */
  failed: string[];
}

export interface Routing extends Question {
  change: (changes: Partial<Question>) => void;
  explanation: Explanation | null;
  problem: Problem | null;
  /** The first choice. */
  to: string | null;
  /** The first choice without the assumed failures, if that is another region. */
  instead_of: string | null;
}

/** Asks nothing until a place is chosen. */
export function useRouting(): Routing {
  const [question, setQuestion] = useState<Question>({ origin: null, service: "", failed: [] });
  const { answer, problem } = useAsked<Explanation>(explainPath(question), EVERY_MS);
  const actual = useAsked<Explanation>(
    question.failed.length === 0 ? null : explainPath({ ...question, failed: [] }),
    EVERY_MS,
  );
  const [to, before] = [answer?.choices[0]?.region ?? null, actual.answer?.choices[0]?.region ?? null];
  return {
    ...question,
    change: (changes) => setQuestion((earlier) => ({ ...earlier, ...changes })),
    explanation: answer,
    problem,
    to,
    instead_of: before === to ? null : before,
  };
}

function explainPath({ origin, service, failed }: Question): string | null {
  if (origin === null) return null;
  const query = new URLSearchParams({ location: `${origin.place[1]},${origin.place[0]}` });
  if (origin.country !== null) query.set("country", origin.country);
  if (service !== "") query.set("service", service);
  if (failed.length > 0) query.set("down", failed.join(","));
  return `/v1/routes/explain?${query}`;
}

/** The origin for a click on the map. */
export function pointAt([longitude, latitude]: Place): Origin {
  const degrees = (value: number, sides: string) => `${Math.abs(value).toFixed(1)}° ${sides[value < 0 ? 1 : 0]}`;
  const place: Place = [Number(longitude.toFixed(2)), Number(latitude.toFixed(2))];
  return { name: `${degrees(latitude, "NS")}, ${degrees(longitude, "EW")}`, place, country: null };
}

interface Properties {
  routing: Routing;
  regions: string[];
  services: string[];
}

export function RoutingCard({ routing, regions, services }: Properties) {
  const { origin, service, failed, change, explanation } = routing;
  const origins = origin === null || CITIES.includes(origin) ? CITIES : [origin, ...CITIES];
  const toggle = (region: string) =>
    change({ failed: failed.includes(region) ? failed.filter((other) => other !== region) : [...failed, region] });
  return (
    <section class="card routing">
      <h2>Routing</h2>
      <div class="actions">
        <label>
          Users in{" "}
          <select
            value={origin?.name ?? ""}
            onChange={(event) =>
              change({ origin: origins.find(({ name }) => name === event.currentTarget.value) ?? null })
            }
          >
            <option value="">choose a city, or click the map</option>
            {origins.map(({ name }) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
        {origin !== null && (services.length > 0 || service !== "") && (
          <label>
            Service{" "}
            <select value={service} onChange={(event) => change({ service: event.currentTarget.value })}>
              <option value="">the database</option>
              {services.map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </label>
        )}
      </div>
      {origin !== null && (
        <fieldset class="actions">
          <legend>What if these regions fail? Nothing is changed.</legend>
          {regions.map((region) => (
            <label key={region}>
              <input type="checkbox" checked={failed.includes(region)} onChange={() => toggle(region)} /> {region}
            </label>
          ))}
        </fieldset>
      )}
      <Refusal problem={routing.problem} />
      {origin !== null && explanation !== null && (
        <>
          <p role="status">{verdict(origin, routing, explanation)}</p>
          <Grid label="Routing" columns={COLUMNS} rows={rows(explanation)} id={({ region }) => region} />
        </>
      )}
    </section>
  );
}

function verdict({ name }: Origin, { instead_of }: Routing, { choices: [first] }: Explanation): string {
  if (first === undefined) return `No region may serve ${name}.`;
  const sentence = `${name} is routed to ${first.region}${instead_of === null ? "" : ` instead of ${instead_of}`}.`;
  return first.health === "healthy" ? sentence : `No region is healthy. ${sentence}`;
}

type Row = Choice & { order: string };

function rows({ choices, excluded }: Explanation): Row[] {
  return [
    ...choices.map((choice, at) => ({ ...choice, order: String(at + 1) })),
    ...excluded.map((region) => ({ ...region, order: "–", health: "excluded", why: "" })),
  ];
}

const COLUMNS: Column<Row>[] = [
  { title: "Choice", show: ({ order }) => order },
  { title: "Region", show: ({ region }) => <b>{region}</b> },
  { title: "Health", show: ({ health, why }) => (why === "" ? health : `${health}: ${why}`) },
  { title: "Reason", show: ({ reason }) => reason },
];

const CITIES: Origin[] = [
  { name: "Berlin", place: [13.4, 52.5], country: "DE" },
  { name: "Dubai", place: [55.3, 25.2], country: "AE" },
  { name: "Johannesburg", place: [28.0, -26.2], country: "ZA" },
  { name: "Lagos", place: [3.4, 6.5], country: "NG" },
  { name: "London", place: [-0.1, 51.5], country: "GB" },
  { name: "Los Angeles", place: [-118.2, 34.1], country: "US" },
  { name: "Mexico City", place: [-99.1, 19.4], country: "MX" },
  { name: "Mumbai", place: [72.9, 19.1], country: "IN" },
  { name: "New York", place: [-74.0, 40.7], country: "US" },
  { name: "São Paulo", place: [-46.6, -23.6], country: "BR" },
  { name: "Seoul", place: [127.0, 37.6], country: "KR" },
  { name: "Singapore", place: [103.8, 1.4], country: "SG" },
  { name: "Sydney", place: [151.2, -33.9], country: "AU" },
];

const EVERY_MS = 1000;
