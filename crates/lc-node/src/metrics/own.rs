//! The metrics of the node itself, by what they are about.

use std::sync::atomic::Ordering;

use super::{Metric, Section, Severity, counter, gauge};

/// Every metric that has one value for each node.
pub(super) const METRICS: &[Metric] = &[
    gauge(Section::Writes, "lightcone_uptime_seconds", "Seconds since the node started.", |_, status| {
        Some(status.uptime_s as f64)
    }),
    gauge(Section::Writes, "lightcone_takes_writes", "1 while the node takes writes.", |_, status| {
        Some(f64::from(u8::from(status.takes_writes)))
    })
    .worrying(Severity::Critical, "{} == 0", "1m", "takes no writes: `lightcone status` says why"),
    counter(Section::Writes, "lightcone_entries_decided_total", "Writes decided here.", |_, status| {
        Some(status.counters.entries_decided as f64)
    }),
    counter(Section::Writes, "lightcone_entry_bytes_decided_total", "Bytes of writes decided here.", |_, status| {
        Some(status.counters.entry_bytes_decided as f64)
    }),
    counter(
        Section::Writes,
        "lightcone_entries_applied_total",
        "Writes of other replicas applied here.",
        |_, status| Some(status.counters.entries_applied as f64),
    ),
    counter(
        Section::Writes,
        "lightcone_entries_from_the_future_total",
        "Writes refused because their stamp lies too far ahead.",
        |_, status| Some(status.counters.entries_from_the_future as f64),
    )
    .worrying(
        Severity::Warning,
        "increase({}[10m]) > 0",
        "0m",
        "refuses writes with stamps of the future: a clock is wrong",
    ),
    counter(
        Section::Writes,
        "lightcone_entries_put_off_total",
        "Writes not taken because the journal was behind; they come again.",
        |_, status| Some(status.counters.entries_put_off as f64),
    ),
    counter(
        Section::Writes,
        "lightcone_entries_incomplete_total",
        "Writes taken without records that only a region had which is lost.",
        |_, status| Some(status.counters.entries_incomplete as f64),
    )
    .worrying(
        Severity::Warning,
        "increase({}[1h]) > 0",
        "0m",
        "took writes without records that only a lost region had",
    ),
    counter(
        Section::Writes,
        "lightcone_alarms_total",
        "Broken invariants noticed; anything but 0 needs a look.",
        |_, status| Some(status.counters.alarms as f64),
    )
    .worrying(
        Severity::Critical,
        "{} > 0",
        "0m",
        "has noticed a broken invariant: keep its log and its data directory",
    ),
    gauge(Section::Clients, "lightcone_clients", "Clients connected.", |_, status| Some(status.clients as f64)),
    counter(Section::Clients, "lightcone_commands_total", "Commands carried out.", |node, _| {
        Some(node.clients.commands.load(Ordering::Relaxed) as f64)
    }),
    counter(
        Section::Clients,
        "lightcone_messages_published_total",
        "Messages that clients published here.",
        |node, _| Some(node.messages.published.load(Ordering::Relaxed) as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_messages_delivered_total",
        "Messages given to subscribers here.",
        |node, _| Some(node.messages.delivered.load(Ordering::Relaxed) as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_messages_dropped_total",
        "Messages lost to a cut or for lack of room, once for each node or closed subscriber that misses them.",
        |node, _| Some(node.messages.dropped.load(Ordering::Relaxed) as f64),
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
    gauge(Section::Clients, "lightcone_requests_waiting", "Commands that wait for other regions.", |node, _| {
        Some(node.member.read().pending_requests() as f64)
    })
    .worrying(
        Severity::Warning,
        "min_over_time({}[5m]) > 100",
        "0m",
        "has many commands that wait for other regions",
    ),
    gauge(Section::Clients, "lightcone_writes_waiting", "Writes that wait for the journal's disk.", |_, status| {
        Some(status.memory.writes_waiting as f64)
    }),
    gauge(
        Section::Clients,
        "lightcone_client_buffers_bytes",
        "Large requests and replies of Redis clients.",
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
        "Writes refused because the journal's disk did not keep up.",
        |_, status| Some(status.pressure.writes_refused as f64),
    ),
    counter(
        Section::Clients,
        "lightcone_clients_refused_total",
        "Connections turned away because there were too many.",
        |_, status| Some(status.pressure.clients_refused as f64),
    ),
    gauge(Section::Records, "lightcone_keys", "Keys that exist.", |_, status| Some(status.keys as f64)),
    counter(Section::Records, "lightcone_keys_expired_total", "Keys removed after their expiry.", |_, status| {
        Some(status.counters.keys_expired as f64)
    }),
    counter(
        Section::Records,
        "lightcone_laggards_helped_total",
        "Regions that a quorum read found behind and that were sent what they lacked.",
        |_, status| Some(status.counters.laggards_helped as f64),
    ),
    gauge(Section::Records, "lightcone_keys_ended", "Keys that have ended and are not removed yet.", |_, status| {
        Some(status.keys_ended as f64)
    }),
    counter(
        Section::Records,
        "lightcone_keys_removed_early_total",
        "Keys removed or replaced after their end although another region may have prolonged them in time.",
        |_, status| Some(status.counters.keys_removed_early as f64),
    )
    .worrying(
        Severity::Warning,
        "increase({}[1h]) > 0",
        "0m",
        "removed ended keys before every region had told of their end",
    ),
    gauge(
        Section::Records,
        "lightcone_records_arriving",
        "1 while records are got from another region; status says what for.",
        |_, status| Some(f64::from(u8::from(status.filling.is_some()))),
    )
    .worrying(Severity::Warning, "min_over_time({}[6h]) == 1", "0m", "has waited for records for hours"),
    gauge(
        Section::Records,
        "lightcone_records_arriving_bytes",
        "Bytes of records that came so far; absent while none are got.",
        |_, status| status.filling.as_ref().map(|filling| filling.bytes as f64),
    ),
    gauge(
        Section::Records,
        "lightcone_records_arriving_share_left",
        "Which part of what has to come is left, 0 to 1; absent while unknown.",
        |_, status| status.filling.as_ref().and_then(|filling| filling.share_left),
    ),
    gauge(
        Section::Records,
        "lightcone_diverged_regions",
        "Nodes that have applied the same and have other records; anything but 0 needs a repair.",
        |_, status| Some(status.diverged.len() as f64),
    )
    .worrying(Severity::Critical, "{} > 0", "0m", "has other records than a region with the same writes"),
    counter(
        Section::Records,
        "lightcone_catch_ups_total",
        "Times that this node went on from records.",
        |_, status| Some(status.counters.catch_ups as f64),
    ),
    counter(Section::Records, "lightcone_merges_total", "Answers that were joined with what was here.", |_, status| {
        Some(status.counters.merges as f64)
    }),
    counter(Section::Records, "lightcone_repairs_total", "Repairs that ended well.", |_, status| {
        Some(status.counters.repairs as f64)
    }),
    counter(
        Section::Records,
        "lightcone_repaired_stretches_total",
        "Stretches of about four records that repairs replaced.",
        |_, status| Some(status.counters.repaired_stretches as f64),
    ),
    counter(
        Section::Records,
        "lightcone_divergences_total",
        "Times that another node turned out to have other records.",
        |_, status| Some(status.counters.divergences as f64),
    ),
    counter(Section::Records, "lightcone_recounts_total", "Times that all rows were looked at.", |_, status| {
        Some(status.counters.recounts as f64)
    }),
    counter(
        Section::Records,
        "lightcone_recounts_differed_total",
        "How many of them found other rows than were written; anything but 0 needs a repair.",
        |_, status| Some(status.counters.recounts_differed as f64),
    )
    .worrying(Severity::Critical, "increase({}[1d]) > 0", "0m", "has other rows than were written"),
    counter(Section::Disk, "lightcone_journal_syncs_total", "Journal syncs.", |_, status| {
        Some(status.counters.syncs as f64)
    }),
    gauge(Section::Disk, "lightcone_journal_bytes", "Bytes of journal on disk.", |_, status| {
        Some(status.journal_bytes as f64)
    }),
    gauge(Section::Disk, "lightcone_store_bytes", "Bytes of records on disk.", |_, status| {
        Some(status.store_bytes as f64)
    }),
    counter(Section::Disk, "lightcone_flushes_total", "Flushes of rows to the store.", |_, status| {
        Some(status.counters.flushes as f64)
    }),
    gauge(Section::Disk, "lightcone_disk_free_bytes", "Bytes that may still be written to the disk.", |_, status| {
        status.disk.free_bytes.map(|value| value as f64)
    })
    .worrying(Severity::Warning, "predict_linear({}[6h], 86400) < 0", "30m", "will have a full disk within a day"),
    gauge(Section::Disk, "lightcone_journal_oldest_seconds", "Age of the oldest entry that is kept.", |_, status| {
        status.journal.oldest_s.map(|value| value as f64)
    }),
    counter(Section::Disk, "lightcone_disk_writes_refused_total", "Writes refused for want of room.", |_, status| {
        Some(status.disk.writes_refused as f64)
    })
    .worrying(Severity::Critical, "increase({}[5m]) > 0", "0m", "refuses writes, because its disk is full"),
    counter(
        Section::Disk,
        "lightcone_disk_corrupt_reads_total",
        "Reads of records that found other bytes.",
        |_, status| Some(status.disk.corrupt_reads as f64),
    )
    .worrying(
        Severity::Critical,
        "increase({}[1h]) > 0",
        "0m",
        "reads other bytes than were written: its disk rots",
    ),
    counter(
        Section::Disk,
        "lightcone_journal_read_errors_total",
        "Reads of the journal for other nodes that failed.",
        |_, status| Some(status.disk.journal_read_errors as f64),
    )
    .worrying(Severity::Critical, "increase({}[1h]) > 0", "0m", "cannot read its journal"),
    counter(
        Section::Disk,
        "lightcone_disk_unreadable_stretches_total",
        "Stretches of records that the disk did not give back.",
        |_, status| Some(status.disk.unreadable_stretches as f64),
    ),
    counter(
        Section::Disk,
        "lightcone_disk_rebuilds_total",
        "Times that the records were rebuilt without them.",
        |_, status| Some(status.disk.rebuilds as f64),
    ),
    counter(
        Section::Disk,
        "lightcone_disk_files_put_aside_total",
        "Files of the records that could not be opened at the start.",
        |_, status| Some(status.disk.files_put_aside as f64),
    ),
    gauge(Section::Disk, "lightcone_disk_aside_bytes", "Bytes of those that are there still.", |_, status| {
        Some(status.disk.put_aside.iter().map(|file| file.bytes).sum::<u64>() as f64)
    }),
    counter(
        Section::Disk,
        "lightcone_disk_mended_keys_total",
        "Keys that were lost and came from elsewhere.",
        |_, status| Some(status.disk.mended_keys as f64),
    ),
    counter(
        Section::Disk,
        "lightcone_disk_mended_bytes_total",
        "Bytes of records that came in their place.",
        |_, status| Some(status.disk.mended_bytes as f64),
    ),
    gauge(
        Section::Disk,
        "lightcone_disk_keys_lost",
        "Keys that are lost here and have not come from another region yet.",
        |_, status| Some(status.disk.mending.as_ref().map_or(0, |mending| mending.keys) as f64),
    )
    .worrying(Severity::Critical, "{} > 0", "5m", "has lost records that do not come back from another region"),
    counter(Section::Disk, "lightcone_journal_dropped_bytes_total", "Journal that every node has.", |_, status| {
        Some(status.journal.dropped_bytes as f64)
    }),
    gauge(Section::Disk, "lightcone_journal_unflushed_bytes", "Journal not in the records yet.", |_, status| {
        Some(status.journal.unflushed_bytes as f64)
    }),
    gauge(Section::Disk, "lightcone_journal_pending_bytes", "Journal that is not durable yet.", |_, status| {
        Some(status.memory.journal_pending_bytes as f64)
    }),
    gauge(Section::Memory, "lightcone_dirty_bytes", "Changed rows in memory, not yet in the store.", |_, status| {
        Some(status.dirty_bytes as f64)
    }),
    gauge(
        Section::Memory,
        "lightcone_inbox_bytes",
        "Writes of others that wait for what they depend on.",
        |_, status| Some(status.inbox_bytes as f64),
    ),
    gauge(Section::Memory, "lightcone_resident_bytes", "Memory that the process has.", |_, status| {
        status.memory.resident_bytes.map(|bytes| bytes as f64)
    }),
    gauge(Section::Memory, "lightcone_clean_rows_bytes", "Rows in memory as they are on the disk.", |_, status| {
        Some(status.memory.clean_rows_bytes as f64)
    }),
    gauge(
        Section::Clock,
        "lightcone_clock_apart",
        "1 while this node's clock is not to be trusted with a write.",
        |_, status| Some(f64::from(u8::from(!status.clock.trouble.is_empty()))),
    )
    .worrying(Severity::Critical, "{} == 1", "0m", "has a clock that is wrong"),
    counter(Section::Clock, "lightcone_clock_apart_total", "Times that it was so.", |_, status| {
        Some(status.clock.apart_count as f64)
    }),
    gauge(
        Section::Clock,
        "lightcone_stamps_ahead_milliseconds",
        "How far the latest stamp given or seen is ahead of the time.",
        |_, status| Some(status.clock.stamps_ahead_ms as f64),
    ),
    gauge(
        Section::Homes,
        "lightcone_home_may_decide",
        "1 while this node holds its lease, so that it may be a primary.",
        |_, status| status.homes.as_ref().map(|homes| f64::from(u8::from(homes.may_decide))),
    ),
    gauge(Section::Homes, "lightcone_homes_lost", "Nodes whose place is being taken.", |_, status| {
        status.homes.as_ref().map(|homes| homes.lost.len() as f64)
    })
    .worrying(Severity::Warning, "{} > 0", "0m", "sees another region take the place of a lost home"),
    gauge(
        Section::Homes,
        "lightcone_temporary_primaries",
        "Homes of tables whose writes a temporary primary executes.",
        |_, status| status.homes.as_ref().map(|homes| homes.temporary_primaries.len() as f64),
    )
    .worrying(
        Severity::Warning,
        "{} > 0",
        "5m",
        "knows of a table with a temporary primary: `lightcone table list`",
    ),
    counter(
        Section::Homes,
        "lightcone_home_take_overs_total",
        "Times that another region took the place of a table's home.",
        |_, status| status.homes.as_ref().map(|homes| homes.take_overs as f64),
    ),
    counter(
        Section::Homes,
        "lightcone_writes_stranded_total",
        "Acknowledged writes that were given back, because another region had taken the place of their home.",
        |_, status| status.homes.as_ref().map(|homes| homes.writes_stranded as f64),
    )
    .worrying(
        Severity::Warning,
        "increase({}[1h]) > 0",
        "0m",
        "was given writes back that do not count: `lightcone stranded list`",
    ),
    gauge(
        Section::Catalogue,
        "lightcone_catalogue_version",
        "The catalogue's version as this node knows it.",
        |_, status| Some(status.control_plane.catalogue_version as f64),
    ),
    gauge(
        Section::Catalogue,
        "lightcone_control_plane_leader_known",
        "1 while a leader of the control plane is known; tables serve without one.",
        |_, status| Some(f64::from(u8::from(status.control_plane.leader.is_some()))),
    )
    .worrying(Severity::Warning, "{} == 0", "5m", "knows no leader of the control plane: tables cannot be changed"),
    counter(
        Section::Catalogue,
        "lightcone_links_refused_total",
        "Connections of others that were turned away; `status` says from where and why.",
        |_, status| Some(status.links_refused.count as f64),
    )
    .worrying(Severity::Warning, "increase({}[10m]) > 10", "0m", "turns links away: `lightcone status` says whose"),
];
