//! The list of stranded writes, in pages, oldest first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use lc_api::stranded::{StrandedWrite, StrandedWrites, TableElsewhere};
use lc_crdt::{Entry, Kind, Op};
use lc_db::Reply;
use lc_db::json::{Action, Change};
use lc_policy::{KeyClass, Placement, Tables, stranded_key};
use serde_json::Map;

use super::readable::commands;
use crate::Node;
use crate::admin::stranded::removed_region::line;
use crate::admin::{Refusal, RefusalKind};

impl Node {
    /// One page of the stranded writes of one table, or of all tables in this region. `after` is the `next` of the
    /// previous page. Without `after` and `limit`, the page is the whole list: older clients do not follow `next`.
    pub async fn stranded_writes(
        self: &Arc<Node>,
        table: Option<&str>,
        after: Option<&str>,
        limit: Option<usize>,
    ) -> Result<StrandedWrites, Refusal> {
        let (tables, region) = (self.tables(), &self.config.region);
        if let Some(table) = table {
            self.check_holds(table)?;
        }
        let is_paged = after.is_some() || limit.is_some();
        let mut page = match is_paged {
            true => Page::new(after.map(Cursor::parse).transpose()?, limit.unwrap_or(PAGE_WRITES), PAGE_BYTES),
            false => Page::new(None, usize::MAX, usize::MAX),
        };
        for held in tables.iter().filter(|held| held.is_held_in(region) && table.is_none_or(|name| name == held.name)) {
            self.scan_stranded(&tables, &held.name, &mut |at, entry, bytes| page.offer(at, entry, bytes)).await?;
        }
        // Older clients limit the size of a response, so a long unpaged list must not grow.
        let has_commands = is_paged || page.bytes <= PAGE_BYTES;
        let writes = page.writes.iter().map(|(at, (entry, _))| shown(at, entry, has_commands)).collect();
        let tables_elsewhere = if table.is_none() { unlisted(&tables, region) } else { Vec::new() };
        Ok(StrandedWrites { writes, next: page.next(), tables_elsewhere })
    }

    /// Refuses a table that does not exist, or whose placement excludes this region.
    pub(super) fn check_holds(&self, name: &str) -> Result<(), Refusal> {
        let (tables, region) = (self.tables(), &self.config.region);
        let problem = match tables.named(name) {
            Some(table) if table.is_held_in(region) => return Ok(()),
            Some(table) => format!(
                "the placement of table {name:?} excludes {region}; connect to a node in one of these regions: {}",
                table.policy.placement
            ),
            None => format!("there is no table {name:?}"),
        };
        Err(Refusal::new(RefusalKind::NoSuchTable, problem))
    }

    /// Visits every stranded write of a table, with its size. Reads in batches, so that the node is never locked for long.
    async fn scan_stranded(
        self: &Arc<Node>,
        tables: &Tables,
        table: &str,
        visit: &mut (dyn FnMut(Cursor, Entry, usize) + Send),
    ) -> Result<(), Refusal> {
        // During a move, both shards have the tables of a SQL database.
        if tables.shard().is_some_and(|shard| !shard.owns(&stranded_key(table))) {
            return Ok(());
        }
        let (mut cursor, mut count) = (b"0".to_vec(), 1);
        loop {
            let words = [b"HSCAN".into(), stranded_key(table), cursor, b"COUNT".into(), count.to_string().into()];
            let (next, found) = scanned(self.of_notes(&words).await?)?;
            let bytes: usize = found.iter().map(|(.., bytes)| bytes).sum();
            count = (count * PAGE_BYTES / bytes.max(1)).clamp(1, BATCH_WRITES_MAX.min(count * 4));
            let mut obsolete = vec![b"HDEL".to_vec(), stranded_key(table)];
            for (id, entry, bytes) in found {
                if self.is_obsolete_stranded(&entry)? {
                    obsolete.push(id.into_bytes());
                } else if may_show(tables, &self.config.region, &entry) {
                    visit(Cursor { hlc: entry.hlc.0, id, table: table.to_owned() }, entry, bytes);
                }
            }
            if obsolete.len() > 2 {
                // If this removal fails, the next listing repeats it.
                let _ = self.of_notes(&obsolete).await;
            }
            if next == b"0" {
                return Ok(());
            }
            cursor = next;
            tokio::task::yield_now().await;
        }
    }
}

/// Removes obsolete writes from the lists, until the node is dropped. Otherwise they would keep the alarm active, and
/// those that a retry has applied would look unapplied once their stored replies have expired.
pub(crate) async fn remove_obsolete(node: Weak<Node>) {
    let (mut changed, mut last_split) = (BTreeMap::<String, (u64, u64)>::new(), 0);
    for round in 0_u64.. {
        tokio::time::sleep(REMOVAL_INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        let counts = node.stranded_counts();
        let split = node.tables().splits().last_version;
        let was_split = std::mem::replace(&mut last_split, split) != split;
        changed.retain(|table, _| counts.contains_key(table) && !was_split);
        for (table, count) in counts {
            let (known, since) = changed.entry(table.clone()).or_insert((0, round));
            if count > std::mem::replace(known, count) {
                *since = round;
            }
            // A retry may come a little after the list has grown, so the pauses double.
            let age = round - *since + 1;
            if age.is_power_of_two() && age <= REMOVAL_ROUNDS {
                // After an error, a later round or a listing removes them.
                let _ = node.scan_stranded(&node.tables(), &table, &mut |_, _, _| {}).await;
            }
        }
    }
}

/// Whether an earlier stranded write appends to a key to which this one does. Their order would be reversed unnoticed,
/// unlike that of writes which replace a value.
pub(super) async fn has_earlier_append(
    node: &Arc<Node>,
    table: &str,
    id: &str,
    entry: &Entry,
) -> Result<bool, Refusal> {
    let (keys, mut is_found) = (BTreeSet::from_iter(appended_keys(entry)), false);
    let own = Cursor { hlc: entry.hlc.0, id: id.to_owned(), table: table.to_owned() };
    let mut visit = |at, other: Entry, _| is_found |= at < own && appended_keys(&other).any(|key| keys.contains(key));
    if !keys.is_empty() {
        node.scan_stranded(&node.tables(), table, &mut visit).await?;
    }
    Ok(is_found)
}

/// The lists, streams and documents to which a replay of the write appends.
fn appended_keys(entry: &Entry) -> impl Iterator<Item = &Bytes> {
    let appends = |op: &&Op| match op {
        Op::Put { at, .. } if at.kind == Kind::List => lc_db::pushed_at(&at.field, entry.hlc).is_some(),
        Op::Put { at, .. } if at.kind == Kind::Stream => true,
        _ => Change::of(op).is_some_and(|change| change.action == Action::Append),
    };
    entry.ops.iter().filter(appends).filter_map(Op::key)
}

/// False if a key of the write now belongs to a table that this region must not have.
pub(super) fn may_show(tables: &Tables, region: &str, entry: &Entry) -> bool {
    entry.ops.iter().filter_map(Op::key).all(|key| tables.may_hold(region, key))
}

/// Tables that may have stranded writes and cannot be listed in this region, with the regions that can list them.
fn unlisted(tables: &Tables, region: &str) -> Vec<TableElsewhere> {
    let failed_over = tables.withheld_from(region).filter(|table| tables.homes().may_have_stranded(&table.name));
    let shown = failed_over.filter_map(|table| match &table.policy.placement {
        Placement::Regions(regions) => {
            Some(TableElsewhere { table: table.name.clone(), regions: regions.clone(), unknown: Map::new() })
        }
        Placement::Everywhere => None,
    });
    shown.collect()
}

/// A write's id, its entry, and its stored size in bytes.
type Stored = (String, Entry, usize);

/// The next cursor and the writes in a reply of `HSCAN`.
fn scanned(reply: Reply) -> Result<(Vec<u8>, Vec<Stored>), Refusal> {
    let unexpected = || Refusal::unavailable("the list of stranded writes could not be read; retry".to_owned());
    let Reply::Array(parts) = reply else { return Err(unexpected()) };
    let [Reply::Bulk(next), Reply::Array(found)] = parts.as_slice() else { return Err(unexpected()) };
    let write = |pair: &[Reply]| {
        let [Reply::Bulk(id), Reply::Bulk(bytes)] = pair else { return None };
        Some((String::from_utf8_lossy(id).into_owned(), Entry::decode(bytes.clone()).ok()?, bytes.len()))
    };
    Ok((next.to_vec(), found.chunks(2).filter_map(write).collect()))
}

fn shown(at: &Cursor, entry: &Entry, has_commands: bool) -> StrandedWrite {
    let entry = lc_db::json::Assembly::completed(entry.clone());
    let ops: Vec<&Op> =
        entry.ops.iter().filter(|op| op.key().is_none_or(|key| KeyClass::of(key).is_user_data())).collect();
    StrandedWrite {
        id: at.id.clone(),
        table: at.table.clone(),
        decided_ms: entry.hlc.ms(),
        operations: ops.iter().copied().filter_map(line).map(Into::into).collect(),
        commands: has_commands.then(|| commands(&ops, entry.hlc)),
        unknown: Map::new(),
    }
}

/// A position in the list. It stays valid while writes are replayed or dropped.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Cursor {
    hlc: u64,
    id: String,
    table: String,
}

impl Cursor {
    fn parse(text: &str) -> Result<Cursor, Refusal> {
        let parsed = text.split_once('.').and_then(|(hlc, rest)| {
            let (id, table) = rest.split_once('.')?;
            Some(Cursor { hlc: hlc.parse().ok()?, id: id.to_owned(), table: table.to_owned() })
        });
        parsed.ok_or_else(|| Refusal::invalid("after: invalid cursor; pass `next` of the previous page"))
    }
}

/// The oldest writes after a cursor, within limits of count and bytes. Writes may be offered in any order.
struct Page {
    after: Option<Cursor>,
    writes_max: usize,
    bytes_max: usize,
    writes: BTreeMap<Cursor, (Entry, usize)>,
    bytes: usize,
    /// The oldest write that did not fit. No younger one may enter, or the page would have a gap.
    end: Option<Cursor>,
}

impl Page {
    fn new(after: Option<Cursor>, writes_max: usize, bytes_max: usize) -> Page {
        Page { after, writes_max, bytes_max, writes: BTreeMap::new(), bytes: 0, end: None }
    }

    fn offer(&mut self, at: Cursor, entry: Entry, bytes: usize) {
        if self.after.as_ref().is_some_and(|after| at <= *after) || self.end.as_ref().is_some_and(|end| at >= *end) {
            return;
        }
        self.bytes += bytes;
        self.bytes -= self.writes.insert(at, (entry, bytes)).map_or(0, |(_, bytes)| bytes);
        // One write always fits, however large it is.
        while self.writes.len() > self.writes_max.max(1) || self.writes.len() > 1 && self.bytes > self.bytes_max {
            let Some((youngest, (_, bytes))) = self.writes.pop_last() else { return };
            (self.end, self.bytes) = (Some(youngest), self.bytes - bytes);
        }
    }

    /// The cursor of the next page; `None` on the last page.
    fn next(&self) -> Option<String> {
        let (last, _) = self.writes.last_key_value().filter(|_| self.end.is_some())?;
        Some(format!("{}.{}.{}", last.hlc, last.id, last.table))
    }
}

const REMOVAL_INTERVAL: Duration = Duration::from_secs(1);
const REMOVAL_ROUNDS: u64 = 64;
const PAGE_WRITES: usize = 1000;
/// Stored bytes of one page, and about those of one batch that is read.
const PAGE_BYTES: usize = 2 << 20;
const BATCH_WRITES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::Entry;

    use super::{Cursor, Page};

    #[test]
    fn pages_hold_every_write_once_and_in_order_whatever_the_sizes() {
        let (mut listed, mut after) = (Vec::new(), None);
        loop {
            let mut page = Page::new(after, 4, 100);
            for hlc in (0..50).map(|number| number * 37 % 50) {
                let (dot, deps) = (Dot::new(ReplicaId(2), hlc + 1), VersionVector::new());
                let entry = Entry { dot, prev_seq: hlc, hlc: Hlc(hlc), deps, ops: Vec::new() };
                let at = Cursor { hlc, id: format!("2-{hlc}"), table: "a.b".to_owned() };
                page.offer(at, entry, [1, 60, 1, 1, 1, 1, 500][hlc as usize % 7]);
            }
            assert!(page.writes.len() == 1 || page.writes.len() <= 4 && page.bytes <= 100);
            listed.extend(page.writes.keys().map(|at| at.hlc));
            let Some(next) = page.next() else { break };
            after = Cursor::parse(&next).ok();
        }
        assert_eq!(listed, (0..50).collect::<Vec<u64>>());
    }
}
