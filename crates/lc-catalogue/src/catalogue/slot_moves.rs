//! Applies the steps of a move of slots, in its source and in its target. docs/internals/slot-moves.md has the rules.

mod databases;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use lc_core::Level;
use lc_policy::{
    LastEntries, MoveNews, MoveOutcome, MovePhase, MoveReport, MoveStep, SlotChange, SlotMove, SlotMoves, SlotSet,
};

use super::sharding::refused;
use super::{Catalogue, Done};
use crate::{Change, Command, Database, ErasureChange, Outcome, Refused};

/// The parts of the catalogue on which the nodes' reports rely.
#[derive(PartialEq)]
pub(super) struct Premises {
    incarnations: Vec<(u16, u16)>,
    tables_version: Option<u64>,
    databases: BTreeMap<String, Database>,
    failover_version: u64,
    /// The erasures whose keys accept no writes.
    fenced: BTreeSet<u64>,
}

impl Catalogue {
    /// The running move of slots, and the ended ones.
    pub fn slot_moves(&self) -> &SlotMoves {
        &self.slot_moves
    }

    /// See [`SlotMoves::history`].
    pub fn slot_history(&self) -> &[(u64, SlotSet)] {
        &self.slot_moves.history
    }

    pub(super) fn step_move(&mut self, command: &Command, step: &MoveStep) -> Result<Done, Refused> {
        let before = self.slot_moves.clone();
        match step {
            MoveStep::Begin { id, to, slots, pause_ms_max } => {
                let (id, peer, slots, pause_ms_max) = (*id, *to, slots.clone(), *pause_ms_max);
                self.begin_move(SlotMove { id, is_source: true, peer, slots, pause_ms_max, ..SlotMove::default() })?;
            }
            MoveStep::Report(report) => self.count_move_report(report),
            MoveStep::Heard(from, theirs) => self.hear(command, *from, theirs),
            MoveStep::Abort { id, why } => {
                if let Some(ours) = self.slot_moves.running.take_if(|it| it.id == *id && it.may_abort()) {
                    self.abort(ours, why);
                } else if self.level() >= Level::APPLICATIONS && why == SlotMove::CANCELLED {
                    let is_committed = |it: &&mut SlotMove| it.id == *id && it.is_committed();
                    self.slot_moves.running.iter_mut().filter(is_committed).for_each(|it| it.skips_archives = true);
                }
            }
        }
        Ok(Done { changed: self.slot_moves != before, outcome: Outcome::Noted })
    }

    /// The premises of the running move before a change.
    ///
    /// # Errors
    /// The change would miss the second copy of the moving records.
    pub(super) fn move_premises(&self, change: &Change) -> Result<Option<Premises>, Refused> {
        let Some(running) = &self.slot_moves.running else { return Ok(None) };
        let erases =
            matches!(change, Change::Erasure(ErasureChange::Begin { .. } | ErasureChange::PurgeNarrowed { .. }));
        if erases && self.level() < Level::APPLICATIONS {
            return Err(refused(format!("slots {} are moving; nothing was erased, retry afterwards", running.slots)));
        }
        Ok(Some(self.premises()))
    }

    /// Call after every change, with the result of [`Catalogue::move_premises`].
    pub(super) fn follow_move(&mut self, command: &Command, before: Option<Premises>) {
        let Some(before) = before else { return };
        self.check_premises(before);
        if self.slot_moves.running.is_none() {
            self.drop_foreign_databases(command);
        }
    }

    /// Aborts the running move if its premises have changed. If it is too late, a new set of nodes reports again.
    fn check_premises(&mut self, before: Premises) {
        let after = self.premises();
        let Some(ours) = self.slot_moves.running.take_if(|_| before != after) else { return };
        let has_other_nodes = before.incarnations != after.incarnations;
        if !ours.may_abort() {
            if has_other_nodes {
                return self.enter(ours.phase, ours);
            }
            self.slot_moves.running = Some(ours);
            return;
        }
        if has_other_nodes {
            return self.abort(ours, "a node was added or removed");
        }
        if before.failover_version != after.failover_version {
            return self.abort(ours, "a primary has failed");
        }
        self.abort(ours, if before.fenced == after.fenced { "a table was changed" } else { "an erasure has begun" });
    }

    /// After the loss of a majority, the lost nodes may have ended the phase that this copy shows.
    pub(super) fn doubt_move(&mut self) {
        let Some(ours) = self.slot_moves.running.take() else { return };
        match ours.phase {
            MovePhase::Confirming => self.enter(MovePhase::InDoubt, ours),
            MovePhase::Opening if !ours.is_source => self.enter(MovePhase::Importing, ours),
            phase => self.enter(phase, ours),
        }
    }

    /// Ends the wait for a shard that was lost and is being restored. A source that still has its copy takes the slots
    /// back, unless the restored shard has them.
    pub(super) fn settle_move_with(&mut self, lost: u16, restored_ms: u64, restored: &SlotSet) {
        let waits = |it: &mut SlotMove| it.outcome.is_none() || it.is_source && it.phase < MovePhase::Deleting;
        let Some(ours) = self.slot_moves.running.take_if(|it| it.peer == lost && waits(it)) else { return };
        // Archives date the change by this time. That of the reports so far may be before the last imports.
        let ours = SlotMove { at_ms: restored_ms.max(ours.at_ms.saturating_add(1)), ..ours };
        // The restored shard's slots show whether its archive knew of a commit.
        let is_committed = restored.includes(&ours.slots) == ours.is_source;
        let may_be_committed = ours.outcome.is_none() && !ours.may_abort();
        match (is_committed, ours.is_source) {
            (true, false) if may_be_committed => self.commit(ours),
            (true, true) if !ours.may_abort() => {
                self.set_owned(&ours, false);
                self.enter(MovePhase::Deleting, SlotMove { outcome: Some(MoveOutcome::Committed), ..ours });
            }
            _ => {
                self.set_owned(&ours, ours.is_source);
                self.abort(ours, &format!("shard {lost} was restored"));
            }
        }
    }

    fn premises(&self) -> Premises {
        Premises {
            incarnations: self.active_nodes().map(|node| (node.id.0, node.incarnation)).collect(),
            tables_version: self.tables.values().map(|table| table.latest().catalogue_version).max(),
            databases: self.databases.clone(),
            failover_version: self.primaries.taken_at,
            fenced: self.erasures.iter().filter(|it| it.keeps_slots()).map(|it| it.id).collect(),
        }
    }

    fn begin_move(&mut self, new: SlotMove) -> Result<(), Refused> {
        let sharding =
            self.sharding().ok_or_else(|| refused("shards are not enabled; run `lightcone shard enable`"))?;
        let (own, moves) = (&sharding.shard, &self.slot_moves);
        if moves.latest().is_some_and(|it| (it.id, it.peer, &it.slots) == (new.id, new.peer, &new.slots)) {
            return Ok(());
        }
        let refuse = |why: &str| Err(refused(format!("{why}; no slot was moved")));
        if new.slots.is_empty() {
            return refuse("no slots are named");
        }
        let foreign = new.slots.without(&own.slots);
        if !foreign.is_empty() {
            return refuse(&format!("shard {} does not own slots {foreign}", own.number));
        }
        if new.peer == own.number {
            return refuse(&format!("shard {} owns these slots already", own.number));
        }
        if !sharding.others.contains_key(&new.peer) {
            return refuse(&format!("there is no shard {}", new.peer));
        }
        if !PAUSE_MS.contains(&new.pause_ms_max) {
            return refuse("the pause must be from 1 ms to 10 minutes");
        }
        if moves.next_id(new.id) != new.id {
            return refuse("another move has begun meanwhile");
        }
        if let Some(why) = self.why_no_move(&own.slots.without(&new.slots)) {
            return refuse(&why);
        }
        let (nodes, databases) = (self.regions_by_node(), self.export_databases(&new.slots)?);
        self.enter(MovePhase::Preparing, SlotMove { nodes, databases, epoch: moves.epoch + 1, ..new });
        Ok(())
    }

    /// Why this shard cannot take part in a move after which it has these slots.
    fn why_no_move(&self, slots: &SlotSet) -> Option<String> {
        if self.level() < Level::LIFECYCLE {
            return Some("not every node has been upgraded".to_owned());
        }
        if self.split().is_some() {
            return Some("the shard is being split".to_owned());
        }
        if self.awaits_definitions() {
            return Some("the shard is being restored".to_owned());
        }
        if slots.ranges().len() > RANGES_MAX {
            return Some(format!("a shard can have at most {RANGES_MAX} ranges of slots"));
        }
        self.unfinished_change()
    }

    fn regions_by_node(&self) -> BTreeMap<u16, String> {
        self.active_nodes().map(|node| (node.id.0, node.region.clone())).collect()
    }

    fn hear(&mut self, command: &Command, from: u16, theirs: &SlotMove) {
        let Some(news) = self.slot_moves.news(from, theirs) else { return };
        let Some(ours) = self.slot_moves.running.take() else { return self.answer_offer(command, from, theirs) };
        match news {
            MoveNews::Outcome(MoveOutcome::Committed) => {
                self.commit(SlotMove { imports: theirs.imports.clone(), at_ms: theirs.at_ms, ..ours });
            }
            MoveNews::Outcome(MoveOutcome::Aborted(why)) => self.abort(ours, &why),
            MoveNews::Offer | MoveNews::Proceed => self.proceed(SlotMove { peer_nodes: theirs.nodes.clone(), ..ours }),
        }
    }

    fn answer_offer(&mut self, command: &Command, from: u16, offer: &SlotMove) {
        let Some(own) = self.shard() else { return };
        let why = match offer.nodes.values().find(|region| !self.regions.contains_key(*region)) {
            _ if offer.phase != MovePhase::Offering => Some("it does not know the move".to_owned()),
            _ if own.slots.overlaps(&offer.slots) => Some("it owns some of the slots already".to_owned()),
            Some(region) => Some(format!("it has no node in {region}")),
            None => self.why_no_move(&own.slots.union(&offer.slots)),
        };
        let why = why.or_else(|| self.import_databases(command, &offer.databases).err().map(|it| it.to_string()));
        let ours = SlotMove {
            id: offer.id,
            peer: from,
            epoch: offer.epoch.max(self.slot_moves.epoch + 1),
            slots: offer.slots.clone(),
            nodes: self.regions_by_node(),
            outcome: why.map(|why| MoveOutcome::Aborted(format!("shard {} has refused: {why}", own.number))),
            ..SlotMove::default()
        };
        self.enter(if ours.outcome.is_some() { MovePhase::Ended } else { MovePhase::Preparing }, ours);
    }

    fn count_move_report(&mut self, report: &MoveReport) {
        let nodes: BTreeSet<u16> = self.regions_by_node().into_keys().collect();
        let is_due = |it: &&mut SlotMove| (it.id, it.phase) == (report.id, report.phase) && !it.phase.awaits_peer();
        let Some(ours) = self.slot_moves.running.as_mut().filter(is_due) else { return };
        if !nodes.contains(&report.node) || !ours.reported.insert(report.node) {
            return;
        }
        raise(&mut ours.cut, &report.cut);
        if ours.outcome.is_none() {
            raise(&mut ours.imports, &report.imports);
            ours.at_ms = ours.at_ms.max(report.clock_ms.saturating_add(1));
        }
        if let Some(ours) = self.slot_moves.running.take_if(|it| it.reported == nodes) {
            self.proceed(ours);
        }
    }

    /// Ends the present phase.
    fn proceed(&mut self, ours: SlotMove) {
        let next = match ours.phase {
            MovePhase::Preparing => {
                self.close_last_split(&ours.cut);
                MovePhase::Opening
            }
            MovePhase::Opening if ours.is_source => MovePhase::Offering,
            MovePhase::Opening => MovePhase::Importing,
            MovePhase::Offering => MovePhase::Copying,
            MovePhase::Copying => MovePhase::Draining,
            MovePhase::Draining => MovePhase::Stopping,
            MovePhase::Stopping => MovePhase::Confirming,
            MovePhase::Confirming => return self.commit(ours),
            MovePhase::Committed if ours.is_source => MovePhase::Retaining,
            MovePhase::Retaining => MovePhase::Deleting,
            MovePhase::Committed | MovePhase::Deleting | MovePhase::Ended => MovePhase::Ended,
            // Only an outcome ends these.
            MovePhase::Importing | MovePhase::InDoubt => ours.phase,
        };
        self.enter(next, ours);
    }

    /// No node has rows that the last split gave away. From now on only the entries up to `cut` lose foreign ops.
    fn close_last_split(&mut self, cut: &LastEntries) {
        if let Some((version, sharding)) = self.splits.completed.keys().next_back().zip(self.sharding.as_ref()) {
            self.slot_moves.splits.entry(*version).or_insert_with(|| (cut.clone(), sharding.shard.slots.clone()));
        }
    }

    fn commit(&mut self, ours: SlotMove) {
        self.set_owned(&ours, !ours.is_source);
        let outcome = Some(MoveOutcome::Committed);
        self.enter(MovePhase::Committed, SlotMove { outcome, ..ours });
    }

    fn abort(&mut self, ours: SlotMove, why: &str) {
        let next = if ours.phase == MovePhase::Importing { MovePhase::Deleting } else { MovePhase::Ended };
        let outcome = Some(MoveOutcome::Aborted(why.chars().take(REASON_CHARS_MAX).collect()));
        self.enter(next, SlotMove { outcome, ..ours });
    }

    fn set_owned(&mut self, ours: &SlotMove, is_owned: bool) {
        let has_arrivals = self.level() >= Level::APPLICATIONS;
        let Some(own) = self.sharding.as_mut().map(|sharding| &mut sharding.shard) else { return };
        let slots = if is_owned { own.slots.union(&ours.slots) } else { own.slots.without(&ours.slots) };
        if std::mem::replace(&mut own.slots, slots.clone()) == slots {
            return;
        }
        let moves = &mut self.slot_moves;
        if has_arrivals {
            moves.arrivals.iter_mut().for_each(|(_, slots)| *slots = slots.without(&ours.slots));
            moves.arrivals.retain(|(_, slots)| !slots.is_empty());
            moves.arrivals.extend(is_owned.then(|| (ours.epoch, ours.slots.clone())));
        }
        moves.history.drain(..moves.history.len().saturating_sub(SlotMoves::HISTORY_MAX - 1));
        moves.history.push((ours.at_ms, slots));
        if is_owned {
            moves.epoch = ours.epoch;
        }
        self.splits.record(SlotChange {
            version: self.version + 1,
            slots: ours.slots.clone(),
            to: if is_owned { own.number } else { ours.peer },
            is_split: false,
            cut: if ours.is_source { ours.cut.clone() } else { ours.imports.clone() },
        });
    }

    fn enter(&mut self, phase: MovePhase, ours: SlotMove) {
        let mut ours = SlotMove { phase, reported: BTreeSet::new(), ..ours };
        if phase == MovePhase::Importing {
            self.seal_departures(&ours);
        }
        if phase >= MovePhase::Committed {
            ours.cut.clear();
        }
        if phase > MovePhase::Offering {
            ours.databases.clear();
        }
        if phase == MovePhase::Ended {
            let (nodes, peer_nodes) = Default::default();
            self.slot_moves.ended.insert(ours.peer, SlotMove { nodes, peer_nodes, ..ours });
        } else {
            self.slot_moves.running = Some(ours);
        }
    }
}

fn raise(entries: &mut LastEntries, to: &LastEntries) {
    for (replica, seq) in to {
        entries.entry(*replica).and_modify(|last| *last = (*last).max(*seq)).or_insert(*seq);
    }
}

const PAUSE_MS: std::ops::RangeInclusive<u64> = 1..=600_000;
/// A `SCAN` passes over a shard's keys once for each range.
const RANGES_MAX: usize = 256;
const REASON_CHARS_MAX: usize = 400;
