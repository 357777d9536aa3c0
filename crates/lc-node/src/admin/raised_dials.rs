//! Lowers the dials of SQL databases that no operator has set, if these would prevent a removal or a split.
//!
//! Afterwards the duty `Durabilities` raises them again as far as the smaller cluster allows.

use lc_catalogue::{Alteration, Catalogue, Change, TableHistory};
use lc_duty::{NOTE_OF_SQL, durability_dials, follows_removal, is_automatic, is_set_by_operator};
use lc_policy::{Ack, Failover, Home, Placement, PolicyChange, Writers, sql_partition};

use super::Refusal;
use crate::Node;

/// `in-sync` fits any number of nodes, and keeps a second copy if there is one. `earlier` is for a cluster that lacks it.
fn ack_of_small_cluster(catalogue: &Catalogue, earlier: Ack) -> Ack {
    if catalogue.topology().lacks_in_sync { earlier } else { Ack::InSync }
}

/// The dials that a statement or command has set last, if they were raised since.
fn before_raising(catalogue: &Catalogue, table: &TableHistory) -> Option<PolicyChange> {
    let now = table.policy()?;
    let changes =
        table.changes_of(durability_dials).filter(|(_, new)| new.policy.is_some() && !follows_removal(&new.note));
    let changes: Vec<_> = changes.filter_map(|(old, new)| Some((old.policy.as_ref()?, &new.note))).collect();
    let (first, _) = changes.into_iter().rev().take_while(|(_, note)| is_automatic(note)).last()?;
    Some(PolicyChange {
        writers: (now.consensus != first.consensus).then_some(Writers::Home(Home::Unsaid)),
        ack: Some(if first.ack == Ack::Local { ack_of_small_cluster(catalogue, first.ack) } else { first.ack }),
        failover: Some(first.failover.clone()),
        ..PolicyChange::default()
    })
}

/// The dials of a small cluster, for a partition that SQL has created in a larger one. A restricted partition and a
/// database's goal to survive a zone stay, because a statement has asked for their regions or zones. `in-sync` needs
/// neither, so such a partition only loses its automatic failover.
fn without_failover(catalogue: &Catalogue, table: &TableHistory) -> Option<PolicyChange> {
    let (now, (name, _)) = (table.policy()?, sql_partition(table.name())?);
    let (created_ms, has_regions) =
        (catalogue.database(name)?.created_ms, catalogue.partitions_of_database(name).count() > 1);
    let is_operators = is_set_by_operator(table, created_ms, durability_dials);
    let needs_zones = now.failover.is_auto() || now.ack != Ack::Local;
    let follows = now.ack == Ack::InSync && now.failover.is_auto()
        || now.placement == Placement::Everywhere && (now.consensus || needs_zones && !has_regions);
    (follows && !is_operators).then(|| PolicyChange {
        writers: now.consensus.then_some(Writers::Home(Home::Unsaid)),
        ack: Some(ack_of_small_cluster(catalogue, if has_regions { Ack::Majority } else { Ack::Local })),
        failover: Some(Failover::Manual),
        ..PolicyChange::default()
    })
}

fn lowering(catalogue: &Catalogue, table: &TableHistory) -> Option<Change> {
    let alteration =
        Alteration::Change(before_raising(catalogue, table).or_else(|| without_failover(catalogue, table))?);
    let (name, note) = (table.name().to_owned(), format!("{NOTE_OF_SQL}a cluster that shrinks"));
    Some(Change::AlterTable { name, alteration, expect_version: Some(table.version()), collapse: false, note })
}

impl Node {
    /// The fewest such changes after which `is_possible` holds, and the catalogue after them. None if they would not help.
    pub(super) fn lowerings(&self, is_possible: impl Fn(&Catalogue) -> bool) -> (Vec<Change>, Catalogue) {
        let catalogue = self.control_plane.catalogue();
        let after = |changes: &[Change]| {
            let mut after = Catalogue::clone(&catalogue);
            changes.iter().for_each(|change| _ = after.apply(&self.catalogue_command(change.clone())));
            after
        };
        let mut needed: Vec<Change> = catalogue.declared().filter_map(|table| lowering(&catalogue, table)).collect();
        if needed.is_empty() || is_possible(&catalogue) || !is_possible(&after(&needed)) {
            return (Vec::new(), after(&[]));
        }
        for at in (0..needed.len()).rev() {
            let change = needed.remove(at);
            if !is_possible(&after(&needed)) {
                needed.insert(at, change);
            }
        }
        let lowered = after(&needed);
        (needed, lowered)
    }

    /// Not safe to cancel: some dials may be lowered then, which the alarm `sql-durability` reports.
    pub(super) async fn lower(&self, changes: Vec<Change>) -> Result<(), Refusal> {
        for change in changes {
            let version = self
                .propose(change)
                .await
                .map_err(|refusal| Refusal {
                    text: format!("cannot lower the dials of a SQL database for the smaller cluster: {}", refusal.text),
                    ..refusal
                })?
                .version;
            self.control_plane.wait_for(version).await;
        }
        Ok(())
    }
}
