//! The metrics of links and other nodes, as this one sees them, and those of tables.

use lc_member::ledger::Totals;

use super::{Metric, Of, SampleKind, Section, Severity};
use crate::PeerStatus;

/// Every metric that has one value for each other node. An unknown value has no sample: unknown is not 0.
pub(super) const PEERS: &[Metric] = &[
    peer(
        SampleKind::Gauge,
        "lightcone_peer_up",
        "1 while the peer is connected and has reported its replication position.",
        |peer| Some(f64::from(u8::from(peer.up))),
    )
    .alert_rule(
        "RegionUnreachable",
        Severity::Critical,
        "max by (instance, peer_region) ({}) == 0",
        "10s",
        "cannot reach {{ $labels.peer_region }}",
    ),
    peer(
        SampleKind::Gauge,
        "lightcone_peer_rtt_milliseconds",
        "Round-trip time to the peer. Absent while unknown.",
        |peer| peer.rtt_ms,
    ),
    peer(
        SampleKind::Gauge,
        "lightcone_peer_silent_milliseconds",
        "Time since the last message from the peer. Absent if no message was ever received.",
        |peer| peer.silent_ms.map(|ms| ms as f64),
    ),
    peer(
        SampleKind::Gauge,
        "lightcone_peer_staleness_milliseconds",
        "Replication lag: the maximum age of the peer's writes that this node has not received. Absent while unknown.",
        |peer| peer.staleness_ms.map(|ms| ms as f64),
    )
    .alert_rule(
        "ReplicationLag",
        Severity::Warning,
        "min by (instance, peer_region) ({}) > 30000",
        "0m",
        "has a replication lag of more than 30 s from {{ $labels.peer_region }}",
    ),
    peer(
        SampleKind::Gauge,
        "lightcone_peer_unconfirmed_entries",
        "Writes committed on this node that the peer has not confirmed as durable.",
        |peer| Some(peer.unconfirmed_entries as f64),
    ),
    peer(SampleKind::Counter, "lightcone_link_sent_bytes_total", "Bytes sent to the peer, UDP payload.", |peer| {
        Some(peer.wire_sent_bytes as f64)
    }),
    peer(
        SampleKind::Counter,
        "lightcone_link_received_bytes_total",
        "Bytes received from the peer, UDP payload.",
        |peer| Some(peer.wire_received_bytes as f64),
    ),
    peer(
        SampleKind::Counter,
        "lightcone_link_raw_bytes_total",
        "Bytes of frames to the peer before compression.",
        |peer| Some(peer.sent_raw_bytes as f64),
    ),
    peer(
        SampleKind::Counter,
        "lightcone_link_compressed_bytes_total",
        "Bytes of frames to the peer after compression.",
        |peer| Some(peer.sent_compressed_bytes as f64),
    ),
    peer(SampleKind::Counter, "lightcone_link_lost_packets_total", "Packets to the peer that were lost.", |peer| {
        Some(peer.lost_packets as f64)
    }),
    peer(
        SampleKind::Gauge,
        "lightcone_peer_clock_offset_milliseconds",
        "The peer's clock minus this node's clock. Absent while unknown.",
        |peer| peer.clock_offset_ms.map(|ms| ms as f64),
    ),
    peer(SampleKind::Gauge, "lightcone_link_queued_bytes", "Bytes queued for sending to the peer.", |peer| {
        Some(peer.queued_bytes as f64)
    }),
    peer(
        SampleKind::Gauge,
        "lightcone_link_unread_bytes",
        "Bytes received from the peer and not yet processed.",
        |peer| Some(peer.unread_bytes as f64),
    ),
];

/// Every metric of a table's conflict ledger.
pub(super) const TABLES: &[Metric] = &[
    table(
        SampleKind::Counter,
        "lightcone_conflicts_total",
        "Writes that lost a conflict with a concurrent write, as recorded by this node. Persists across restarts.",
        |totals| totals.noted_total,
    ),
    table(SampleKind::Gauge, "lightcone_conflicts_kept", "Losing writes in the conflict ledger.", |totals| {
        totals.losses
    }),
    table(SampleKind::Gauge, "lightcone_conflict_bytes", "Size of the conflict ledger.", |totals| totals.bytes),
    table(
        SampleKind::Counter,
        "lightcone_conflicts_evicted_total",
        "Losing writes evicted from the conflict ledger by its age or size limit.",
        |totals| totals.evicted_total,
    )
    .alert_rule(
        "ConflictsEvicted",
        Severity::Warning,
        "increase({}[1d]) > 0",
        "0m",
        "is evicting losing writes because the conflict ledger reached its limit",
    ),
];

const fn peer(kind: SampleKind, name: &'static str, help: &'static str, of: fn(&PeerStatus) -> Option<f64>) -> Metric {
    Metric { section: Section::Regions, name, help, kind, alert: None, of: Of::Peer(of) }
}

const fn table(kind: SampleKind, name: &'static str, help: &'static str, of: fn(&Totals) -> u64) -> Metric {
    Metric { section: Section::Conflicts, name, help, kind, alert: None, of: Of::Table(of) }
}
