//! What changes a table without an entry: a failover, the loss of a node, and a new definition.

use lc_core::ReplicaId;
use lc_policy::{DEFAULT_TABLE, DiscardedRange, Table, Tables, merge_text, parent_of, sql_database};
use lc_repl::Replicator;

use super::cursor::Mode;
use super::progress::{Advance, Progress};
use super::{Cursor, Event, lowered, sql};
use crate::member::slices::batches::Received;
use crate::{Member, Settings};

/// The next notice that a consumer lacks, if it concerns the consumer, and the cursor after it. `None` if the cursor is
/// up to date.
pub(super) fn next(
    member: &Member,
    tables: &Tables,
    table: &Table,
    cursor: &Cursor,
) -> Option<(Option<Event>, Cursor)> {
    let (applied, definition) = (member.replicator.applied(), definition(&member.settings, tables, table));
    let is_lost = |&(replica, seq): &(ReplicaId, u64)| {
        seq > applied.get(replica) && has_ended(&member.settings, &member.tables, &member.replicator, replica)
    };
    let range = discards(tables, &table.name)
        .find_map(|(number, ranges)| Some((number, ranges.get(cursor.discards_of(number))?)));
    let (event, mut next) = if let Some((number, &DiscardedRange { replica, after, upto })) = range {
        let event = (cursor.shown.get(replica) > after).then_some(Event::Discarded { replica, after, upto });
        let mut next = cursor.clone();
        *next.discards.entry(number).or_default() += 1;
        (event, next)
    } else if let Some((replica, upto)) = cursor.shown.iter().find(is_lost) {
        let after = applied.get(replica);
        let limit = |other: ReplicaId| if other == replica { after } else { u64::MAX };
        let mut next = Cursor { shown: lowered(&cursor.shown, limit), ..cursor.clone() };
        next.lower(limit);
        (Some(Event::Discarded { replica, after, upto }), next)
    } else if definition != cursor.definition {
        // With other keys in the table, an entry's ops have other indexes.
        (Some(Event::Redefined), Cursor { definition, progress: Progress::default(), ..cursor.clone() })
    } else {
        return None;
    };
    if cursor.has_records() && event.is_some() {
        next.advance(&Advance::Mode(Mode::SnapshotDue));
    }
    Some((event, next))
}

/// The ranges of discarded writes in a table, or in each partition of a database. The catalogue only ever appends to them.
pub(super) fn discards<'a>(tables: &'a Tables, table: &'a str) -> impl Iterator<Item = (u8, &'a [DiscardedRange])> {
    let ranges = |table: &Table| tables.homes().discards.get(&table.name).map_or(&[][..], Vec::as_slice);
    sql::partitions(tables, table).map(move |(number, table)| (number, ranges(table)))
}

/// A checksum of everything that determines which keys a table has, and which values they show.
pub(super) fn definition(settings: &Settings, tables: &Tables, table: &Table) -> u32 {
    if sql_database(&table.name).is_some() {
        return crc32c::crc32c(sql::elsewhere(settings, tables, &table.name).join(" ").as_bytes());
    }
    let takes_keys = |other: &Table| table.name == DEFAULT_TABLE || parent_of(&other.name) == Some(&table.name);
    let mut text = merge_text::print(&table.policy.merge);
    for other in tables.iter().filter(|other| other.name == table.name || takes_keys(other)) {
        text.extend([" ", &other.name, if other.policy.hash_tags { "{}" } else { "" }]);
    }
    crc32c::crc32c(text.as_bytes())
}

/// Whether no more writes of a replica will arrive: it was removed or reinitialized, and every node has the same.
fn has_ended(settings: &Settings, tables: &Tables, replicator: &Replicator<Received>, replica: ReplicaId) -> bool {
    let is_replaced = tables.homes().replica_of(replica.node()).incarnation() > replica.incarnation();
    if !is_replaced && !settings.left.contains(&replica.node()) {
        return false;
    }
    let last = replicator.applied().get(replica);
    let agrees = |node| replicator.peers().any(|(peer, view)| peer == node && view.have.get(replica) == last);
    settings.peers.iter().all(|peer| agrees(peer.node))
}
