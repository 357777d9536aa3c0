//! How members of simulated worlds are called and set up: small, so that everything that has a bound reaches it.

use std::collections::BTreeSet;
use std::time::Duration;

use lc_core::NodeId;
use lc_member::{Peer, Settings};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::layout::Layout;
use crate::rng::Rng;

/// One member of a world.
pub(crate) fn settings(rng: &Rng, index: usize, layout: Layout) -> Settings {
    let peers = (0..layout.node_count()).filter(|&other| other != index).map(|other| Peer {
        node: node(other),
        region: layout.region_name_of(other),
        zone: Some(layout.zone_name_of(other)),
    });
    Settings {
        zone: layout.zone_name_of(index),
        peers: peers.collect(),
        max_offset_ms: 500,
        dirty_bytes_max: 1,
        // Every other member removes even small collections in bulk, so that the digests compare both ways.
        bulk_removal_rows_min: if index.is_multiple_of(2) { 2 } else { u64::MAX },
        table: lc_store::TableOptions { cache_bytes: 4096, hash_seed: 1 },
        journal: lc_journal::Options {
            segment_bytes: 4096 << rng.below(6),
            tail_bytes: 2048 << rng.below(8),
            ..lc_journal::Options::default()
        },
        replication: lc_repl::Settings {
            window_bytes: 2048 << rng.below(10),
            batch_bytes: 256 << rng.below(10),
            heartbeat: Duration::from_millis(50 << rng.below(4)),
            ..lc_repl::Settings::default()
        },
        ..Settings::new("simulated", node(index), &layout.region_name_of(index))
    }
}

/// The same for one start of the member: a process draws another number at each start.
pub(crate) fn of_life(settings: &Settings, life: u64) -> Settings {
    let mut settings = settings.clone();
    let shard = settings.tables.shard().map_or(0, |shard| u64::from(shard.number));
    settings.table.hash_seed = xxh3_64_with_seed(&life.to_le_bytes(), shard << 16 | u64::from(settings.node.0));
    settings
}

/// How many zones of its region a member knows, its own among them: counted as a node counts them.
pub(crate) fn zone_count(settings: &Settings) -> usize {
    let neighbours = settings.peers.iter().filter(|peer| peer.region == settings.region);
    let zones = neighbours.filter_map(|peer| peer.zone.as_ref()).chain([&settings.zone]);
    zones.collect::<BTreeSet<_>>().len()
}

pub(crate) fn region_name(index: usize) -> String {
    format!("region-{index}")
}

pub(crate) fn node(index: usize) -> NodeId {
    NodeId(index as u16 + 1)
}
