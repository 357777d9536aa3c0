import { useAsked } from "../api/asked.ts";
import type { ArchiveStatus, LatestBackups, RegionBackups, SilentNode } from "../api/bodies.ts";
import { about, bytes, duration, listed } from "../format.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Empty, Refusal } from "../parts/notices.tsx";
import { Prose } from "../parts/prose.tsx";
import { nodeName, ofShard, SilentNodes } from "../parts/silent_nodes.tsx";
import { OLD_MS, warning } from "./age.ts";

/** The age of each region's newest backup, and the lag of each node's archive. */
export function BackupsPage() {
  const { answer, problem } = useAsked<LatestBackups>("/v1/latest-backups");
  const text = answer === null ? null : warning(answer);
  return (
    <>
      <div class="headline">
        <div>
          <h1>Backups</h1>
          <p>A region's backups and archives have only the tables that the region stores.</p>
        </div>
      </div>
      <Refusal problem={problem} />
      {text !== null && (
        <p class="notice bad" role="alert">
          <Prose text={text} />.
        </p>
      )}
      {answer !== null && (
        <>
          <Archives backups={answer} />
          <OneTimeBackups backups={answer} />
        </>
      )}
    </>
  );
}

function Archives({ backups: { now_ms, nodes } }: { backups: LatestBackups }) {
  const rows = nodes.flatMap((node) => (node.archive === null ? [] : [{ ...node, ...node.archive }]));
  const columns: Column<SilentNode & ArchiveStatus>[] = [
    { title: "Node", show: (row) => <b>{nodeName(row)}</b> },
    { title: "Archive", show: ({ url }) => <code>{url}</code> },
    { title: "Lag", number: true, show: ({ lag_ms }) => about(lag_ms) },
    { title: "Newest snapshot", number: true, show: ({ snapshot_ms }) => age(now_ms, snapshot_ms) },
    { title: "Tables left out", show: ({ left_out }) => listed(left_out) || "none" },
    { title: "Last error", show: ({ error }) => <span class="long">{error ?? "none"}</span> },
  ];
  return (
    <section class="card">
      <h2>Continuous backup</h2>
      {rows.length === 0 ? (
        <Empty title="No node reports an archive">
          Turn it on in the section <code>[archive]</code> of a node's configuration.
        </Empty>
      ) : (
        <Grid label="Archives" columns={columns} rows={rows} id={nodeName} marked={({ error }) => error !== null} />
      )}
      <SilentNodes nodes={nodes.filter(({ responded }) => !responded)} missing="archives" />
    </section>
  );
}

function OneTimeBackups({ backups: { now_ms, regions } }: { backups: LatestBackups }) {
  const name = ({ region, shard }: RegionBackups) => region + ofShard(shard);
  const isOld = ({ latest }: RegionBackups) => latest !== null && now_ms - latest.finished_ms > OLD_MS;
  const columns: Column<RegionBackups>[] = [
    { title: "Region", show: (row) => <b>{name(row)}</b> },
    { title: "Newest backup", number: true, show: ({ latest }) => age(now_ms, latest?.finished_ms ?? null) },
    { title: "Kind", show: ({ latest }) => latest && (latest.full ? "full" : "incremental") },
    { title: "Size", number: true, show: ({ latest }) => latest && bytes(latest.bytes) },
    { title: "Directory", show: ({ latest }) => latest && <code>{latest.location}</code> },
    { title: "Newest full backup", number: true, show: ({ full_ms }) => age(now_ms, full_ms) },
  ];
  return (
    <section class="card">
      <h2>One-time backups</h2>
      <Grid label="One-time backups" columns={columns} rows={regions} id={name} marked={isOld} />
      <p class="quiet">
        <code>lightcone backup</code> reports each backup that it has stored. The cluster does not know whether the
        files still exist.
      </p>
    </section>
  );
}

function age(now_ms: number, at_ms: number | null): string {
  return at_ms === null ? "none known" : `${duration(Math.max(0, now_ms - at_ms))} ago`;
}
