//! Deletes the copy of slots that this shard does not own.
//!
//! Every node deletes what it still finds, which covers restricted tables and an importer's last batches. The first
//! node goes ahead, so the others normally find nothing.

use bytes::Bytes;
use lc_db::{Error, Txn};
use lc_journal::Position;
use lc_policy::SlotMove;

use super::changed_keys::next_keys;
use super::has_rows_of;
use crate::Member;
use crate::member::passes::Passes;
use crate::member::slices::jobs::Removal;

#[derive(Default)]
pub(super) struct Deletion {
    /// The row at which the scan continues; `None` at its start.
    next: Option<Vec<u8>>,
    /// The end of the journal after the last deletion.
    end: Option<Position>,
    /// Whether a long write is deleting keys.
    is_running: bool,
    /// The number of removed nodes when the scan began. A removed importer leaves its last batches to the others.
    removed_nodes: usize,
}

/// The keys of one step, and the row after them.
struct Keys(Vec<Bytes>, Option<Vec<u8>>);

impl Deletion {
    pub(super) fn is_complete(&self, member: &Member) -> bool {
        self.end.is_some_and(|end| end <= member.durable()) && self.removed_nodes == member.settings.left.len()
    }
}

pub(super) fn step(member: &mut Member, wall_ms: u64, running: &SlotMove) {
    let (settings, replicator) = (&member.settings, &member.replicator);
    let is_first = settings.peers.iter().all(|peer| peer.node >= settings.node || !replicator.is_up(peer.node));
    let has_turn = (is_first || !running.reported.is_empty()) && !running.reported.contains(&settings.node.0);
    let is_ready = has_rows_of(member, &running.cut) && !replicator.lacks_of(&settings.left);
    let deletion = &mut member.passes.mover.deletion;
    if deletion.removed_nodes != settings.left.len() && !deletion.is_running {
        *deletion = Deletion { removed_nodes: settings.left.len(), ..Deletion::default() };
    }
    if !has_turn || !is_ready || deletion.is_running || deletion.end.is_some() {
        return;
    }
    let from = deletion.next.get_or_insert_with(|| lc_crdt::head_span(0).0);
    let is_deleted = |key: &[u8]| running.has(key) && member.tables.may_hold(&settings.region, key);
    if let Ok((keys, next)) = next_keys(&member.records, (&running.slots, from), is_deleted) {
        member.remove_in_background(wall_ms, Keys(keys, next));
    }
}

impl Removal for Keys {
    fn remove(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        self.0.iter().try_for_each(|key| txn.delete_moved(key)).map(|()| txn.mark_as_slot_move())
    }

    fn committed(&self, member: &mut Member) {
        member.passes.mover.deletion.end = self.1.is_none().then(|| member.appended());
        member.passes.mover.deletion.next.clone_from(&self.1);
    }

    fn set_running(passes: &mut Passes, is_running: bool) {
        passes.mover.deletion.is_running = is_running;
    }
}
