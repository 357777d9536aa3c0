// Generated from the types in crates/lc-api by `UPDATE=1 cargo xtask test lc-api`. Do not edit.

/** A report with its latest results. */
export interface AggregateReport {
  /** The most that one record adds to a sum, or subtracts from it. */
  clamp: number | null;
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** False if the groups leave out a source that has no result. */
  complete: boolean;
  /** The interval between two computations. */
  every_ms: number;
  /** The field whose values name the groups. */
  group_by: string | null;
  /** The groups of all sources, largest first. */
  groups: ReportGroup[];
  /** Groups with fewer people in a table are withheld. */
  min_group: number;
  /** Its name. */
  name: string;
  /** The field that identifies a record's person. */
  person?: string;
  /** Counts are rounded to a multiple of this. */
  round_to: number;
  /** Every table and partition. */
  sources: ReportSource[];
  /** The field that is added up. */
  sum: string | null;
  /** The tables. Each includes its partitions. */
  tables: string[];
}

/** A condition that needs an operator's attention. */
export interface Alarm {
  /** The operator's next step. */
  action: string;
  /** Kind and subject. Every node that raises this alarm uses the same id. */
  id: string;
  /** Such as `region-lost` or `disk`. */
  kind: string;
  /** `warning` or `critical`. */
  severity: "warning" | "critical";
  /** If set, the node sends no notifications until this time, Unix ms. */
  silenced_until_ms: number | null;
  /** When the condition began, Unix ms. */
  since_ms: number;
  /** `firing`, or `unknown` if the node cannot evaluate the condition. */
  state: "firing" | "unknown";
  /** The affected region, table, file or node; empty for the node itself. */
  subject: string;
  /** The condition, in words. */
  text: string;
}

/** The state of continuous backup. */
export interface ArchiveStatus {
  /** Why the last attempt failed; null if it succeeded. */
  error: string | null;
  /** The age of the latest state that can be restored; null if there has been none since the node started. */
  lag_ms: number | null;
  /** Tables that the archive lacks because of their placements. */
  left_out: string[];
  /** When the newest snapshot was taken, Unix ms. */
  snapshot_ms: number | null;
  /** Where the archive is stored. */
  url: string;
}

/** The commands of one user on one table in one region. */
export interface AuditAccess {
  /** Keys named by commands that read. */
  reads: number;
  /** Keys named by refused commands. */
  refused: number;
  /** The region of the node. */
  region: string;
  /** The table; `*` for commands without keys, such as `SCAN`. */
  table: string;
  /** The user; `(operator)` for the node's tokens. */
  user: string;
  /** Keys named by commands that write. */
  writes: number;
}

/** A change of policy, or another event. */
export interface AuditChange {
  /** When it happened, Unix ms. */
  at_ms: number;
  /** What happened. */
  detail: string;
  /** Such as `policy`, `request` or `gap`. */
  kind: string;
  /** The region of the node that recorded it. */
  region: string;
  /** The user or node that caused it. */
  user: string;
  /** For a change of the catalogue, its version afterwards. */
  version?: number;
}

/** Refusals of one kind. */
export interface AuditRefusal {
  /** The command, or the method and route. */
  action: string;
  /** `NOPERM`, `ELSEWHERE` or `WRONGPASS`. */
  code: string;
  /** How often. */
  count: number;
  /** The region of the node. */
  region: string;
  /** The user; `(unknown)` for a name that no user has. */
  user: string;
}

/** The response to `GET /v1/audit/report`. */
export interface AuditReport {
  /** Commands on restricted tables. */
  access: AuditAccess[];
  /** Changes and other events, oldest first. */
  changes: AuditChange[];
  /** The number of further events, for which the report has no space. */
  changes_omitted: number;
  /** Whether the log is being written now; null in a report from files. */
  enabled: boolean | null;
  /** Clients' data that nodes sent to other regions. */
  flows: Flow[];
  /** The start of the period, Unix ms. */
  from_ms: number;
  /** The verification of each node's whole log. The lists below lack the records of unreachable nodes. */
  nodes: NodeLog[];
  /** Refused commands and sign-ins. */
  refusals: AuditRefusal[];
  /** The regions whose logs are not part of the report, because they are remote from the node that made it. */
  regions_omitted?: string[];
  /** The end of the period, which is not part of it. */
  to_ms: number;
}

/** The response of `GET /v1/availability`. */
export interface Availability {
  /** Every node of the cluster. */
  nodes: CountedNode[];
  /** Its end, Unix ms. */
  now_ms: number;
  /** The start of the counted time, Unix ms. */
  since_ms: number;
  /** The sums over the nodes that responded. */
  tables: TableOutcomes[];
}

/** The running or last canary of a region. */
export interface Canary {
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** The region's name. */
  region: string;
  /** The region's requests in the current step. Null if the canary has ended or the count is unknown. */
  requests: number | null;
  /** The fewest requests that complete a step. */
  requests_min: number;
  /** `running`, `promoted`, `rolled back` or `aborted`. */
  state: "running" | "promoted" | "rolled back" | "aborted";
  /** The current or last step, from 1. */
  step: number;
  /** The shortest duration of a step. */
  step_ms: number;
  /** The region's weight in each step. */
  steps: number[];
  /** The region's weight now. */
  weight: number;
  /** The reason for a rollback. */
  why: string;
}

/** What a change of the merge rule reduces to one value. */
export interface Collapse {
  /** The affected collections. */
  collections: number;
  /** Their increments. */
  increments: number;
  /** The affected keys. */
  keys: number;
  /** Their extra concurrent values. */
  values: number;
}

/** A command's reply. */
export interface CommandDone {
  /** The guarantees that the command received; null or absent if it was refused. */
  receipt?: Receipt | null;
  /** The region that ran the command. */
  region: string;
  /** Bytes as in `Value`, maps as lists of pairs, an error as `{"error": text}`. */
  reply: unknown;
  /** The session's new token. */
  session?: string | null;
}

/** Both writes, with their dots, values and timestamps, the merge rule, and the gap between the clocks. */
export interface Conflict {
  /** The difference between the two timestamps. */
  clock_gap_ms: number;
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** `after` for the conflicts that follow this one. */
  cursor: string;
  /** The field, member or JSON path; null for a string. */
  field: Value | null;
  /** The conflict's id. */
  id: string;
  /** The full key. */
  key: Value;
  /** The record's type. */
  kind: string;
  /** The write whose value was replaced. */
  loser: Side;
  /** When this node recorded the conflict, Unix ms. */
  noted_ms: number;
  /** The merge rule that chose the winner. */
  rule: string;
  /** The table's name. */
  table: string;
  /** The write whose value was kept. */
  winner: Side;
}

/** The response of `GET /v1/cost`. */
export interface Cost {
  /** Traffic to each node of another region. */
  links: LinkTraffic[];
  /** When the node started, Unix ms. `links` counts from then. */
  links_since_ms: number;
  /** The calendar month (UTC) that `tables` covers, such as `2026-12`. */
  month: string;
  /** The node's id. */
  node: number;
  /** The time of the response, Unix ms. */
  now_ms: number;
  /** The node's region. */
  region: string;
  /** Traffic of each table. */
  tables: TableTraffic[];
}

/** A node whose commands are counted. */
export interface CountedNode {
  /** The node's id. */
  node: number;
  /** The node's region. */
  region: string;
  /** Its shard, if the cluster has several. */
  shard?: number;
  /** The start of its counts, Unix ms; null if it did not respond, so that its commands are missing. */
  since_ms: number | null;
}

/** The response of `GET /v1/conflicts/ID/current`. */
export interface CurrentValue {
  /** Identifies this value, for the parameter `over` of a restore. */
  context: string;
  /** The record's type; null if it does not exist. */
  kind: string | null;
  /** The value that a restore would replace, or the start of it. For JSON, the whole document. */
  value: Value | null;
  /** Whether `value` is complete. */
  whole: boolean;
}

/** One value of a name. */
export interface DnsRecord {
  /** When a challenge is removed. Only in responses. */
  expires_ms?: number;
  /** The full name. */
  name: string;
  /** Default: 300. */
  ttl_s: number;
  /** The record's type. */
  type: "TXT" | "CAA" | "MX" | "CNAME";
  /** As in a zone file, but without quotes. */
  value: string;
}

/** The response of `/v1/regions/{region}/drain`. */
export interface Drain {
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** Whether traffic and primaries have left, and all writes are replicated. */
  complete: boolean;
  /** The open Redis connections. Null if a node did not answer. */
  connections: number | null;
  /** How long resolvers may still have an answer that names the region. */
  dns_wait_ms: number;
  /** Whether the region is drained. */
  drained: boolean;
  /** Whether clients read or wrote keys in the last two seconds. Null if a node did not answer. */
  in_use: boolean | null;
  /** The tables that have a primary in the region. */
  primaries: string[];
  /** The region's name. */
  region: string;
  /** Whether the drain is complete, and there are no warnings. */
  safe_to_stop: boolean;
  /** The writes that no other region has. Null if a node did not answer. */
  unreplicated_writes: number | null;
  /** What would stop working in other regions if this region stopped now. */
  warnings: string[];
}

/** A `lightcone edge` process. */
export interface Edge {
  /** The IP address from which it connects to the node. */
  host: string;
  /** The address on which it listens. */
  listen: string;
  /** The node's id. */
  node: number;
  /** The node's region. */
  region: string;
  /** Its shard, if the cluster has several. */
  shard?: number;
  /** When it connected to the node, Unix ms. */
  since_ms: number;
  /** Its release. */
  version: string;
}

/** The progress of one erasure. */
export interface Erasure {
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** When the last node had purged, or it failed, Unix ms. */
  ended_ms: number | null;
  /** How many of the keys had a record at the request. Only the response to that request has it. */
  found?: number;
  /** 16 hexadecimal digits. */
  id: string;
  /** The number of keys; 0 in the purge of narrowed placements. */
  keys: number;
  /** The regions that have never stored its tables, so that their backups cannot have the keys. */
  never_in?: string[];
  /** Every node, by id. */
  nodes: NodeProgress[];
  /** When nodes purge at the latest, Unix ms. */
  purge_due_ms: number;
  /** When it was requested, Unix ms. */
  requested_ms: number;
  /** `deleting`, `deleted` (the purge is not due yet), `purging`, `purged` or `failed`. */
  state: "deleting" | "deleted" | "purging" | "purged" | "failed";
  /** The tables of its keys. */
  tables: string[];
}

/** The guarantees that one dial rules out. */
export interface Exclusion {
  /** The dial's name. */
  dial: string;
  /** The guarantees, in words. */
  excludes: string;
  /** Its setting. */
  setting: string;
}

/** The guarantees and costs of a table's dials. */
export interface Explanation {
  /** The region or regions that execute a write. */
  decides: string;
  /** The guarantees that each dial rules out. */
  excludes: Exclusion[];
  /** The number of other regions that may fail while reads are still served. */
  failures_read: number;
  /** The number of other regions that may fail while writes are still acknowledged. */
  failures_write: number;
  /** The least latency in each region that holds the table. */
  floors: Latency[];
  /** The regions that never receive the table's data. */
  not_held_in: string[];
  /** Whether W + R > N. */
  overlap: boolean;
  /** `PA/EL`, `PC/EC`, `PC/EL` or `PA/EC`. */
  pacelc: string;
  /** The meaning of that class for these dials. */
  pacelc_words: string;
  /** R: the regions whose responses make a read. */
  read_answers: number;
  /** The round trips that a read waits for. */
  read_waits: string;
  /** N: the regions that hold the table's records. */
  regions: number;
  /** The writes that are lost if a region fails now. */
  rpo: string;
  /** The writes that are lost if one machine fails now. */
  rpo_machine: string;
  /** The age of the oldest of these writes; null if unknown. */
  rpo_ms: number | null;
  /** The number of acknowledged writes that would be lost with a region; null if unknown. */
  rpo_writes: number | null;
  /** Whether a read sees every acknowledged write. */
  sees_every_write: boolean;
  /** The bytes sent between regions for one write, before compression; null if unknown. */
  wan_bytes_per_write: number | null;
  /** Consequences that may surprise the user. */
  warnings: string[];
  /** W: the regions that hold a write before it is acknowledged. */
  write_acks: number;
  /** The round trips that a write waits for. */
  write_waits: string;
}

/** One series of measurements. */
export interface Figure {
  /** The peer that the series is about, if any. */
  labels: Labels;
  /** What is measured. */
  name: string;
  /** The unit of the values. */
  unit: string;
  /** The values, oldest first; null where none was measured. */
  values: (number | null)[];
}

/** The response of `GET /v1/figures`. */
export interface Figures {
  /** The time of the last value, Unix ms. */
  end_ms: number;
  /** The series. */
  figures: Figure[];
  /** The time between two values. */
  step_ms: number;
}

/** A complete backup. Backups are ordered by their time. */
export interface FinishedBackup {
  /** The size of its data files. */
  bytes: number;
  /** When it was reported, Unix ms. */
  finished_ms: number;
  /** False for an increment. */
  full: boolean;
  /** Its directory, on the machine that ran `lightcone backup`. */
  location: string;
}

/** The frames of one kind from one region to another. */
export interface Flow {
  /** Their size before compression. */
  bytes: number;
  /** Whether the two regions have no jurisdiction in common. */
  crosses_border: boolean;
  /** The number of frames. */
  frames: number;
  /** The sending region. */
  from: string;
  /** `replication`, `transfer`, `request` or `fetch`. */
  reason: string;
  /** A restricted table, or `*` for all data that is not listed by table. */
  table: string;
  /** The receiving region. */
  to: string;
}

/** The consequences of a plan. */
export interface Forecast {
  /** The forecast for programs, as `lightcone plan --json` prints it. */
  forecast: Record<string, unknown>;
  /** The forecast for people. */
  page: Section[];
  /** The plan that was evaluated. */
  plan: string;
}

/** A `lightcone gateway` process. */
export interface Gateway {
  /** The IP address from which it connects to the node. */
  host: string;
  /** The address on which it listens. */
  listen: string;
  /** Its region. */
  region: string;
  /** The time since its last poll. A running gateway polls twice a second. */
  seen_ms_ago: number;
  /** Its service. */
  service: string;
  /** Its shard, if the cluster has several. */
  shard?: number;
  /** Its release. */
  version: string;
}

/** The response of `GET /v1/tables/{table}/history`. */
export interface History {
  /** The number of oldest versions that are no longer kept. */
  forgotten: number;
  /** The versions, oldest first. */
  history: Version[];
  /** The table's name. */
  name: string;
}

/** The one-time token, the invitation's id, and its expiry time. */
export interface Invitation {
  /** The cluster's name. */
  cluster: string;
  /** When the invitation expires, Unix ms. */
  expires_ms: number;
  /** How long the token is valid. */
  expires_s: number;
  /** A prefix of the token's hash. */
  id: string;
  /** The id that the invited node will have. */
  node_id: number;
  /** The tables whose read and write quorums no longer overlap with one more region. */
  overlap_lost: LostOverlap[];
  /** The region of the invited node. */
  region: string;
  /** The token for `lightcone join`. */
  token: string;
}

/** The peer that a series is about. */
export interface Labels {
  /** Its id. */
  node?: number;
  /** Its region. */
  region?: string;
}

/** Median round trips in ms, by client network and region. */
export type Latencies = Record<string, Record<string, number>>;

/** The time that a region's clients wait for other regions. A value is null if it is unknown. */
export interface Latency {
  /** A read, at the speed of light in fibre. */
  read_floor_ms: number | null;
  /** A read, by measured round trips. */
  read_measured_ms: number | null;
  /** The region. */
  region: string;
  /** A write, at the speed of light in fibre. */
  write_floor_ms: number | null;
  /** A write, by measured round trips. */
  write_measured_ms: number | null;
}

/** The response of `GET /v1/latest-backups`. */
export interface LatestBackups {
  /** Every node. */
  nodes: NodeArchive[];
  /** The node's time, Unix ms. */
  now_ms: number;
  /** Every region, also if it has no backup. */
  regions: RegionBackups[];
}

/** A link from one node to another, as measured by the first node. */
export interface Link {
  /** The round trip of light in fibre. */
  floor_ms: number | null;
  /** The first node's region. */
  from: string;
  /** The first node's id. */
  from_node: number;
  /** The maximum age of the other node's writes that the first node lacks. */
  lag_ms: number | null;
  /** The age of these measurements. */
  reported_ms_ago: number;
  /** The measured round trip. */
  rtt_ms: number | null;
  /** The bytes sent since the first node started. */
  sent_bytes: number;
  /** The other node's region. */
  to: string;
  /** The other node's id. */
  to_node: number;
  /** The first node's writes that the other has not confirmed. */
  unconfirmed: number;
  /** Whether the first node hears the other. */
  up: boolean;
}

/** The traffic to one node. */
export interface LinkTraffic {
  /** Bytes on the wire, after compression. */
  bytes: number;
  /** The receiver's id. */
  node: number;
  /** The receiver's region. */
  to: string;
}

/** A table's name, version and dials. */
export interface ListedTable {
  /** Regions that are receiving the table's records. Until the transfer ends, they refuse requests for the table and count towards no quorum. */
  arriving: string[];
  /** Regions that will delete their copy once the arriving regions have the records. */
  leaving: string[];
  /** The table's name. */
  name: string;
  /** The table's dials. The placement is the current one. */
  policy: Policy;
  /** The target of a placement change in progress; null if there is none. */
  target: Placement | null;
  /** Nodes that stand in for the usual primary of a home. Absent in the response to a change. */
  temporary_primaries?: TemporaryPrimary[];
  /** The version of its dials. */
  version: number;
}

/** A point on Earth. */
export interface Location {
  /** Degrees north. */
  latitude: number;
  /** Degrees east. */
  longitude: number;
}

/** A table whose read and write quorums no longer overlap with one more region. */
export interface LostOverlap {
  /** The `read` dial that restores the overlap. */
  read: string;
  /** R: the regions whose responses make a read. */
  read_answers: number;
  /** N, with the new region. */
  regions: number;
  /** The table's name. */
  table: string;
  /** W: the regions that hold a write before it is acknowledged. */
  write_acks: number;
}

/** Measurements of a table. A value is null if it is unknown. */
export interface Measured {
  /** The mean size of a write between regions. */
  entry_bytes: number | null;
  /** The interval of heartbeats between regions. */
  heartbeat_ms: number | null;
  /** In a table with a home: the time of all those waits. */
  lock_wait_ms?: number;
  /** In a table with a home: how often a write has waited for a lock. */
  lock_waits?: number;
  /** In a table with a home: the keys that are locked on this node. */
  locked_keys?: number;
  /** Whether the count was stopped early, so that there may be more. */
  unheld_at_least: boolean;
  /** The age of the oldest of these writes. */
  unheld_ms: number | null;
  /** The writes of this region that no other region holds. */
  unheld_writes: number | null;
}

/** One key of a dry run. Texts are shortened, and bytes that are not UTF-8 are replaced. */
export interface MergeExample {
  /** Why the function failed. */
  error: string | null;
  /** The key. */
  key: string;
  /** The function's result; null if it failed. */
  result: string | null;
  /** The concurrent values, oldest first. */
  versions: string[];
}

/** What a merge function would return for the conflicts that a node has now. */
export interface MergePreview {
  /** The keys for which the function's result differs from the value that readers see now. */
  changed: number;
  /** The keys with different concurrent values for which the function ran. */
  conflicts: number;
  /** The first results and the first failures. */
  examples: MergeExample[];
  /** The keys for which the function failed. */
  failed: number;
  /** True if the dry run stopped at its time limit, before the last key. */
  is_partial: boolean;
}

/** The continuous backup of one node. */
export interface NodeArchive {
  /** null if the node has no archive or did not respond. */
  archive: ArchiveStatus | null;
  /** The node's id. */
  node: number;
  /** The node's region. */
  region: string;
  /** If false, it is unknown whether the node has an archive. */
  responded: boolean;
  /** Its shard, if the cluster has several. */
  shard?: number;
}

/** The verification of one node's log. */
export interface NodeLog {
  /** The number and the hash of the last record, as `NUMBER:HASH`. */
  head: string | null;
  /** The node's id. */
  node: number;
  /** What is wrong with the log. */
  problems: string[];
  /** The number of records; null if the node is unreachable. */
  records: number | null;
  /** The node's region. */
  region: string;
  /** `verified`, `damaged` or `unreachable`. */
  status: string;
  /** The other nodes that hold a hash of this log. */
  witnesses: number[];
}

/** One node's part in an erasure. */
export interface NodeProgress {
  /** The node's id. */
  node: number;
  /** Its region. */
  region: string;
  /** The node's shard, if the cluster has several. */
  shard?: number;
  /** A state of an erasure, or `waiting` (for other nodes), `unreachable`, `exempt` (absent and not awaited) or `removed` (before it had purged). */
  state: string;
  /** What delays the node; often empty. */
  why: string;
}

/** One node, and the addresses at which clients reach it. */
export interface NodeRoute {
  /** The zone of which the node is a name server. */
  dns_zone?: string;
  /** The HTTP listener as `HOST:PORT`, once the node has reported it. */
  http: string | null;
  /** The node's id. */
  id: number;
  /** The Redis listener as `HOST:PORT`, once the node has reported it. */
  resp: string | null;
  /** Whether the node is reachable and serves clients. */
  up: boolean;
}

/** The cluster, as far as one node knows it. */
export interface Overview {
  /** The caller's permissions. */
  access: "full" | "read";
  /** The active alarms, the most severe first. */
  alarms: Alarm[];
  /** The number of its clients. */
  clients: number;
  /** The cluster's name. */
  cluster: string;
  /** Whether this is a dev cluster, in which links can be partitioned and nodes killed. */
  dev_world: boolean;
  /** The number of keys on this node. */
  keys: number;
  /** Every link, from each of its ends. */
  links: Link[];
  /** The id of this node. */
  node: number;
  /** Its time, Unix ms. */
  now_ms: number;
  /** The rates of this node. */
  rates: Rates;
  /** The region of this node. */
  region: string;
  /** The regions that have active nodes. */
  regions: SeenRegion[];
  /** Its release. */
  version: string;
}

/** `everywhere`, or a list of regions. */
export type Placement = string | string[];

/** A table's dials. */
export interface Policy {
  /** `local`, `regions(2)`, `majority`, `all` or `leases`: how many regions must hold a write before it is acknowledged. */
  ack: string;
  /** How long a write may wait for acknowledgements from other regions. */
  ack_timeout_ms: number;
  /** `off`, `lru(512MiB)` or `lfu(512MiB)`: the size above which the least used keys are evicted. */
  cache?: string;
  /** `auto` or `manual`: whether the table has a home, and the strongest `ack` and `failover` that its placement allows, as the cluster grows and shrinks. Auto for new tables; absent means manual. */
  durability?: string;
  /** `manual` or `auto`: whether the table returns to its home by itself after a failover. */
  failback?: string;
  /** `manual`, `auto` or `auto(eu-north, us-east)`: whether the table fails over automatically when its home region fails. */
  failover?: string;
  /** Comma-separated hash fields that are copied to every region, or `none`. */
  global_fields?: string;
  /** `on` or `off`: whether keys that begin with `{name}:` or `{name:` belong to the table. On for new tables; absent means off. */
  hash_tags?: string;
  /** `opaque` or `any`: whether global fields are copied only for numeric and hexadecimal ids. */
  key_names?: string;
  /** The maximum age of entries in the conflict ledger, in seconds. */
  ledger_age_max_s: number;
  /** The size limit of the conflict ledger, in bytes. */
  ledger_bytes_max: number;
  /** `typed`, `lww`, `siblings`, `max`, `min`, `union`, `json(items: union by sku, qty: max)` or `lua(SOURCE)`. */
  merge: string;
  /** `refuse` or `forward`: what a region outside the placement does with other commands. */
  outside?: string;
  /** `on` or `off`: whether writes to keys outside the table's partitions are refused. */
  partitioned?: string;
  /** The regions that store the table. */
  placement: Placement;
  /** `eventual`, `causal`, `session`, `bounded(500ms)`, `quorum(2)` or `strong`. */
  read: string;
  /** `manual`, `auto` or `auto(20m)`: whether the home moves to the region that has had most writes, by default for 5 minutes. */
  rehome?: string;
  /** How long a read may wait to meet its consistency level. */
  wait_ms: number;
  /** A jurisdiction that every region of the placement must be in, or `anywhere`. */
  within?: string;
  /** `any`, `home(HOME)`, `consensus` or `consensus(HOME)`: where a write may be executed. */
  writers: string;
}

/** A preset, with its dials for this cluster's regions. */
export interface Preset {
  /** Its purpose. */
  about: string;
  /** Whether this cluster can give its guarantees. */
  available: boolean;
  /** Its dials. */
  dials: Policy;
  /** Well-known systems that work this way. */
  known_for: string;
  /** Its name. */
  name: string;
  /** Why it cannot, and the nearest dials that are possible. */
  refusal: string | null;
  /** Whether that may change: `not_yet` or `contradiction`. */
  why: string | null;
}

/** The response of `GET /v1/proxies`. */
export interface Proxies {
  /** The connected edges. */
  edges: Edge[];
  /** The gateways that have polled a node of their region in the last ten minutes. */
  gateways: Gateway[];
  /** The nodes that did not respond. Their gateways and edges may be missing. */
  silent_nodes: SilentNode[];
}

/** The rates of one node. A rate is null until it has been measured. */
export interface Rates {
  /** Clients' commands. */
  commands_per_s: number | null;
  /** Conflicts. */
  conflicts_per_s: number | null;
  /** Bytes sent to other regions. */
  wan_bytes_per_s: number | null;
  /** Writes that the node executed. */
  writes_per_s: number | null;
}

/** The guarantees that a request received. */
export interface Receipt {
  /** For a write that another region executed: its name. */
  "decided-by"?: string | null;
  /** The fallback that was used instead of the requested level. */
  fallback: string | null;
  /** The acknowledgement level that the write reached before the response; empty for a read. */
  level: string;
  /** Where the read was served; empty for a write. */
  read: string;
  /** The regions that took part. */
  regions: string[];
  /** The maximum staleness of the result; null if unknown. */
  staleness_ms: number | null;
  /** The time spent waiting for other regions, or for the session's writes. */
  waited_ms: number;
  /** The bytes sent between regions before the response. */
  wan_bytes: number;
}

/** A record of any type. */
export interface StoredRecord {
  /** For a string: the value to send in If-Match to replace exactly the version that was read. */
  context?: string;
  /** The key within the table. */
  key: Value;
  /** With `limit` or `cursor`: the number of elements in the whole collection. */
  length?: number;
  /** Where the next page starts; null after the last. */
  next?: string | null;
  /** For a string with several concurrent values: all of those values. */
  siblings?: Sibling[];
  /** Milliseconds until the record expires; null if it has no expiry. */
  ttl_ms: number | null;
  /** The record's type. */
  type: "string" | "hash" | "list" | "set" | "zset" | "stream" | "ReJSON-RL";
  /** A string's value; a JSON document's text; a hash's fields; a list's elements; a set's members; a sorted set's members with scores; a stream's entries, each with `id` and `fields`, a list of pairs. */
  value: unknown;
}

/** A region with its nodes. */
export interface Region {
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** Its jurisdictions, sorted. */
  jurisdictions: string[];
  /** Degrees north, if they are configured. */
  latitude: number | null;
  /** Degrees east, if they are configured. */
  longitude: number | null;
  /** Its name. */
  name: string;
  /** Its nodes, including those that have left. */
  nodes: RegionNode[];
}

/** The newest backups that `lightcone backup` has reported for a region. */
export interface RegionBackups {
  /** When the newest full backup was finished, Unix ms. */
  full_ms: number | null;
  /** The newest backup of either kind. */
  latest: FinishedBackup | null;
  /** The region's name. */
  region: string;
  /** Its shard, if the cluster has several. */
  shard?: number;
}

/** A node in the catalogue. */
export interface RegionNode {
  /** Its link address. */
  address: string;
  /** Its id. */
  node_id: number;
  /** Whether it ever started. Nodes of early releases do not say. */
  started: boolean | null;
  /** `active`; `joining` until it has the data; `behind` while it may lack commits; or `left`. */
  state: string;
  /** Its zone; null while it is not known. */
  zone: string | null;
}

/** One region in the route map. */
export interface RegionRoute {
  /** Whether the region is drained, even if it is also down. */
  drained: boolean;
  /** `healthy`, `degraded`, `draining` or `down`. */
  health: string;
  /** Its jurisdictions. */
  jurisdictions: string[];
  /** The age of the oldest write that the region may lack; null if unknown. */
  lag_ms: number | null;
  /** Its location, if it is configured. */
  location: Location | null;
  /** The region's nodes. */
  nodes: NodeRoute[];
  /** The round trip from this node, while it has a link to this other region. */
  rtt_ms?: number;
  /** The health of the services that run in the region. */
  services: Record<string, ServiceHealth>;
  /** From 0 to 100. */
  weight: number;
  /** Why the region is not healthy; empty if it is. */
  why: string;
}

/** The writes that would be lost with a region. */
export interface RegionRpo {
  /** False if the region does not respond. The other fields then show its last report. */
  known: boolean;
  /** The time now, Unix ms. */
  now_ms: number;
  /** When the oldest of these writes was executed, Unix ms. */
  oldest_ms: number | null;
  /** The region's name. */
  region: string;
  /** The time of the region's last report, Unix ms; null if there was none. */
  said_ms: number | null;
  /** The tables that have such writes. */
  tables: TableRpo[];
  /** The number of writes; null if it is unknown. */
  writes: number | null;
}

/** The response of `GET /v1/regions`. */
export interface Regions {
  /** Every region. */
  regions: Region[];
  /** The names of the remote regions; absent if there are none. */
  remote_regions?: string[];
}

/** The response to a replay. */
export interface Replayed {
  /** Nothing was replayed, because the request had `check`. */
  checked?: boolean;
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** The error of a command that failed while others were applied. */
  error?: string;
  /** `earlier write` if nothing was replayed, because an earlier stranded write appends to the same key. */
  held_back?: string;
  /** The write's id. */
  id: string;
  /** The operations that cannot be replayed, for example because their values were set again later. If there is one, the write stays on the list, and no part of it was applied unless the response has an `error`. */
  left_out: StrandedOperation[];
  /** How many commands were run. */
  replayed: number;
  /** Nothing was replayed, because the client has already repeated the write. */
  retried?: boolean;
  /** The table's name. */
  table: string;
}

/** One group, over the sources that have released it. */
export interface ReportGroup {
  /** The sum of the rounded counts. */
  count: number;
  /** The rounded count of each source that has released this group. */
  counts: Record<string, number>;
  /** null if the report has no sum, or a source has withheld it. */
  sum: number | null;
  /** The value of the field `group_by`; null for records without it. */
  value: string | null;
}

/** The state of one table or partition in a report. */
export interface ReportSource {
  /** The region that computed it. */
  computed_in: string | null;
  /** When its result was computed, Unix ms. */
  computed_ms: number | null;
  /** The regions that hold it. */
  regions: string[];
  /** `current`, `outdated` (a newer result is overdue), `missing` or `failed`. */
  state: "current" | "outdated" | "missing" | "failed";
  /** Its name. */
  table: string;
  /** Why it has no result. */
  why: string;
  /** Whether it has withheld groups; null without a result. */
  withheld: boolean | null;
}

/** What a node uses of its machine. A value is null if it is unknown. */
export interface Resources {
  /** Its records and its journal. */
  disk_bytes: number;
  /** Free space where its data directory is. */
  disk_free_bytes: number | null;
  /** The memory of its machine or container. */
  machine_memory_bytes: number | null;
  /** Resident memory. */
  memory_bytes: number | null;
  /** Processor time in the last seconds, in percent of one core. */
  processor_percent: number | null;
}

/** One role. */
export interface Role {
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** The name. */
  name: string;
  /** The rules. */
  rules: string;
}

/** The cluster as one node sees it. */
export interface RouteMap {
  /** The version of the catalogue that the map was made from. */
  catalogue_version: number;
  /** Whether this node hears fewer than half of the regions. */
  isolated: boolean;
  /** The round trips that clients have reported. */
  latencies: Latencies;
  /** The operator's DNS records. */
  records?: DnsRecord[];
  /** The region of this node. */
  region: string;
  /** All regions, by name. */
  regions: Record<string, RegionRoute>;
  /** The declared services, by name. */
  services: Record<string, Service>;
  /** All tables, by name. */
  tables: Record<string, TableRoute>;
  /** A hash of everything but the lags and the regions' round trips. */
  version: number;
}

/** The response of `GET /v1/rpo`. */
export interface Rpo {
  /** The requested region, or all. */
  regions: RegionRpo[];
}

/** Sends some clients to one region. */
export interface Rule {
  /** A country code or a network. */
  from: string;
  /** Their region. */
  region: string;
}

/** A part of a forecast's page. */
export interface Section {
  /** The table's headings; empty if there is no table. */
  headings: string[];
  /** Sentences before the table. */
  intro: string[];
  /** Sentences after the table. */
  notes: string[];
  /** A cell for each heading. */
  rows: string[][];
  /** Its heading. */
  title: string;
}

/** A node, as another node sees it. */
export interface SeenNode {
  /** Its id. */
  node: number;
  /** Whether it is reachable. */
  reachable: boolean;
  /** The age of its last report; null if there was none. */
  reported_ms_ago: number | null;
  /** Its use of the machine; absent while it is unreachable, and for nodes of earlier releases. */
  resources?: Resources;
  /** Whether it accepts writes; null if unknown. */
  takes_writes: boolean | null;
  /** Its problem; empty if it has none. */
  trouble: string;
  /** Its zone; null while it is not known. */
  zone: string | null;
}

/** A region, as one node sees it. */
export interface SeenRegion {
  /** Its jurisdictions, sorted. */
  jurisdictions: string[];
  /** Degrees north, if they are known. */
  latitude: number | null;
  /** Degrees east, if they are known. */
  longitude: number | null;
  /** Its name. */
  name: string;
  /** Its active nodes. */
  nodes: SeenNode[];
  /** Whether one of its nodes is reachable. */
  reachable: boolean;
  /** `active` or `never started`. */
  state: string;
}

/** The declaration of a service. */
export interface Service {
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** The name that the DNS server answers for. */
  dns_name: string | null;
  /** The addresses (`IP:PORT`) that users connect to, by region. */
  endpoints: Record<string, string[]>;
  /** The addresses (`HOST:PORT`) at which gateways reach each other, by region. */
  gateways: Record<string, string[]>;
  /** A region whose routing lag is greater is degraded. */
  lag_ms_max: number;
  /** For a region, the percentages of its clients that other regions take when it fails. */
  lost_to: Record<string, Record<string, number>>;
  /** The order of the `failover` policy. */
  order: string[];
  /** How regions of equal health are ordered. */
  policy: "nearest" | "latency" | "weighted" | "failover";
  /** `/PATH`, `:PORT/PATH`, `https://HOST/PATH`, `http://HOST/PATH` or `tcp`. */
  probe: string | null;
  /** Clients that go to a fixed region while it is healthy. */
  rules: Rule[];
  /** The TTL of DNS answers. */
  ttl_s: number;
  /** Weights from 0 to 100, by region. */
  weights: Record<string, number>;
  /** The regions and jurisdictions that may serve users. Empty means all. */
  within: string[];
}

/** The health of one service in one region. */
export interface ServiceHealth {
  /** The endpoints that fail their probe. */
  failing: string[];
  /** `healthy`, `degraded`, `draining` or `down`. */
  health: string;
  /** From 0 to 100. It is lower while traffic returns after failed probes. */
  weight: number;
  /** Why the service is not healthy here; empty if it is. */
  why: string;
}

/** One of several concurrent values. */
export interface Sibling {
  /** The id of its write. */
  dot: string;
  /** When it was written, Unix ms. */
  time_ms: number;
  /** The value. */
  value: Value;
}

/** One write of a conflict. */
export interface Side {
  /** Its timestamp, Unix ms. */
  at_ms: number;
  /** The write's id. */
  dot: string;
  /** The region that made it. */
  region: string;
  /** The replica that made it. */
  replica: string;
  /** Its value, or the start of it. */
  value: Value;
  /** The size of the whole value. */
  value_bytes: number;
  /** Whether the ledger has the whole value, so that it can be restored. */
  whole: boolean;
}

/** A node that did not respond. */
export interface SilentNode {
  /** The node's id. */
  node: number;
  /** The node's region. */
  region: string;
  /** Its shard, if the cluster has several. */
  shard?: number;
}

/** The response of `GET /v1/sql/databases`. */
export interface SqlDatabases {
  /** Their names. */
  databases: string[];
  /** Those to which the caller may connect. It can include `postgres` before its first client has created it. */
  usable: string[];
}

/** An error or a notice. */
export interface SqlMessage {
  /** The SQLSTATE. */
  code: string;
  /** More about it. */
  detail: string | null;
  /** The next step. */
  hint: string | null;
  /** The problem. */
  message: string;
  /** A character of the query, counted from 1. */
  position: number | null;
}

/** The result of one statement. */
export interface SqlResult {
  /** The names of the columns. */
  columns: string[];
  /** Values in PostgreSQL's text form. */
  rows: (string | null)[][];
  /** Such as `UPDATE 3`. */
  tag: string;
  /** Whether the last rows are left out. */
  truncated: boolean;
}

/** The response of `POST /v1/sql/queries`. */
export interface SqlResults {
  /** The error that has ended the query. */
  error: SqlMessage | null;
  /** Notices and warnings. */
  notices: SqlMessage[];
  /** Whether the error leaves it unknown what was committed. */
  outcome_unknown: boolean;
  /** One for each statement before the error. */
  results: SqlResult[];
  /** Whether the results after the last `COMMIT` were rolled back, by an error or by a missing `COMMIT`. */
  rolled_back: boolean;
  /** The time of the whole session. */
  took_ms: number;
}

/** The session of one client. */
export interface SqlSession {
  /** The client's address; null over HTTP, or if the caller may not see it. */
  address: string | null;
  /** Its `application_name`. */
  application: string;
  /** The sessions whose locks it waits for. */
  blocked_by: number[];
  /** Its number, as in `pg_stat_activity`. */
  pid: number;
  /** How far an index build or a `COPY` is. */
  progress: string | null;
  /** Its current or last statement. */
  query: string;
  /** The region of the node that serves the client. */
  region: string | null;
  /** Such as `idle in transaction`. */
  state: string;
  /** The age of its open transaction. */
  transaction_ms: number | null;
  /** Its user. */
  user: string;
}

/** The response of `GET /v1/sql/databases/NAME/sessions`. */
export interface SqlSessions {
  /** At most 300, the oldest transaction first. */
  sessions: SqlSession[];
  /** The nodes whose sessions are unknown. */
  silent: SilentNode[];
  /** Whether the last sessions are left out. */
  truncated: boolean;
}

/** The executions of one statement. */
export interface SqlStatement {
  /** All executions. */
  calls: number;
  /** The clients' database. */
  database: string;
  /** Those that have failed. */
  errors: number;
  /** The longest one. */
  max_ms: number;
  /** The text, with `?` for each value. */
  query: string;
  /** The region to which they have connected. */
  region: string;
  /** The round trips of all executions. */
  round_trips: number;
  /** The time of all executions. */
  total_ms: number;
  /** Their user. */
  user: string;
}

/** One effect of a write. Its fields depend on `operation`. */
export interface StrandedOperation {
  /** The amount of the increment. */
  by?: string;
  /** When the key expires, Unix ms; null if it has no expiry. */
  expires_ms?: number | null;
  /** The field, member or JSON path; null for a string. */
  field?: Value | null;
  /** In a replay: the key has another type now. */
  has_other_type?: boolean;
  /** In a replay: the key belongs to another shard. */
  in_other_shard?: boolean;
  /** The full key; absent for `clear`. */
  key?: Value;
  /** Such as `set`, `increment`, `remove`, `remove several`, `delete`, `expire`, `clear`, `append`, `remove_range`, `update` or `command`. */
  operation: string;
  /** In a replay: the write is a part of a copy or a renaming. */
  part_of_copy?: boolean;
  /** The record's type, such as `string`, `hash` or `ReJSON-RL`. */
  type?: string;
  /** The value that was set: text for a score, null for a member of a set. */
  value?: Value | null;
  /** For `command`: its name and arguments. */
  words?: Value[];
}

/** An entry in the value of a stream. */
export interface StreamEntry {
  /** Names with their values. */
  fields: [Value, Value][];
  /** The entry's id. */
  id: string;
}

/** Name, version and dials. The response for a single table also has an explanation and measurements. */
export interface Table {
  /** Regions that are receiving the table's records. Until the transfer ends, they refuse requests for the table and count towards no quorum. */
  arriving: string[];
  /** False if the table already had these dials and primaries. */
  changed?: boolean;
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** The number of keys whose concurrent values were collapsed. */
  collapsed_keys?: number;
  /** The temporary primaries that this change has ended. */
  ended_temporary_primaries?: TemporaryPrimary[];
  /** The guarantees and costs of the dials. */
  explanation: Explanation;
  /** The guarantees of a single Redis that the table gives up by this request. */
  gives_up?: string[];
  /** Regions that will delete their copy once the arriving regions have the records. */
  leaving: string[];
  /** Measurements of this node. */
  measured: Measured;
  /** The table's name. */
  name: string;
  /** Regions that never receive the table's data. */
  not_held_in: string[];
  /** The table's dials. The placement is the current one. */
  policy: Policy;
  /** With `rehome=auto`: the trend of the table's writes, and its last automatic move. */
  rehoming?: string;
  /** Regions that are now deleting their copy. */
  removes_copies_in?: string[];
  /** The target of a placement change in progress; null if there is none. */
  target: Placement | null;
  /** Nodes that stand in for the usual primary of a home. Absent in the response to a change. */
  temporary_primaries?: TemporaryPrimary[];
  /** The version of its dials. */
  version: number;
  /** In a dry run: whether the dials or the primaries would change. */
  would_change?: boolean;
  /** What a change of merge would collapse. */
  would_collapse?: Collapse;
  /** In a dry run of a merge function: its results. */
  would_merge?: MergePreview;
  /** Regions that would delete their copy immediately. */
  would_remove_copies_in?: string[];
}

/** A table that has had a failover, and whose placement excludes this region. */
export interface TableElsewhere {
  /** The regions that can list the table's stranded writes. */
  regions: string[];
  /** The table's name. */
  table: string;
}

/** The commands of one table, without those that were refused because of a client's error. */
export interface TableOutcomes {
  /** Commands that failed through no fault of the client. */
  failed: number;
  /** Commands that succeeded. */
  succeeded: number;
  /** The table's name. */
  table: string;
}

/** The placement and the primaries of one table. */
export interface TableRoute {
  /** Whether keys such as `{table}:1` belong to the table. */
  hash_tags: boolean;
  /** For each home, the region that has its primary now. */
  primaries: Record<string, string>;
  /** The regions that hold the table; null if it is placed everywhere. */
  regions: string[] | null;
  /** As in the `writers` dial. */
  writers: string;
}

/** The writes of one table that would be lost with a region. */
export interface TableRpo {
  /** Whether the count was stopped early, so that there may be more. */
  at_least: boolean;
  /** The number of their keys. */
  keys: number;
  /** The keys, if the request asked for them. */
  names?: Value[];
  /** When the oldest of these writes was executed, Unix ms. */
  oldest_ms: number | null;
  /** The table's name. */
  table: string;
  /** No other region has the table, so all of it would be lost. */
  whole_table: boolean;
  /** The number of writes; null if it is unknown. */
  writes: number | null;
}

/** The size of one table. */
export interface TableSize {
  /** Keys, values and their metadata, before compression and without indexes. */
  bytes: number;
  /** The number of keys. */
  records: number;
  /** The table's name. */
  table: string;
}

/** The response of `GET /v1/table-sizes`. */
export interface TableSizes {
  /** When the last count ended, Unix ms; null until the first count ends. */
  counted_ms: number | null;
  /** Whether a count is running. */
  counting: boolean;
  /** The tables that this region stores, as of the last count. */
  tables: TableSize[];
}

/** The traffic of one table. */
export interface TableTraffic {
  /** The table's budget, if it has one. */
  budget_bytes_per_month: number | null;
  /** An estimate, before compression. */
  bytes: number;
  /** The table's name. */
  table: string;
  /** Writes that this node executed. */
  writes: number;
}

/** The response of `GET /v1/tables`. */
export interface Tables {
  /** Every table. */
  tables: ListedTable[];
}

/** A node that executes the writes of a home region in place of the region's usual primary. */
export interface TemporaryPrimary {
  /** The home region, as it was declared. */
  home: string;
  /** The usual primary of the home region. */
  home_node: number;
  /** The home to name in order to return the table. */
  move_to: string;
  /** The temporary primary. */
  node: number;
  /** The temporary primary's region. */
  region: string;
  /** True if the table returns to the usual primary without an operator. */
  returns: boolean;
  /** The table's name. */
  table: string;
}

/** One user. */
export interface User {
  /** The cluster's name, in the response to a change. */
  cluster?: string;
  /** Whether the user can sign in. */
  enabled: boolean;
  /** The name. */
  name: string;
  /** Whether this node accepts any password. It does not while a node has a password file. */
  nopass: boolean;
  /** The generated password, only in the response that created it. It is never shown again. */
  password?: string;
  /** The number of passwords. Those in the nodes' files count for the default user. */
  passwords: number;
  /** The names of the user's roles. */
  roles: string[];
  /** The user's own rules. */
  rules: string;
}

/** The response to `GET /v1/users`. */
export interface Users {
  /** All roles, by name. */
  roles: Role[];
  /** All users, by name. */
  users: User[];
}

/** Bytes: a string where they are UTF-8, base64 where they are not. */
export type Value = string | { base64: string };

/** One version of a table's dials. */
export interface Version {
  /** When it was made, Unix ms. */
  at_ms: number;
  /** Who made it. */
  by: string;
  /** Whether the table was dropped. */
  dropped: boolean;
  /** The note that came with the change. */
  note: string;
  /** The dials; null if the table was dropped. */
  policy: Policy | null;
  /** The target of a placement change that was in progress. */
  target: Placement | null;
  /** Its number. */
  version: number;
}

/** The current state of a dev cluster. */
export interface World {
  /** All pairs of nodes. */
  links: WorldLink[];
  /** The nodes, in the order of their regions. */
  regions: WorldNode[];
}

/** A link between two nodes. */
export interface WorldLink {
  /** The region at one end. */
  a: string;
  /** The node's number there; absent where each region has one node. */
  a_node?: number;
  /** The region at the other end. */
  b: string;
  /** The node's number there; absent likewise. */
  b_node?: number;
  /** Whether the link is cut. */
  cut: boolean;
  /** The round trip of light in fibre over this distance. */
  floor_ms: number;
  /** The probability that a datagram is lost. */
  loss_percent: number;
  /** The current round trip. */
  rtt_ms: number;
  /** The shard of both nodes; absent in a cluster without shards. */
  shard?: number;
  /** The round trip without faults. */
  usual_rtt_ms: number;
}

/** A node's process. */
export interface WorldNode {
  /** The directory with the node's data, certificates and log. */
  directory: string;
  /** The port of the HTTP listener. */
  http_port: number;
  /** The node's number within its region, from 1; absent where each region has one node. */
  node?: number;
  /** The node's id. */
  node_id: number;
  /** The process id while the process runs. */
  pid: number | null;
  /** The place from which the region's distances are measured. */
  place: string;
  /** The state of the process. */
  process: "running" | "killed" | "ended";
  /** The region. */
  region: string;
  /** The port of the RESP listener. */
  resp_port: number;
  /** The node's shard; absent in a cluster without shards. */
  shard?: number;
  /** The port of the SQL listener, if there is one. */
  sql_port?: number;
  /** The node's zone, if it has one. */
  zone?: string;
}

/** A write that a failover discarded. */
export interface WriteOfLostHome {
  /** The write as readable commands. Long arguments are truncated. Absent from an unpaged list above 2 MiB, and from an older node's response. */
  commands?: string[];
  /** When the primary executed the write, Unix ms. */
  decided_ms: number;
  /** Identifies the write within its table. */
  id: string;
  /** The write's effects, in the format of `GET /v1/stranded`. Their fields depend on the operation. */
  operations: StrandedOperation[];
  /** The table's name. */
  table: string;
}

/** The response of `GET /v1/stranded-writes`: one page. */
export interface WritesOfLostHomes {
  /** `after` for the next page; null on the last page. An older node sends the whole list at once. */
  next: string | null;
  /** The tables that this region cannot list. An older node does not report them. */
  tables_elsewhere: TableElsewhere[];
  /** The writes, oldest first. */
  writes: WriteOfLostHome[];
}
