import { useState } from "preact/hooks";
import { ask, path, type Verb } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Canary, Drain, RegionRoute, RouteMap } from "../api/bodies.ts";
import { useMayChange } from "../api/live.ts";
import { count, counted, duration, listed, UNKNOWN } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { Sure } from "../parts/sure.tsx";
import { Health } from "./health.tsx";

type Row = RegionRoute & { name: string; canary: Canary | undefined };

interface Changes {
  running: boolean;
  start: (verb: Verb, path: string, body?: unknown) => Promise<void>;
}

/** Each region's health, drain, weight and canary. */
export function Regions({ routes, refresh }: { routes: RouteMap; refresh: () => void }) {
  const mayChange = useMayChange();
  const canaries = useAsked<{ canaries: Canary[] }>("/v1/canaries");
  const changes = useDoing(async (verb: Verb, path: string, body?: unknown) => {
    await ask(verb, path, body);
    refresh();
    canaries.again();
  });
  const rows = Object.entries(routes.regions).map(([name, region]) => {
    return { ...region, name, canary: canaries.answer?.canaries.find((canary) => canary.region === name) };
  });
  const columns: Column<Row>[] = [
    { title: "Region", show: ({ name }) => <b>{name}</b> },
    { title: "Health", show: ({ health, why }) => <Health health={health} why={why} /> },
    { title: "Drain", show: ({ name, drained }) => (drained ? <DrainProgress region={name} /> : "–") },
    { title: "Weight", show: (row) => (mayChange ? <Weight row={row} changes={changes} /> : row.weight) },
    { title: "Canary", show: ({ canary }) => (canaries.answer === null ? UNKNOWN : <CanaryState canary={canary} />) },
    ...(mayChange ? [{ title: "Actions", show: (row: Row) => <Actions row={row} changes={changes} /> }] : []),
  ];
  return (
    <section class="card">
      <h2>Regions</h2>
      <Grid label="Regions" columns={columns} rows={rows} id={({ name }) => name} />
      <Refusal problem={changes.problem ?? canaries.problem} />
      <p class="quiet">
        The weight is the percentage of its users that a region takes. A canary raises it to 5, 25 and 100, for at least
        five minutes each. Setting the weight aborts the canary.
      </p>
    </section>
  );
}

function DrainProgress({ region }: { region: string }) {
  const { answer: drain, problem } = useAsked<Drain>(path`/v1/regions/${region}/drain`);
  if (problem !== null) return <span>drained; the progress is unknown: {problem.message}</span>;
  if (drain === null) return <span>drained</span>;
  if (drain.safe_to_stop) return <b class="good">safe to stop</b>;
  if (drain.complete) return <span class="marked">not safe to stop: {drain.warnings.join("; ")}</span>;
  return <span>waiting for {listed(awaited(drain)) || "the region"}</span>;
}

function awaited({ dns_wait_ms, primaries, in_use, unreplicated_writes }: Drain): string[] {
  return [
    dns_wait_ms > 0 && `DNS answers to expire in ${duration(dns_wait_ms)}`,
    primaries.length > 0 && `${counted(primaries.length, "primary", "primaries")} to move`,
    in_use === true && "clients to leave",
    (unreplicated_writes ?? 0) > 0 && `${counted(unreplicated_writes ?? 0, "write")} to replicate`,
    (in_use === null || unreplicated_writes === null) && "a response from all its nodes",
  ].filter((text) => text !== false);
}

function CanaryState({ canary }: { canary: Canary | undefined }) {
  if (canary === undefined) return <span>–</span>;
  const { state, why, step, steps, requests, requests_min } = canary;
  if (state !== "running")
    return <span class={why === "" ? undefined : "marked"}>{why === "" ? state : `${state}: ${why}`}</span>;
  return (
    <span>
      step {step} of {steps.length}, {count(requests)} of {counted(requests_min, "request")}
    </span>
  );
}

/** The weight is sent by a button, so that a half-typed number moves no traffic. */
function Weight({ row: { name, weight }, changes }: { row: Row; changes: Changes }) {
  const [typed, setTyped] = useState<string | null>(null);
  const submit = async (event: Event) => {
    event.preventDefault();
    await changes.start("PUT", path`/v1/regions/${name}/weight`, { weight: Number(typed ?? weight) });
    setTyped(null);
  };
  return (
    <form onSubmit={submit}>
      <input
        type="number"
        aria-label={`Weight of ${name}`}
        min={0}
        max={100}
        required
        value={typed ?? weight}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />{" "}
      {typed !== null && (
        <button type="submit" disabled={changes.running}>
          Set
        </button>
      )}
    </form>
  );
}

function Actions({ row: { name, drained, canary }, changes: { start, running } }: { row: Row; changes: Changes }) {
  const drain = path`/v1/regions/${name}/drain`;
  return (
    <div class="actions">
      {drained ? (
        <button type="button" onClick={() => start("DELETE", drain)} disabled={running}>
          End drain
        </button>
      ) : (
        <Sure title="Drain" question={`Yes, drain ${name}`} act={() => start("PUT", drain)} disabled={running} />
      )}
      {canary?.state !== "running" && (
        <Sure
          title="Start canary"
          question="Yes, start at weight 5"
          act={() => start("POST", path`/v1/regions/${name}/canary`)}
          disabled={running}
        />
      )}
    </div>
  );
}
