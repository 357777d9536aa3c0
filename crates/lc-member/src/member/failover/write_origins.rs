//! Counts the writes of tables with `rehome=auto` by the regions of their clients.

use std::collections::BTreeMap;

use lc_core::NodeId;
use lc_crdt::Op;
use lc_policy::{KeyClass, Rehome, Table, Tables, WriteCounts, Writers};

use super::promotion::FailoverState;
use crate::member::Member;
use crate::{Label, Settings};

/// The counts since they were last taken, for the tables that are being watched.
pub(crate) type WriteOrigins = BTreeMap<String, WriteCounts>;

impl FailoverState {
    fn count_write<'a>(
        &mut self,
        settings: &Settings,
        tables: &Tables,
        origin: Option<NodeId>,
        keys: impl Iterator<Item = &'a [u8]>,
    ) {
        let mut written: Vec<&Table> = Vec::new();
        for table in keys.filter(|key| KeyClass::of(key).is_user_data()).map(|key| tables.of_key(key)) {
            if table.policy.writers != Writers::Any && written.iter().all(|other| other.name != table.name) {
                written.push(table);
            }
        }
        let region = origin.map(|node| settings.region_of(tables, node).to_owned());
        for table in &written {
            let Some(counts) = self.write_origins.get_mut(&table.name) else { continue };
            region.iter().for_each(|region| *counts.by_region.entry(region.clone()).or_default() += 1);
            counts
                .partners
                .extend(written.iter().map(|other| &other.name).filter(|name| **name != table.name).cloned());
        }
    }

    /// Counts an own entry, unless it was forwarded, moves slots or only removes expired keys.
    #[inline]
    pub(crate) fn count_own_write(&mut self, settings: &Settings, tables: &Tables, ops: &[Op], is_expiry: bool) {
        if !self.write_origins.is_empty() && !is_expiry && !lc_crdt::Entry::is_marked_as_slot_move(ops) {
            // Only a forwarded write stores its reply.
            let origin = (!ops.iter().any(lc_db::is_reply)).then_some(settings.node);
            self.count_write(settings, tables, origin, ops.iter().filter_map(Op::key).map(AsRef::as_ref));
        }
    }

    /// Counts a forwarded write that has changed records.
    pub(crate) fn count_forwarded_write(
        &mut self,
        settings: &Settings,
        tables: &Tables,
        sender: NodeId,
        label: &Label,
    ) {
        if let Label::Keys(keys) = label
            && !self.write_origins.is_empty()
        {
            self.count_write(settings, tables, Some(sender), keys.samples(tables).into_iter());
        }
    }
}

impl Member {
    /// Takes a table's counts. Counting begins with the first call.
    pub fn take_write_counts(&mut self, table: &str) -> WriteCounts {
        let is_followed = |name: &str| self.tables.named(name).is_some_and(|it| it.policy.rehome != Rehome::Manual);
        self.failover.write_origins.retain(|name, _| is_followed(name));
        self.failover.write_origins.insert(table.to_owned(), WriteCounts::default()).unwrap_or_default()
    }
}
