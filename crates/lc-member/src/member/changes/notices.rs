//! What changes a table without an entry: a failover, the loss of a node, and a new definition.

use lc_core::ReplicaId;
use lc_policy::{DEFAULT_TABLE, DiscardedRange, Table, Tables, merge_text, parent_of};

use super::cursor::Mode;
use super::{Cursor, Event, lowered};
use crate::Member;

/// The events that a consumer lacks, and its cursor after them; `None` if the cursor is up to date.
pub(super) fn since(member: &Member, table: &Table, cursor: &Cursor) -> (Vec<Event>, Option<Cursor>) {
    let (ranges, definition) = (discards(&member.tables, &table.name), definition(&member.tables, table));
    let applied = member.replicator.applied();
    let lost = cursor.shown.iter().filter(|&(replica, seq)| seq > applied.get(replica) && has_ended(member, replica));
    let lost: Vec<DiscardedRange> =
        lost.map(|(replica, upto)| DiscardedRange { replica, after: applied.get(replica), upto }).collect();
    if ranges.len() == cursor.discards && definition == cursor.definition && lost.is_empty() {
        return (Vec::new(), None);
    }
    let shown = ranges.iter().skip(cursor.discards).filter(|range| cursor.shown.get(range.replica) > range.after);
    let event = |&DiscardedRange { replica, after, upto }: &DiscardedRange| Event::Discarded { replica, after, upto };
    let mut events: Vec<Event> = shown.chain(&lost).map(event).collect();
    events.extend((definition != cursor.definition).then_some(Event::Redefined));
    let limit = |replica| lost.iter().find(|range| range.replica == replica).map_or(u64::MAX, |range| range.after);
    let cursor = Cursor {
        definition,
        discards: ranges.len(),
        mode: if cursor.has_records() && !events.is_empty() { Mode::SnapshotDue } else { cursor.mode },
        passed: lowered(&cursor.passed, limit),
        shown: lowered(&cursor.shown, limit),
        ..cursor.clone()
    };
    (events, Some(cursor))
}

/// The ranges of a table's discarded writes. The catalogue only ever appends to them.
pub(super) fn discards<'a>(tables: &'a Tables, table: &str) -> &'a [DiscardedRange] {
    tables.homes().discards.get(table).map_or(&[], Vec::as_slice)
}

/// A checksum of everything that determines which keys a table has, and which values they show.
pub(super) fn definition(tables: &Tables, table: &Table) -> u32 {
    let takes_keys = |other: &Table| table.name == DEFAULT_TABLE || parent_of(&other.name) == Some(&table.name);
    let mut text = merge_text::print(&table.policy.merge);
    for other in tables.iter().filter(|other| other.name == table.name || takes_keys(other)) {
        text.extend([" ", &other.name, if other.policy.hash_tags { "{}" } else { "" }]);
    }
    crc32c::crc32c(text.as_bytes())
}

/// Whether no more writes of a replica will arrive: it was removed or reinitialized, and every node has the same.
fn has_ended(member: &Member, replica: ReplicaId) -> bool {
    let is_replaced = member.tables.homes().replica_of(replica.node()).incarnation() > replica.incarnation();
    if !is_replaced && !member.settings.left.contains(&replica.node()) {
        return false;
    }
    let last = member.replicator.applied().get(replica);
    let agrees = |node| member.replicator.peers().any(|(peer, view)| peer == node && view.have.get(replica) == last);
    member.settings.peers.iter().all(|peer| agrees(peer.node))
}
