//! Applies changes of erasures.

mod automatic;
mod past_placements;

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Level, NodeId};
use lc_policy::{GLOBAL_ERASURE_LIST, sql_database, sql_table};

use super::{Catalogue, Done};
use crate::{Command, Erasure, ErasureChange, ErasureStage, Outcome, Refused, TableHistory};

impl Catalogue {
    /// The unfinished erasures and the latest finished ones, oldest first.
    pub fn erasures(&self) -> &[Erasure] {
        &self.erasures
    }

    /// The time after which [`Catalogue::erasures`] has every erasure that began here, in Unix ms.
    pub fn erasures_listed_after_ms(&self) -> u64 {
        let may_have_dropped = total_bytes_max(&self.erasures) > BYTES_MAX / 2;
        if !may_have_dropped {
            return self.cluster().map_or(u64::MAX, |cluster| cluster.founded_ms);
        }
        // Only finished erasures are dropped, and the oldest one first.
        self.erasures.iter().find(|it| it.ended_ms.is_some()).map_or(u64::MAX, |oldest| oldest.requested_ms)
    }

    /// Whether an erasure needs a report from a node. If the last node that it waited for was removed, any report ends
    /// the stage. An excused node reports its purge after the erasure is complete.
    pub fn awaits_erasure(&self, erasure: &Erasure, node: u16) -> bool {
        let is_done = erasure.done.contains_key(&node);
        match erasure.stage {
            ErasureStage::Failed => false,
            ErasureStage::Complete => !is_done && erasure.excused.contains(&node),
            _ => !self.is_exempt(erasure, node) && (!is_done || self.has_all_reports(erasure)),
        }
    }

    /// Whether an erasure continues without a node. A wider placement ends the exemption.
    pub fn is_exempt(&self, erasure: &Erasure, node: u16) -> bool {
        erasure.excused.contains(&node) && self.may_excuse(erasure, node)
    }

    /// Whether a node can have none of an erasure's values: not in records, global copies or the results of reports.
    pub fn may_excuse(&self, erasure: &Erasure, node: u16) -> bool {
        // An excused node would have to catch up by state transfer, which nobody has asked for in an automatic purge.
        let Some(node) = self.node(NodeId(node)).filter(|_| !erasure.is_automatic) else { return false };
        let has_left_placement = |table: &str| self.had_global_fields(table) || self.may_report_a_person(table);
        let mut tables = erasure.tables.iter().filter(|table| *table != GLOBAL_ERASURE_LIST);
        tables.all(|table| !self.may_have_stored(node, table) && (erasure.keys == 0 || !has_left_placement(table)))
    }

    /// The tables for a purge without keys: restricted ones whose placements have changed since the last such purge, and
    /// those of SQL databases, which may have deleted rows at any time.
    pub fn unpurged_tables(&self) -> BTreeSet<String> {
        let requested = self.erasures.iter().filter(|erasure| !erasure.is_automatic);
        let purged = requested.filter_map(|erasure| erasure.narrowed_upto).max().unwrap_or(0);
        let has_existed = |table: &&TableHistory| table.policy().is_some() || table.latest().catalogue_version > purged;
        let existing = self.table_names().filter_map(|name| self.history(name)).filter(has_existed);
        let databases = existing.map(TableHistory::name).filter(|name| sql_database(name).is_some());
        // A split removes the tables of the other half's databases, but not their rows from old files.
        let has_split = self.splits.completed.keys().any(|version| *version > purged);
        let departed = self.slot_moves.departed.keys().filter(|_| has_split).map(|name| sql_table(name));
        self.restricted_after(purged).chain(databases).map(str::to_owned).chain(departed).collect()
    }

    fn has_all_reports(&self, erasure: &Erasure) -> bool {
        self.storing_nodes().all(|node| erasure.done.contains_key(&node.id.0) || self.is_exempt(erasure, node.id.0))
    }

    pub(super) fn change_erasures(&mut self, command: &Command, change: &ErasureChange) -> Result<Done, Refused> {
        if self.level() < change.level() {
            return Err(Refused::bounds("format level", self.level().0, "erasure needs every node to be upgraded"));
        }
        let (mut after, at_ms) = (self.erasures.clone(), command.at_ms);
        match change {
            ErasureChange::Begin { id, .. } | ErasureChange::PurgeNarrowed { id }
                if after.iter().any(|erasure| erasure.id == *id) => {}
            ErasureChange::Begin { id, tables, keys, listed, purge_now } => {
                let purge_due_ms = if *purge_now { at_ms } else { at_ms.saturating_add(PURGE_WITHIN_MS) };
                let new = self.new_erasure(*id, tables.clone(), at_ms);
                after.push(Erasure { keys: *keys, purge_due_ms, after: vec![*listed], ..new });
                fit(&mut after, at_ms)?;
            }
            ErasureChange::PurgeNarrowed { id } => {
                let new = self.new_erasure(*id, self.unpurged_tables(), at_ms);
                if !new.tables.is_empty() {
                    // The first stage finds out which of a database's writes are older than the purge.
                    let has_database = new.tables.iter().any(|table| sql_database(table).is_some());
                    let stage = if has_database { ErasureStage::Fencing } else { ErasureStage::Deleting };
                    after.push(Erasure { stage, narrowed_upto: Some(self.version), ..new });
                    fit(&mut after, at_ms)?;
                }
            }
            ErasureChange::Done { node, stage, ids, last } => {
                for erasure in after.iter_mut().filter(|it| ids.contains(&it.id)) {
                    self.note_stage(erasure, (*node, *stage, *last), at_ms);
                }
            }
            ErasureChange::Excuse { ids, nodes } => {
                for erasure in after.iter_mut().filter(|it| ids.contains(&it.id) && it.ended_ms.is_none()) {
                    let absent: Vec<u16> =
                        nodes.iter().copied().filter(|node| self.may_excuse(erasure, *node)).collect();
                    erasure.excused.extend(absent);
                    if !erasure.done.is_empty() && self.has_all_reports(erasure) {
                        advance(erasure, at_ms);
                    }
                }
            }
            ErasureChange::Fail { id } => {
                for erasure in after.iter_mut().filter(|it| it.id == *id && it.is_fenced()) {
                    (erasure.stage, erasure.ended_ms) = (ErasureStage::Failed, Some(at_ms));
                }
            }
            ErasureChange::RemoveShard { shard, nodes, ids } => {
                for erasure in after.iter_mut().filter(|it| it.ended_ms.is_none() || ids.contains(&it.id)) {
                    erasure.removed_shards.entry(*shard).or_default().extend(nodes.clone());
                }
                fit(&mut after, at_ms)?;
            }
            ErasureChange::PurgeNow => make_due(&mut after, at_ms),
            ErasureChange::Require(required) => return self.require_erasures(required),
        }
        let before = std::mem::replace(&mut self.erasures, after);
        self.withdraw_results_of_deleted(&before);
        Ok(Done { changed: before != self.erasures, outcome: Outcome::Noted })
    }

    fn new_erasure(&self, id: u64, tables: BTreeSet<String>, at_ms: u64) -> Erasure {
        Erasure {
            id,
            tables,
            keys: 0,
            requested_ms: at_ms,
            purge_due_ms: at_ms,
            stage: ErasureStage::Fencing,
            after: Vec::new(),
            done: BTreeMap::new(),
            nodes: self.storing_nodes().map(|node| node.id.0).collect(),
            ended_ms: None,
            excused: BTreeSet::new(),
            narrowed_upto: None,
            is_automatic: false,
            removed_shards: BTreeMap::new(),
        }
    }

    fn note_stage(&self, erasure: &mut Erasure, (node, stage, last): (u16, ErasureStage, (u16, u64)), at_ms: u64) {
        if !self.storing_nodes().any(|it| it.id.0 == node) {
            return;
        }
        if erasure.ended_ms.is_none() && erasure.stage == stage {
            erasure.done.insert(node, last);
            if self.has_all_reports(erasure) {
                advance(erasure, at_ms);
            }
        } else if erasure.ended_ms.is_some() && stage == ErasureStage::Purging && self.awaits_erasure(erasure, node) {
            erasure.done.insert(node, last);
        }
    }

    /// Once an erasure's records are deleted, removes the results of reports that have counted them.
    fn withdraw_results_of_deleted(&mut self, before: &[Erasure]) {
        // Members of earlier releases would keep the results, and have another catalogue.
        if self.level() < Level::LIFECYCLE {
            return;
        }
        let has_keys = |it: &&Erasure| it.narrowed_upto.is_none();
        let fenced: BTreeSet<u64> =
            before.iter().filter(has_keys).filter(|it| it.is_fenced()).map(|it| it.id).collect();
        let deleted = self.erasures.iter().filter(|it| it.stage == ErasureStage::Purging && fenced.contains(&it.id));
        let tables: BTreeSet<String> = deleted.flat_map(|erasure| erasure.tables.iter().cloned()).collect();
        if !tables.is_empty() {
            self.withdraw_results(&tables);
        }
    }
}

fn advance(erasure: &mut Erasure, at_ms: u64) {
    if erasure.stage == ErasureStage::Purging {
        (erasure.stage, erasure.ended_ms) = (ErasureStage::Complete, Some(at_ms));
        erasure.after.clear();
        return;
    }
    erasure.stage = if erasure.stage == ErasureStage::Fencing { ErasureStage::Deleting } else { ErasureStage::Purging };
    erasure.after = std::mem::take(&mut erasure.done).into_values().collect();
}

fn make_due(erasures: &mut [Erasure], at_ms: u64) {
    for erasure in erasures.iter_mut().filter(|erasure| erasure.ended_ms.is_none()) {
        erasure.purge_due_ms = erasure.purge_due_ms.min(at_ms);
    }
}

fn total_bytes_max<'a>(erasures: impl IntoIterator<Item = &'a Erasure>) -> usize {
    erasures.into_iter().map(Erasure::bytes_max).sum()
}

/// Drops the oldest finished erasures until the rest fits. Purges early if unfinished ones take half of the space.
fn fit(erasures: &mut Vec<Erasure>, at_ms: u64) -> Result<(), Refused> {
    if total_bytes_max(erasures.iter().filter(|it| it.ended_ms.is_none())) > BYTES_MAX / 2 {
        make_due(erasures, at_ms);
    }
    while total_bytes_max(erasures.iter()) > BYTES_MAX {
        let Some(oldest) = erasures.iter().position(|erasure| erasure.ended_ms.is_some()) else {
            let right = format!("{} are unfinished; see `lightcone erase status`", erasures.len() - 1);
            return Err(Refused::Full { what: "another erasure".to_owned(), right });
        };
        erasures.remove(oldest);
    }
    Ok(())
}

/// A purge rewrites the record store, so one purge serves the erasures of a day.
const PURGE_WITHIN_MS: u64 = 86_400_000;
/// About 350 erasures in a cluster of three nodes.
const BYTES_MAX: usize = 128 * 1024;

#[cfg(test)]
mod tests;
