//! Lets erasures continue without the absent nodes that cannot have the erased values.

use std::collections::BTreeSet;
use std::time::Duration;

use lc_catalogue::{Catalogue, Change, Erasure, ErasureChange};
use lc_core::{Level, NodeId};
use lc_member::Member;

use crate::{Due, Duty, Pause, Situation};

/// Excuses absent nodes from the running erasures.
#[derive(Default)]
pub struct Excuses {
    began: Option<Duration>,
}

impl Duty for Excuses {
    fn next(&mut self, situation: &Situation<'_>, member: &mut Member) -> Due {
        // A node that has just started has heard nobody yet.
        let has_listened = situation.now >= *self.began.get_or_insert(situation.now) + SILENCE_MAX;
        if situation.catalogue.erasures().iter().all(|erasure| erasure.ended_ms.is_some()) {
            return Due::new([], Pause::UntilChange);
        }
        Due::new(excuse(situation, member).filter(|_| has_listened).map(Change::Erasure), Pause::Fixed(PAUSE))
    }

    fn retry_after(&self) -> Duration {
        Duration::from_secs(1)
    }
}

/// The other nodes that `node` has not heard lately, which includes every remote region without a link.
pub fn absent_nodes(now: Duration, node: NodeId, catalogue: &Catalogue, member: &Member) -> Vec<NodeId> {
    let heard_at = |id: NodeId| member.peer_view(id).filter(|peer| peer.up).and_then(|peer| peer.heard_at);
    let others = catalogue.storing_nodes().map(|it| it.id).filter(|id| *id != node);
    others.filter(|id| heard_at(*id).is_none_or(|at| now.saturating_sub(at) > SILENCE_MAX)).collect()
}

fn excuse(&Situation { now, wall_ms, node, catalogue, .. }: &Situation<'_>, member: &Member) -> Option<ErasureChange> {
    let nodes: BTreeSet<u16> = absent_nodes(now, node, catalogue, member).into_iter().map(|id| id.0).collect();
    let is_running = |it: &&Erasure| it.ended_ms.is_none() && (it.is_fenced() || it.is_due(wall_ms));
    let may_excuse = |it: &&Erasure| nodes.iter().any(|id| !it.excused.contains(id) && catalogue.may_excuse(it, *id));
    let ids: BTreeSet<u64> =
        catalogue.erasures().iter().filter(is_running).filter(may_excuse).map(|it| it.id).collect();
    (catalogue.level() >= Level::LIFECYCLE && !ids.is_empty()).then_some(ErasureChange::Excuse { ids, nodes })
}

const PAUSE: Duration = Duration::from_millis(100);
/// Thirty heartbeats of an idle node, and well below the 10 s after which `lightcone erase` stops waiting.
const SILENCE_MAX: Duration = Duration::from_secs(3);
