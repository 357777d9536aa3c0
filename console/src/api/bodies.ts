// The JSON of the HTTP API, as docs/reference/http-api.md describes it; only the members that the console reads.

/** Bytes: text where they are UTF-8. */
export type Value = string | { base64: string };

export interface Overview {
  cluster: string;
  region: string;
  node: number;
  version: string;
  now_ms: number;
  dev_world: boolean;
  access: "full" | "read";
  regions: Region[];
  links: Link[];
  rates: Rates;
  keys: number | null;
  clients: number | null;
  alarms: Alarm[];
}

export interface Region {
  name: string;
  latitude: number | null;
  longitude: number | null;
  state: string;
  reachable: boolean;
  nodes: RegionNode[];
}

export interface RegionNode {
  node: number;
  zone: string | null;
  reachable: boolean;
  takes_writes: boolean | null;
  trouble: string;
  reported_ms_ago: number | null;
}

/** One direction between two nodes, as the node at `from` measures it. */
export interface Link {
  from: string;
  to: string;
  from_node: number;
  to_node: number;
  up: boolean;
  rtt_ms: number | null;
  floor_ms: number | null;
  lag_ms: number | null;
  unconfirmed: number | null;
  sent_bytes: number;
  reported_ms_ago: number | null;
}

export interface Rates {
  commands_per_s: number | null;
  writes_per_s: number | null;
  conflicts_per_s: number | null;
  wan_bytes_per_s: number | null;
}

export interface Alarm {
  id: string;
  kind: string;
  severity: "warning" | "critical";
  state: "firing" | "unknown";
  subject: string;
  since_ms: number;
  text: string;
  action: string;
  silenced_until_ms: number | null;
}

export interface Figures {
  step_ms: number;
  end_ms: number;
  figures: Figure[];
}

export interface Figure {
  name: string;
  unit: string;
  labels: { region?: string; node?: number };
  values: (number | null)[];
}

export type Placement = string | string[];

export interface Policy {
  writers: string;
  ack: string;
  merge: string;
  placement: Placement;
  read: string;
  failover?: string;
  failback?: string;
  within?: string;
  partitioned?: string;
  /** Separated by commas. */
  global_fields?: string;
  outside?: string;
  /** Such as `lru(512MiB)`; absent unless the table is a cache. */
  cache?: string;
  ack_timeout_ms: number;
  wait_ms: number;
  ledger_bytes_max: number;
  ledger_age_max_s: number;
}

export interface Table {
  name: string;
  version: number;
  policy: Policy;
  target: Placement | null;
  arriving: string[];
  leaving: string[];
  /** Absent in the preview of a change. */
  temporary_primaries?: TemporaryPrimary[];
}

export interface TemporaryPrimary {
  table: string;
  home: string;
  home_node: number;
  region: string;
  node: number;
  returns: boolean;
  move_to: string;
}

export interface ExplainedTable extends Table {
  not_held_in: string[];
  explanation: Explanation;
  measured: Measured;
  would_change?: boolean;
  would_collapse?: Record<string, number> | null;
  would_remove_copies_in?: string[];
}

export interface Explanation {
  pacelc: string;
  pacelc_words: string;
  decides: string;
  regions: number;
  write_acks: number;
  read_answers: number;
  sees_every_write: boolean;
  failures_write: number;
  failures_read: number;
  write_waits: string;
  read_waits: string;
  floors: Latency[];
  rpo: string;
  rpo_machine: string;
  wan_bytes_per_write: number | null;
  excludes: Exclusion[];
  warnings: string[];
}

export interface Exclusion {
  dial: string;
  setting: string;
  excludes: string;
}

export interface Preset {
  name: string;
  about: string;
  known_for: string;
  available: boolean;
  refusal: string | null;
  dials: Policy;
}

export interface Version {
  version: number;
  at_ms: number;
  by: string | null;
  note: string;
  policy: Policy | null;
  dropped: boolean;
}

export interface Latency {
  region: string;
  write_floor_ms: number | null;
  write_measured_ms: number | null;
  read_floor_ms: number | null;
  read_measured_ms: number | null;
}

export interface Measured {
  /** These three are about the asked node, and only in tables with a home. */
  locked_keys?: number;
  lock_waits?: number;
  lock_wait_ms?: number;
  unheld_writes: number | null;
  unheld_ms: number | null;
  unheld_at_least: boolean;
  entry_bytes: number | null;
}

export interface Loss {
  region: string;
  known: boolean;
  said_ms: number | null;
  now_ms: number;
  writes: number | null;
  oldest_ms: number | null;
  tables: LostTable[];
}

export interface LostTable {
  table: string;
  writes: number | null;
  whole_table: boolean;
  at_least: boolean;
  oldest_ms: number | null;
  keys: number;
  names?: Value[];
}

export interface Conflict {
  id: string;
  cursor: string;
  table: string;
  key: Value;
  kind: string;
  field: Value | null;
  rule: string;
  clock_gap_ms: number;
  noted_ms: number;
  winner: Side;
  loser: Side;
}

export interface Side {
  dot: string;
  region: string | null;
  at_ms: number;
  value: Value;
  value_bytes: number;
  whole: boolean;
}

export type RecordType = "string" | "hash" | "list" | "set" | "zset" | "stream" | "ReJSON-RL";

export interface StoredRecord {
  key: Value;
  type: RecordType;
  ttl_ms: number | null;
  value: unknown;
  /** The number of elements of a collection, and the cursor of its next page. */
  length?: number;
  next?: string | null;
  context?: string;
  siblings?: { dot: string; time_ms: number; value: Value }[];
}

export interface StreamEntry {
  id: string;
  fields: [name: Value, value: Value][];
}

export interface TableSizes {
  counted_ms: number | null;
  tables: { table: string; records: number; bytes: number }[];
}

export interface RegionList {
  regions: { name: string; jurisdictions: string[]; nodes: { node_id: number; address: string }[] }[];
}

export interface Invitation {
  id: string;
  token: string;
  region: string;
  expires_ms: number;
  /** Tables whose quorums would no longer overlap, with the read level that restores the overlap. */
  overlap_lost: { table: string; read: string }[];
}

export interface AuditReport {
  enabled: boolean;
  nodes: { node: number; region: string; status: string; problems: string[] }[];
  flows: Flow[];
}

export interface Flow {
  from: string;
  to: string;
  table: string;
  reason: string;
  frames: number;
  bytes: number;
  crosses_border: boolean;
}

export interface Erasure {
  id: string;
  state: string;
  tables: string[];
  keys: number;
  requested_ms: number;
  purge_due_ms: number;
  nodes: { node: number; region: string; state: string; why: string }[];
}

export interface Report {
  name: string;
  group_by: string | null;
  sum: string | null;
  min_group: number;
  round_to: number;
  sources: ReportSource[];
  groups: ReportGroup[];
}

export interface ReportSource {
  table: string;
  regions: string[];
  state: string;
  why: string;
  computed_ms: number | null;
  /** Null if the table has no result. */
  withheld: boolean | null;
}

export interface ReportGroup {
  value: string | null;
  count: number;
  sum: number | null;
  counts: Record<string, number>;
}

export interface Users {
  users: User[];
  roles: Role[];
}

export interface Role {
  name: string;
  rules: string;
}

export interface User extends Role {
  enabled: boolean;
  passwords: number;
  roles: string[];
}

export interface StrandedWrites {
  writes: StrandedWrite[];
  next: string | null;
  tables_elsewhere: { table: string; regions: string[] }[];
}

export interface StrandedWrite {
  id: string;
  table: string;
  decided_ms: number;
  commands?: string[];
}

export interface Replayed {
  /** The operations that prevented the replay. */
  left_out: unknown[];
}

export interface Receipt {
  /** Empty for a read. */
  level: string;
  /** For a write that another region executed. */
  "decided-by"?: string;
  read: string;
  regions: string[];
  staleness_ms: number | null;
  waited_ms: number;
  wan_bytes: number;
  fallback: string | null;
}

export interface Answered {
  region: string;
  /** A refusal of the command is `{"error": text}`. */
  reply: unknown;
  receipt: Receipt | null;
}

export interface Cost {
  now_ms: number;
  links_since_ms: number;
  links: SentToNode[];
  /** The month for which tables are counted, such as `2026-12`. */
  month: string;
  tables: SentOfTable[];
}

export interface SentToNode {
  to: string;
  node: number;
  bytes: number;
}

export interface SentOfTable {
  table: string;
  /** An estimate, before compression. */
  bytes: number;
  writes: number;
  budget_bytes_per_month: number | null;
}

export interface RouteMap {
  regions: Record<string, RegionRoute>;
  services: Record<string, Service>;
}

export interface RegionRoute {
  health: string;
  why: string;
  drained: boolean;
  weight: number;
  /** A node with a `dns_zone` is a name server. */
  nodes: { dns_zone?: string | null }[];
  /** Only the services that run in the region. */
  services: Record<string, ServiceHealth>;
}

export interface ServiceHealth {
  health: string;
  why: string;
  failing: string[];
  weight: number;
}

export interface Service {
  dns_name: string | null;
  policy: string;
  endpoints: Record<string, string[]>;
  weights: Record<string, number>;
  probe: string | null;
  ttl_s: number;
}

export interface Drain {
  dns_wait_ms: number;
  primaries: string[];
  in_use: boolean | null;
  unreplicated_writes: number | null;
  warnings: string[];
  complete: boolean;
  safe_to_stop: boolean;
}

export interface Canary {
  region: string;
  state: string;
  why: string;
  weight: number;
  step: number;
  steps: number[];
  requests_min: number;
  requests: number | null;
}

/** A node in a response that covers all shards. `shard` is absent without shards. */
export interface NodeName {
  node: number;
  region: string;
  shard?: number;
}

export interface Proxies {
  gateways: Gateway[];
  edges: Edge[];
  silent_nodes: NodeName[];
}

export interface Gateway {
  service: string;
  region: string;
  host: string;
  listen: string;
  seen_ms_ago: number;
  version: string;
  shard?: number;
}

export interface Edge extends NodeName {
  host: string;
  listen: string;
  since_ms: number;
  version: string;
}

export interface LatestBackups {
  now_ms: number;
  regions: RegionBackups[];
  nodes: NodeArchive[];
}

export interface RegionBackups {
  region: string;
  shard?: number;
  latest: { finished_ms: number; full: boolean; bytes: number; location: string } | null;
  full_ms: number | null;
}

export interface NodeArchive extends NodeName {
  responded: boolean;
  archive: Archive | null;
}

export interface Archive {
  url: string;
  lag_ms: number | null;
  snapshot_ms: number | null;
  left_out: string[];
  error: string | null;
}

export interface Availability {
  since_ms: number;
  /** A node without `since_ms` did not respond. */
  nodes: (NodeName & { since_ms: number | null })[];
  tables: TableOutcomes[];
}

export interface TableOutcomes {
  table: string;
  succeeded: number;
  failed: number;
}

/** The consequences of a plan. */
export interface Forecast {
  plan: string;
  page: Section[];
}

/** Sentences, a table, and sentences. */
export interface Section {
  title: string;
  intro: string[];
  headings: string[];
  rows: string[][];
  notes: string[];
}

/** A development world, as the process that runs it tells. */
export interface World {
  regions: WorldNode[];
  links: WorldLink[];
}

export interface WorldNode {
  region: string;
  node?: number;
  place: string;
  process: "running" | "killed" | "ended";
  resp_port: number;
  http_port: number;
}

export interface WorldLink {
  a: string;
  a_node?: number;
  b: string;
  b_node?: number;
  rtt_ms: number;
  usual_rtt_ms: number;
  loss_percent: number;
  cut: boolean;
}

export interface SqlResults {
  results: SqlResult[];
  notices: SqlMessage[];
  error: SqlMessage | null;
  rolled_back: boolean;
  took_ms: number;
}

export interface SqlResult {
  tag: string;
  columns: string[];
  rows: (string | null)[][];
  truncated: boolean;
}

export interface SqlMessage {
  code: string;
  message: string;
  detail: string | null;
  hint: string | null;
  position: number | null;
}

export interface SqlStatement {
  user: string;
  region: string;
  query: string;
  calls: number;
  errors: number;
  total_ms: number;
  max_ms: number;
  round_trips: number;
}
