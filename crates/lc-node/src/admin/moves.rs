//! Direct moves of tables from one home region to another. Other changes of a primary need a preparation.

use std::time::Duration;

use lc_catalogue::{Alteration, Answer, Catalogue, Change};
use lc_core::NodeId;
use lc_policy::{Home, Moving, Policy, PolicyChange, Rehome, Writers};

use super::{Refusal, RefusalKind};
use crate::Node;

impl Node {
    /// Makes these alterations as one direct move, and waits until it is complete. `None` if they are no such move, or
    /// if a primary is not ready for it. If the future is dropped, a move that has begun continues.
    pub(crate) async fn move_homes(&self, changes: Vec<Change>) -> Result<Option<Answer>, Refusal> {
        let change = Change::MoveHomes { changes };
        let Some(moves) = self.moves_of(&change) else { return Ok(None) };
        if !self.are_ready_to_move(&moves).await {
            return Ok(None);
        }
        let answer = match self.control_plane.propose(self.right_ms(), self.actor(), change).await {
            // The catalogue has changed meanwhile.
            Err(refusal) if refusal.kind == RefusalKind::Conflict => return Ok(None),
            answer => answer?,
        };
        let is_complete = |catalogue: &Catalogue| {
            catalogue.version() >= answer.version
                && catalogue.tables().homes().moving.values().all(|moving| moving.version != answer.version)
        };
        if !self.control_plane.wait_until(COMPLETE_WITHIN, is_complete).await {
            return Err(Refusal::new(
                RefusalKind::Unknown,
                "the home has moved, but the previous primary has not handed over yet, and writes wait until it does; \
                 if it has failed and failover is manual, run `lightcone home failover`",
            ));
        }
        self.control_plane.wait_for(self.control_plane.catalogue().version()).await;
        Ok(Some(answer))
    }

    /// Moves the table of `first` and the `others` at one moment, so that they keep sharing their primary.
    pub(super) async fn move_together(&self, first: Change, others: &[String]) -> Result<Answer, Refusal> {
        let region = match &first {
            Change::AlterTable { alteration: Alteration::Change(dials), .. } if dials.dials().count() == 1 => {
                dials.writers.as_ref().and_then(home_region)
            }
            _ => None,
        };
        let region = region.ok_or_else(|| {
            Refusal::invalid("with: tables move together only to one region; name it, and change no other dial")
        })?;
        let others = others.iter().map(|table| move_to(table, region, None, ""));
        let changes: Vec<Change> = [first.clone()].into_iter().chain(others).collect();
        let mut is_unchanged = true;
        for change in &changes {
            is_unchanged &= !self.preview(change)?.changed;
        }
        match self.move_homes(changes).await? {
            Some(answer) => Ok(answer),
            None if is_unchanged && self.tables().homes().temporary.is_empty() => self.preview(&first),
            None => Err(Refusal::conflict(
                "tables move together only if each has one home region, their present and new primaries are healthy, \
                 and no other move, failover or upgrade is in progress; retry, or move them one by one",
            )),
        }
    }

    /// Gives a table that is to follow its writes a home to begin with: this region, if the placement allows.
    pub(super) fn add_first_home(&self, dials: &mut PolicyChange, base: &Policy) {
        if dials.rehome.and_then(Rehome::window).is_none() || dials.writers.is_some() || base.writers != Writers::Any {
            return;
        }
        let (placement, topology) = (dials.placement.as_ref().unwrap_or(&base.placement), self.topology());
        let mut regions = [&self.config.region].into_iter().chain(topology.regions.iter().map(|region| &region.name));
        let home = regions.find(|region| placement.holds(region));
        dials.writers = home.map(|region| Writers::Home(Home::Region(region.clone())));
    }

    /// The moves that a change would begin; `None` if the catalogue would refuse it or stay the same.
    fn moves_of(&self, change: &Change) -> Option<Vec<Moving>> {
        let mut after = (*self.control_plane.catalogue()).clone();
        let command = self.catalogue_command(change.clone());
        let answer = after.apply(&command).ok().filter(|answer| answer.changed)?;
        Some(after.tables().homes().moving.values().filter(|it| it.version == answer.version).cloned().collect())
    }

    /// Waits until each new primary has the entries that the present one has now.
    async fn are_ready_to_move(&self, moves: &[Moving]) -> bool {
        let until = self.now() + READY_WITHIN;
        let awaited = |moving: &Moving| {
            let ends = (NodeId(moving.from), NodeId(moving.to?));
            Some((ends, self.member.read().known_entries_of(ends.0)))
        };
        let awaited: Vec<_> = moves.iter().filter_map(awaited).collect();
        while !awaited.iter().all(|(ends, entries)| self.member.read().can_move(self.now(), *ends, entries)) {
            if self.now() >= until {
                return false;
            }
            tokio::time::sleep(PAUSE).await;
        }
        true
    }
}

/// The region of a table that has one home.
pub(crate) fn home_region(writers: &Writers) -> Option<&str> {
    match writers {
        Writers::Home(Home::Region(region)) => Some(region),
        _ => None,
    }
}

/// The alteration that gives a table another home region.
pub(crate) fn move_to(table: &str, region: &str, expect_version: Option<u64>, note: &str) -> Change {
    let writers = Some(Writers::Home(Home::Region(region.to_owned())));
    Change::AlterTable {
        name: table.to_owned(),
        alteration: Alteration::Change(PolicyChange { writers, ..PolicyChange::default() }),
        expect_version,
        collapse: false,
        note: note.to_owned(),
    }
}

const READY_WITHIN: Duration = Duration::from_secs(2);
/// Long enough for a failover of the previous primary.
const COMPLETE_WITHIN: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(20);
