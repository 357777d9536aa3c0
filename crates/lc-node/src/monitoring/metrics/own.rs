//! The metrics of the node itself, by what they are about.

use std::sync::atomic::Ordering;

use super::{Metric, Section, Severity, counter, gauge};

/// Every metric that has one value for each node.
pub(super) const METRICS: &[Metric] = &[
    gauge(Section::Writes, "lightcone_uptime_seconds", "Seconds since the node started.", |_, status| {
        Some(status.uptime_s as f64)
    }),
    gauge(Section::Writes, "lightcone_takes_writes", "1 while the node accepts writes.", |_, status| {
        Some(f64::from(u8::from(status.takes_writes)))
    })
    .alert_rule(
        "RejectingWrites",
        Severity::Critical,
        "{} == 0",
        "1m",
        "is rejecting writes: `lightcone status` shows the cause",
    ),
    counter(Section::Writes, "lightcone_entries_decided_total", "Writes committed on this node.", |_, status| {
        Some(status.counters.entries_decided as f64)
    }),
    counter(Section::Writes, "lightcone_entry_bytes_decided_total", "Bytes of writes committed on this node.", |_, status| {
        Some(status.counters.entry_bytes_decided as f64)
    }),
    counter(
        Section::Writes,
        "lightcone_entries_applied_total",
        "Writes from other replicas applied on this node.",
        |_, status| Some(status.counters.entries_applied as f64),
    ),
    counter(
        Section::Writes,
        "lightcone_entries_from_the_future_total",
        "Replicated writes rejected because their timestamps are too far in the future.",
        |_, status| Some(status.counters.entries_from_the_future as f64),
    )
    .alert_rule(
        "WritesFromTheFuture",
        Severity::Warning,
        "increase({}[10m]) > 0",
        "0m",
        "is rejecting writes with future timestamps: a clock is wrong",
    ),
    counter(
        Section::Writes,
        "lightcone_entries_put_off_total",
        "Replicated writes deferred because the journal or a flush was behind. Their sender retransmits them.",
        |_, status| Some(status.counters.entries_put_off as f64),
    ),
    counter(
        Section::Writes,
        "lightcone_entries_incomplete_total",
        "Writes applied without records that only a failed region had.",
        |_, status| Some(status.counters.entries_incomplete as f64),
    )
    .alert_rule(
        "IncompleteWrites",
        Severity::Warning,
        "increase({}[1h]) > 0",
        "0m",
        "applied writes without records that only a failed region had",
    ),
    counter(
        Section::Writes,
        "lightcone_alarms_total",
        "Invariant violations detected. Investigate any value above 0.",
        |_, status| Some(status.counters.alarms as f64),
    )
    .alert_rule(
        "InvariantViolated",
        Severity::Critical,
        "{} > 0",
        "0m",
        "detected an invariant violation: keep its log and its data directory",
    ),
    gauge(Section::Clients, "lightcone_clients", "Connected clients.", |_, status| Some(status.clients as f64)),
    counter(Section::Clients, "lightcone_commands_total", "Commands executed.", |node, _| {
        Some(node.clients.commands.load(Ordering::Relaxed) as f64)
    }),
    counter(
        Section::Clients,
        "lightcone_messages_published_total",
        "Pub/sub messages that clients published on this node.",
        |node, _| Some(node.messages.published.load(Ordering::Relaxed) as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_messages_delivered_total",
        "Pub/sub messages delivered to subscribers on this node.",
        |node, _| Some(node.messages.delivered.load(Ordering::Relaxed) as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_messages_dropped_total",
        "Pub/sub messages dropped because of a partition or a full buffer, counted once for each node or disconnected subscriber that missed them.",
        |node, _| Some(node.messages.dropped.load(Ordering::Relaxed) as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_fetches_served_total",
        "Requests that this node has executed for regions outside the placement of their tables.",
        |node, _| Some(node.fetches.served.load(Ordering::Relaxed) as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_frames_withheld_total",
        "Frames for other nodes that the placement check dropped. A few are normal while a placement changes.",
        |node, _| Some(node.frames_withheld.load(Ordering::Relaxed) as f64),
    ),
    gauge(
        Section::Clients,
        "lightcone_commands_blocked",
        "Blocking commands that wait at this node for an element, including those that other nodes have forwarded.",
        |node, _| Some(node.member.read().waiting_clients() as f64),
    ),
    gauge(Section::Clients, "lightcone_requests_waiting", "Commands waiting for other regions.", |node, _| {
        Some(node.member.read().pending_requests() as f64)
    })
    .alert_rule(
        "RequestsQueued",
        Severity::Warning,
        "{} > 100",
        "5m",
        "has many commands waiting for other regions",
    ),
    gauge(Section::Clients, "lightcone_writes_waiting", "Writes waiting for the journal's disk.", |_, status| {
        Some(status.memory.writes_waiting as f64)
    }),
    gauge(
        Section::Clients,
        "lightcone_client_buffers_bytes",
        "Memory used by large requests and replies of Redis clients.",
        |_, status| Some(status.memory.client_buffers_bytes as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_writes_waited_total",
        "Writes that waited for the journal's disk.",
        |_, status| Some(status.pressure.writes_waited as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_writes_refused_total",
        "Writes rejected because the journal's disk could not keep up.",
        |_, status| Some(status.pressure.writes_refused as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_sign_ins_failed_total",
        "Wrong passwords and tokens from Redis, SQL and HTTP clients.",
        |node, _| Some(node.sign_ins().failures() as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_clients_refused_total",
        "Client connections rejected because the connection limit was reached.",
        |_, status| Some(status.pressure.clients_refused as f64),
    )
    .alert_rule(
        "RefusingClients",
        Severity::Critical,
        "increase({}[5m]) > 0",
        "0m",
        "is refusing clients at its connection limit",
    ),
    gauge(Section::Records, "lightcone_keys", "Keys that exist.", |_, status| Some(status.keys as f64)),
    counter(Section::Records, "lightcone_keys_expired_total", "Expired keys that were deleted.", |_, status| {
        Some(status.counters.keys_expired as f64)
    }),
    counter(
        Section::Records,
        "lightcone_laggards_helped_total",
        "Read repairs: times that a quorum read found a region behind and sent it the missing writes.",
        |_, status| Some(status.counters.laggards_helped as f64),
    ),
    gauge(Section::Records, "lightcone_keys_ended", "Expired keys that have not been deleted yet.", |_, status| {
        Some(status.keys_ended as f64)
    }),
    counter(
        Section::Records,
        "lightcone_keys_removed_early_total",
        "Expired keys that were deleted or replaced although another region may have extended their TTL in time.",
        |_, status| Some(status.counters.keys_removed_early as f64),
    )
    .alert_rule(
        "KeysExpiredEarly",
        Severity::Warning,
        "increase({}[1h]) > 0",
        "0m",
        "deleted expired keys before every region had confirmed their expiry",
    ),
    gauge(
        Section::Records,
        "lightcone_records_arriving",
        "1 while a state transfer from another region is in progress. `lightcone status` shows the reason.",
        |_, status| Some(f64::from(u8::from(status.filling.is_some()))),
    )
    .alert_rule(
        "StateTransferSlow",
        Severity::Warning,
        "{} == 1",
        "6h",
        "has had a state transfer in progress for hours",
    ),
    gauge(
        Section::Records,
        "lightcone_records_arriving_bytes",
        "Bytes received so far in the current state transfer. Absent if no transfer is in progress.",
        |_, status| status.filling.as_ref().map(|filling| filling.bytes as f64),
    ),
    gauge(
        Section::Records,
        "lightcone_records_arriving_share_left",
        "Remaining fraction of the current state transfer, from 0 to 1. Absent while unknown.",
        |_, status| status.filling.as_ref().and_then(|filling| filling.share_left),
    ),
    gauge(
        Section::Records,
        "lightcone_diverged_regions",
        "Nodes that have applied the same writes as this node but have different records. Any value above 0 requires a repair.",
        |_, status| Some(status.diverged.len() as f64),
    )
    .alert_rule(
        "RegionsDiverged",
        Severity::Critical,
        "{} > 0",
        "0m",
        "has diverged from a region that applied the same writes",
    ),
    counter(
        Section::Records,
        "lightcone_catch_ups_total",
        "Times that this node caught up by state transfer.",
        |_, status| Some(status.counters.catch_ups as f64),
    ),
    counter(Section::Records, "lightcone_merges_total", "State transfers whose records were merged with this node's records.", |_, status| {
        Some(status.counters.merges as f64)
    }),
    counter(Section::Records, "lightcone_repairs_total", "Repairs that completed successfully.", |_, status| {
        Some(status.counters.repairs as f64)
    }),
    counter(
        Section::Records,
        "lightcone_repaired_stretches_total",
        "Ranges of about four records that repairs replaced.",
        |_, status| Some(status.counters.repaired_stretches as f64),
    ),
    counter(
        Section::Records,
        "lightcone_divergences_total",
        "Times that another node was found to have divergent records.",
        |_, status| Some(status.counters.divergences as f64),
    ),
    counter(Section::Records, "lightcone_recounts_total", "Completed scrubs of all rows.", |_, status| {
        Some(status.counters.recounts as f64)
    }),
    counter(
        Section::Records,
        "lightcone_recounts_differed_total",
        "Scrubs that found rows that differ from the data written. Any value above 0 requires a repair.",
        |_, status| Some(status.counters.recounts_differed as f64),
    )
    .alert_rule(
        "ScrubFoundCorruption",
        Severity::Critical,
        "increase({}[1d]) > 0",
        "0m",
        "found corrupt rows in a scrub",
    ),
    counter(Section::Disk, "lightcone_journal_syncs_total", "Journal syncs.", |_, status| {
        Some(status.counters.syncs as f64)
    }),
    gauge(Section::Disk, "lightcone_journal_bytes", "Bytes of journal on disk.", |_, status| {
        Some(status.journal_bytes as f64)
    }),
    gauge(Section::Disk, "lightcone_store_bytes", "Bytes of records on disk.", |_, status| {
        Some(status.store_bytes as f64)
    }),
    counter(Section::Disk, "lightcone_bucket_fetches_total", "Fetches of rows from the bucket or its disk cache.", |_, status| {
        Some(status.bucket.as_ref().map_or(0, |bucket| bucket.fetches) as f64)
    }),
    gauge(Section::Disk, "lightcone_bucket_fetches_running", "Fetches of rows that wait for the bucket.", |_, status| {
        Some(status.bucket.as_ref().map_or(0, |bucket| bucket.fetches_running) as f64)
    }),
    counter(
        Section::Disk,
        "lightcone_bucket_blocking_fetches_total",
        "Fetches of rows for which all clients of the node had to wait.",
        |_, status| Some(status.bucket.as_ref().map_or(0, |bucket| bucket.blocking_fetches) as f64),
    ),
    counter(Section::Disk, "lightcone_flushes_total", "Flushes of rows to the store.", |_, status| {
        Some(status.counters.flushes as f64)
    }),
    gauge(Section::Disk, "lightcone_disk_free_bytes", "Free disk space available to the node.", |_, status| {
        status.disk.free_bytes.map(|value| value as f64)
    })
    .alert_rule(
        "DiskFillingUp",
        Severity::Warning,
        "predict_linear({}[6h], 86400) < 0",
        "30m",
        "will have a full disk within a day",
    ),
    gauge(Section::Disk, "lightcone_journal_oldest_seconds", "Age of the oldest retained journal entry.", |_, status| {
        status.journal.oldest_s.map(|value| value as f64)
    }),
    counter(Section::Disk, "lightcone_disk_writes_refused_total", "Writes rejected for lack of disk space.", |_, status| {
        Some(status.disk.writes_refused as f64)
    })
    .alert_rule(
        "DiskFull",
        Severity::Critical,
        "increase({}[5m]) > 0",
        "0m",
        "is rejecting writes because its disk is full",
    ),
    counter(
        Section::Disk,
        "lightcone_disk_corrupt_reads_total",
        "Record reads that detected corruption.",
        |_, status| Some(status.disk.corrupt_reads as f64),
    )
    .alert_rule(
        "DiskCorrupt",
        Severity::Critical,
        "increase({}[1h]) > 0",
        "0m",
        "detected data corruption on its disk",
    ),
    counter(
        Section::Disk,
        "lightcone_journal_read_errors_total",
        "Failed journal reads on behalf of other nodes.",
        |_, status| Some(status.disk.journal_read_errors as f64),
    )
    .alert_rule("JournalUnreadable", Severity::Critical, "increase({}[1h]) > 0", "0m", "cannot read its journal"),
    counter(
        Section::Disk,
        "lightcone_disk_unreadable_stretches_total",
        "Ranges of records that could not be read from disk.",
        |_, status| Some(status.disk.unreadable_stretches as f64),
    ),
    counter(
        Section::Disk,
        "lightcone_disk_rebuilds_total",
        "Times that the record store was rebuilt without its unreadable ranges.",
        |_, status| Some(status.disk.rebuilds as f64),
    ),
    counter(
        Section::Disk,
        "lightcone_disk_files_put_aside_total",
        "Record store files that could not be opened at startup and were set aside.",
        |_, status| Some(status.disk.files_put_aside as f64),
    ),
    gauge(Section::Disk, "lightcone_disk_aside_bytes", "Size of the record store files that were set aside and are still on disk.", |_, status| {
        Some(status.disk.put_aside.iter().map(|file| file.bytes).sum::<u64>() as f64)
    }),
    counter(
        Section::Disk,
        "lightcone_disk_mended_keys_total",
        "Lost keys that were repaired from another copy.",
        |_, status| Some(status.disk.mended_keys as f64),
    ),
    counter(
        Section::Disk,
        "lightcone_disk_mended_bytes_total",
        "Bytes of records received to repair lost keys.",
        |_, status| Some(status.disk.mended_bytes as f64),
    ),
    gauge(
        Section::Disk,
        "lightcone_disk_keys_lost",
        "Keys lost on this node that have not yet been recovered from another region.",
        |_, status| Some(status.disk.mending.as_ref().map_or(0, |mending| mending.keys) as f64),
    )
    .alert_rule(
        "KeysLost",
        Severity::Critical,
        "{} > 0",
        "5m",
        "has lost records that have not been recovered from another region",
    ),
    counter(Section::Disk, "lightcone_journal_dropped_bytes_total", "Journal bytes deleted because every node has them.", |_, status| {
        Some(status.journal.dropped_bytes as f64)
    }),
    gauge(Section::Disk, "lightcone_journal_unflushed_bytes", "Journal bytes not yet flushed to the record store.", |_, status| {
        Some(status.journal.unflushed_bytes as f64)
    }),
    gauge(Section::Disk, "lightcone_journal_pending_bytes", "Journal bytes that are not yet durable.", |_, status| {
        Some(status.memory.journal_pending_bytes as f64)
    }),
    gauge(Section::Memory, "lightcone_dirty_bytes", "Size of modified rows in memory that are not yet flushed to the record store.", |_, status| {
        Some(status.dirty_bytes as f64)
    }),
    gauge(
        Section::Memory,
        "lightcone_inbox_bytes",
        "Size of replicated writes that are waiting for their causal dependencies.",
        |_, status| Some(status.inbox_bytes as f64),
    ),
    gauge(Section::Memory, "lightcone_resident_bytes", "Resident memory of the process.", |_, status| {
        status.memory.resident_bytes.map(|bytes| bytes as f64)
    }),
    gauge(Section::Memory, "lightcone_clean_rows_bytes", "Size of cached rows that are identical to their copies on disk.", |_, status| {
        Some(status.memory.clean_rows_bytes as f64)
    }),
    gauge(
        Section::Clock,
        "lightcone_clock_apart",
        "1 while this node's clock is not trusted to timestamp writes.",
        |_, status| Some(f64::from(u8::from(!status.clock.trouble.is_empty()))),
    )
    .alert_rule("ClockWrong", Severity::Critical, "{} == 1", "0m", "has an incorrect clock"),
    counter(Section::Clock, "lightcone_clock_apart_total", "Times that this node's clock became untrusted.", |_, status| {
        Some(status.clock.apart_count as f64)
    }),
    gauge(
        Section::Clock,
        "lightcone_stamps_ahead_milliseconds",
        "How far the latest timestamp issued or received is ahead of the current time.",
        |_, status| Some(status.clock.stamps_ahead_ms as f64),
    ),
    gauge(
        Section::Homes,
        "lightcone_home_may_decide",
        "1 while this node holds its lease, so that it may be a primary.",
        |_, status| status.homes.as_ref().map(|homes| f64::from(u8::from(homes.may_decide))),
    ),
    gauge(Section::Homes, "lightcone_homes_lost", "Nodes for which a failover is in progress.", |_, status| {
        status.homes.as_ref().map(|homes| homes.lost.len() as f64)
    })
    .alert_rule("FailoverInProgress", Severity::Warning, "{} > 0", "0m", "reports a failover in progress"),
    gauge(
        Section::Homes,
        "lightcone_temporary_primaries",
        "Table homes whose writes are executed by a temporary primary.",
        |_, status| status.homes.as_ref().map(|homes| homes.temporary_primaries.len() as f64),
    )
    .alert_rule(
        "TemporaryPrimary",
        Severity::Warning,
        "{} > 0",
        "5m",
        "reports a table with a temporary primary: see `lightcone table list`",
    ),
    counter(
        Section::Homes,
        "lightcone_home_take_overs_total",
        "Failovers of a table's home.",
        |_, status| status.homes.as_ref().map(|homes| homes.take_overs as f64),
    ),
    counter(
        Section::Homes,
        "lightcone_writes_stranded_total",
        "Writes that a failover rolled back (stranded writes).",
        |_, status| status.homes.as_ref().map(|homes| homes.writes_stranded as f64),
    )
    .alert_rule(
        "WritesStranded",
        Severity::Warning,
        "increase({}[1h]) > 0",
        "0m",
        "has stranded writes that a failover rolled back: see `lightcone stranded list`",
    ),
    gauge(
        Section::Catalogue,
        "lightcone_catalogue_version",
        "The catalogue version on this node.",
        |_, status| Some(status.control_plane.catalogue_version as f64),
    ),
    gauge(
        Section::Catalogue,
        "lightcone_control_plane_leader_known",
        "1 while this node knows a control plane leader. Tables serve requests without a leader.",
        |node, status| node.config.remote.is_none().then(|| f64::from(u8::from(status.control_plane.leader.is_some()))),
    )
    .alert_rule(
        "NoControlPlaneLeader",
        Severity::Warning,
        "{} == 0",
        "5m",
        "has no control plane leader: table definitions cannot be changed",
    ),
    counter(
        Section::Catalogue,
        "lightcone_links_refused_total",
        "Link connections from other nodes that were rejected. `lightcone status` shows the source and the reason.",
        |_, status| Some(status.links_refused.count as f64),
    )
    .alert_rule(
        "LinksRefused",
        Severity::Warning,
        "increase({}[10m]) > 10",
        "0m",
        "is rejecting link connections: `lightcone status` shows their source",
    ),
];
