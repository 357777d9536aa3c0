//! Applies changes of erasures.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::Level;

use super::{Catalogue, Done};
use crate::{Command, Erasure, ErasureChange, ErasureStage, Outcome, Refused};

impl Catalogue {
    /// The unfinished erasures and the latest finished ones, oldest first.
    pub fn erasures(&self) -> &[Erasure] {
        &self.erasures
    }

    /// Whether an erasure needs a report from a node. If the last node that it waited for was removed, any report ends
    /// the stage.
    pub fn awaits_erasure(&self, erasure: &Erasure, node: u16) -> bool {
        let is_done = |node: u16| erasure.done.contains_key(&node);
        erasure.ended_ms.is_none() && (!is_done(node) || self.storing_nodes().all(|node| is_done(node.id.0)))
    }

    pub(super) fn change_erasures(&mut self, command: &Command, change: &ErasureChange) -> Result<Done, Refused> {
        if self.level() < Level::CONSENSUS {
            return Err(Refused::bounds("format level", self.level().0, "erasure needs every node to be upgraded"));
        }
        let nodes: BTreeSet<u16> = self.storing_nodes().map(|node| node.id.0).collect();
        let (mut after, at_ms) = (self.erasures.clone(), command.at_ms);
        match change {
            ErasureChange::Begin { id, .. } if after.iter().any(|erasure| erasure.id == *id) => {}
            ErasureChange::Begin { id, tables, keys, listed, purge_now } => {
                after.push(Erasure {
                    id: *id,
                    tables: tables.clone(),
                    keys: *keys,
                    requested_ms: at_ms,
                    purge_due_ms: if *purge_now { at_ms } else { at_ms.saturating_add(PURGE_WITHIN_MS) },
                    stage: ErasureStage::Fencing,
                    after: vec![*listed],
                    done: BTreeMap::new(),
                    nodes,
                    ended_ms: None,
                });
                fit(&mut after, at_ms)?;
            }
            ErasureChange::Done { node, stage, ids, last } => {
                let unfinished = after.iter_mut().filter(|it| it.ended_ms.is_none() && nodes.contains(node));
                for erasure in unfinished.filter(|it| it.stage == *stage && ids.contains(&it.id)) {
                    erasure.done.insert(*node, *last);
                    if nodes.iter().all(|node| erasure.done.contains_key(node)) {
                        advance(erasure, at_ms);
                    }
                }
            }
            ErasureChange::Fail { id } => {
                for erasure in after.iter_mut().filter(|it| it.id == *id && it.is_fenced()) {
                    (erasure.stage, erasure.ended_ms) = (ErasureStage::Failed, Some(at_ms));
                }
            }
            ErasureChange::PurgeNow => make_due(&mut after, at_ms),
        }
        let changed = after != self.erasures;
        self.erasures = after;
        Ok(Done { changed, outcome: Outcome::Noted })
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

/// Drops the oldest finished erasures until the rest fits. Purges early if unfinished ones take half of the space.
fn fit(erasures: &mut Vec<Erasure>, at_ms: u64) -> Result<(), Refused> {
    if erasures.iter().filter(|it| it.ended_ms.is_none()).map(Erasure::bytes_max).sum::<usize>() > BYTES_MAX / 2 {
        make_due(erasures, at_ms);
    }
    while erasures.iter().map(Erasure::bytes_max).sum::<usize>() > BYTES_MAX {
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
