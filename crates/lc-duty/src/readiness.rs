//! A node's report that it is ready for a table's new placement or home.

use std::time::Duration;

use lc_catalogue::Change;
use lc_member::Member;
use lc_policy::Preparing;

use crate::{Due, Duty, Pause, Situation};

/// Also calls off a preparation that its requester has left.
pub struct Readiness;

impl Duty for Readiness {
    fn next(&mut self, situation: &Situation<'_>, member: &mut Member) -> Due {
        let Some(preparing) = situation.tables.preparing() else { return Due::new([], Pause::UntilChange) };
        let forsaken = situation.catalogue.forsaken(situation.wall_ms).map(|version| Change::CallOff { version });
        Due::new(forsaken.or_else(|| report(situation, member, preparing)), Pause::Fixed(PAUSE))
    }
}

fn report(
    &Situation { node, catalogue, .. }: &Situation<'_>,
    member: &Member,
    preparing: &Preparing,
) -> Option<Change> {
    let version = preparing.version;
    if !catalogue.awaited(version)?.contains(&node) || member.is_ready_for() != Some(version) {
        return None;
    } else if !preparing.primary_changes {
        return Some(Change::Ready { node, version, decided: None });
    }
    // The next primary must know the last entry that this node has executed, and the last ones that it has taken
    // from remote nodes. Its own entry comes last, because that report makes it ready.
    let own = member.executed_before(version)?;
    let last =
        member.remote_entries_before_fence()?.into_iter().find(|dot| !catalogue.is_reported(*dot)).unwrap_or(own);
    Some(Change::Ready { node, version, decided: Some((last.replica.0, last.seq)) })
}

const PAUSE: Duration = Duration::from_millis(20);
