//! The parts of the catalogue that a backup has, that a restore sets, and that shards have in common.
//!
//! The patterns here have no `..`, so a new field does not compile until it has a place in all three.

use std::collections::BTreeMap;

use super::{Catalogue, Cluster};
use crate::{Access, Database, Erasure, Provenance, Report, SessionKeys, Setup, Traffic};

/// What a backup or an archive takes from the catalogue, besides [`Catalogue::tables`].
pub struct BackupParts {
    /// Users, roles and the audit log's settings, and the salted passwords of the nodes.
    pub access: Access,
    /// Services, DNS records, reports and databases; empty below level 14.
    pub setup: Setup,
    /// The cluster's identity and history; `None` below level 14.
    pub provenance: Option<Provenance>,
}

/// The fields that a restore sets from the newest backup's [`BackupParts`].
pub(super) struct RestoredParts<'a> {
    pub access: &'a mut Access,
    pub traffic: &'a mut Traffic,
    pub reports: &'a mut BTreeMap<String, Report>,
    pub databases: &'a mut BTreeMap<String, Database>,
}

/// What all shards have in common, besides the dials of [`Catalogue::tables`].
pub struct SharedParts<'a> {
    /// Users, roles and the audit log's settings.
    pub access: &'a Access,
    /// Without canaries, which run in shard 0, and without latencies, which each shard collects.
    pub traffic: Traffic,
    /// The keys that sign session tokens.
    pub session_keys: &'a SessionKeys,
    /// Every shard runs each erasure by itself, under the same id.
    pub erasures: &'a [Erasure],
}

impl Catalogue {
    /// The parts for a backup.
    pub fn backup_parts(&self) -> BackupParts {
        let Catalogue {
            access,
            traffic,
            reports,
            databases,
            // The backup has these as `Tables`.
            tables: _,
            primaries: _,
            level: _,
            sharding: _,
            // The provenance summarizes these.
            version: _,
            cluster: _,
            regions: _,
            nodes: _,
            restored: _,
            // The lists of erased keys are among the records.
            erasures: _,
            // Unfinished operations and bookkeeping end with the cluster.
            slot_moves: _,
            sealed: _,
            growth: _,
            invitations: _,
            preparation: _,
            arrivals: _,
            shard_erasures: _,
            splits: _,
            forgotten_version: _,
            versions_bytes: _,
        } = self;
        BackupParts {
            access: access.clone(),
            setup: Setup::of(self.level(), traffic, reports, databases),
            provenance: self.provenance(),
        }
    }

    pub(super) fn restored_parts(&mut self) -> RestoredParts<'_> {
        let Catalogue {
            access,
            traffic,
            reports,
            databases,
            // `add_restore` merges these from all backups.
            tables: _,
            primaries: _,
            level: _,
            restored: _,
            // The new cluster is founded and joined like any other.
            version: _,
            cluster: _,
            regions: _,
            nodes: _,
            sharding: _,
            // No backup has these.
            slot_moves: _,
            sealed: _,
            growth: _,
            erasures: _,
            invitations: _,
            preparation: _,
            arrivals: _,
            shard_erasures: _,
            splits: _,
            forgotten_version: _,
            versions_bytes: _,
        } = self;
        RestoredParts { access, traffic, reports, databases }
    }

    /// The parts for other shards; `None` until the cluster is founded.
    pub fn shared_parts(&self) -> Option<SharedParts<'_>> {
        let Catalogue {
            access,
            cluster,
            erasures,
            traffic: Traffic { services, weights, drains, records, canaries: _, latencies: _ },
            // Shards share the dials, but each has its own history of them.
            tables: _,
            forgotten_version: _,
            versions_bytes: _,
            // A database exists in only one shard.
            databases: _,
            // These are refused with several shards.
            reports: _,
            // Each shard is a cluster with its own nodes, primaries and operations.
            slot_moves: _,
            sealed: _,
            growth: _,
            version: _,
            level: _,
            regions: _,
            nodes: _,
            invitations: _,
            primaries: _,
            preparation: _,
            arrivals: _,
            shard_erasures: _,
            restored: _,
            sharding: _,
            splits: _,
        } = self;
        let Cluster { session_keys, keys: _, name: _, id: _, founded_ms: _ } = cluster.as_ref()?;
        let (services, weights, drains, records) = (services.clone(), weights.clone(), drains.clone(), records.clone());
        let traffic = Traffic { services, weights, drains, records, ..Traffic::default() };
        Some(SharedParts { access, traffic, session_keys, erasures })
    }
}
