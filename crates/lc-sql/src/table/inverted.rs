//! Inverted indexes. An entry's key is the position of an index key, a term of its value, and the row's id. So the rows
//! of one term are in the order of their ids, and those of several terms can be merged without reading them all.

use lc_sql_txn::{Direction, KeyRange, Partitions, Scan, Snapshot, StorageId};
use lc_sql_types::{KeyOrder, Result, TermQuery, Value, encode_key};

use super::rules::IndexRules;
use super::{RowId, check_interrupts_at, row_id};
use crate::context::Context;
use crate::memory::Reservation;
use crate::schema::Index;

/// Follows all ids.
const END: RowId = RowId::MAX;
/// Reading this many entries costs about as much as starting a new scan.
const SKIPS_MAX: usize = 32;
/// The most lists that are merged. Fewer conditions only find more rows.
const PARTS_MAX: usize = 64;
const SCAN_BYTES: usize = 4096;

/// No key of another term begins like this.
fn term_key(position: usize, term: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(term.len() + 3 + size_of::<RowId>());
    key.push(position as u8);
    encode_key(&term.into(), KeyOrder::default(), &mut key);
    key
}

pub(super) fn push_keys(
    cx: &mut Context,
    index: &Index,
    rules: &IndexRules,
    (id, row): (RowId, &[Value]),
    out: &mut Vec<Vec<u8>>,
) -> Result<()> {
    for (position, terms) in index.keys.iter().filter_map(|key| key.terms).enumerate() {
        for term in terms.of(&rules.value(cx, position, row)?)? {
            let mut key = term_key(position, &term);
            key.extend(id.to_be_bytes());
            out.push(key);
        }
    }
    Ok(())
}

/// Finds the rows whose terms meet conditions, one partition after the other.
pub(crate) struct TermSearch {
    snapshot: Snapshot,
    storage: StorageId,
    /// Each with the position of its key.
    conditions: Vec<(usize, TermQuery)>,
    remaining: Partitions,
    rows: RowList,
    next: RowId,
    memory: Reservation,
}

/// Ascending ids.
enum RowList {
    Term { key: Vec<u8>, storage: StorageId, scan: Option<Box<Scan>>, head: RowId },
    Collected(Vec<RowId>),
    AtLeast(usize, Vec<RowList>),
}

impl TermSearch {
    /// No condition may match all rows.
    pub fn new(
        cx: &Context,
        snapshot: &Snapshot,
        index: &Index,
        remaining: Partitions,
        conditions: Vec<(usize, TermQuery)>,
    ) -> TermSearch {
        let (snapshot, rows) = (snapshot.clone(), RowList::Collected(Vec::new()));
        TermSearch { snapshot, storage: index.storage, conditions, remaining, rows, next: 0, memory: cx.reserve() }
    }

    pub fn next(&mut self, cx: &Context) -> Result<Option<RowId>> {
        loop {
            let id = self.rows.seek(cx, &self.snapshot, self.next)?;
            if id != END {
                self.next = id + 1;
                return Ok(Some(id));
            }
            let Some(partition) = self.remaining.first() else { return Ok(None) };
            (self.remaining, self.next, self.memory) = (self.remaining - partition, 0, cx.reserve());
            let mut opener = Opener {
                cx,
                snapshot: &self.snapshot,
                storage: self.storage.in_partition(partition),
                memory: &mut self.memory,
            };
            let lists = self.conditions.iter().map(|(position, query)| opener.open(*position, query));
            self.rows = RowList::AtLeast(self.conditions.len(), lists.collect::<Result<_>>()?);
        }
    }
}

struct Opener<'a, 'c> {
    cx: &'a Context<'c>,
    snapshot: &'a Snapshot,
    storage: StorageId,
    memory: &'a mut Reservation,
}

impl Opener<'_, '_> {
    fn open(&mut self, position: usize, query: &TermQuery) -> Result<RowList> {
        match query {
            TermQuery::Term(term) => {
                self.memory.grow(SCAN_BYTES)?;
                Ok(RowList::Term { key: term_key(position, term), storage: self.storage, scan: None, head: 0 })
            }
            TermQuery::AtLeast(count, parts) if *count > parts.len().saturating_sub(PARTS_MAX) => {
                let lists =
                    parts.iter().take(PARTS_MAX).map(|part| self.open(position, part)).collect::<Result<Vec<_>>>()?;
                Ok(RowList::AtLeast(count - (parts.len() - lists.len()), lists))
            }
            _ => {
                let mut ids = Vec::new();
                self.collect(position, query, &mut ids)?;
                ids.sort_unstable();
                Ok(RowList::Collected(ids))
            }
        }
    }

    /// Adds the rows that have any of the terms.
    fn collect(&mut self, position: usize, query: &TermQuery, ids: &mut Vec<RowId>) -> Result<()> {
        let prefix = match query {
            TermQuery::AtLeast(_, parts) => return parts.iter().try_for_each(|part| self.collect(position, part, ids)),
            TermQuery::Term(term) => term_key(position, term),
            TermQuery::Prefix(term) => {
                term_key(position, term).split_last().map(|it| it.1.to_vec()).unwrap_or_default()
            }
        };
        let mut scan = Scan::new(self.snapshot, self.storage, KeyRange::prefix(&prefix), Direction::Forward);
        while let Some((_, id)) = scan.next(self.cx.txn)? {
            check_interrupts_at(self.cx, ids.len() as u64)?;
            self.memory.grow(2 * size_of::<RowId>())?;
            ids.push(row_id(id)?);
        }
        self.cx.check_interrupts()
    }
}

impl RowList {
    /// The first id that is at least `least`, which may not decrease between calls.
    fn seek(&mut self, cx: &Context, snapshot: &Snapshot, mut least: RowId) -> Result<RowId> {
        match self {
            RowList::Collected(ids) => Ok(ids.get(ids.partition_point(|id| *id < least)).copied().unwrap_or(END)),
            RowList::Term { key, storage, scan, head } => {
                let mut skips = 0;
                while scan.is_none() || *head < least {
                    scan.take_if(|_| skips == SKIPS_MAX);
                    let scan = scan.get_or_insert_with(|| {
                        let range =
                            KeyRange { start: [&key[..], &least.to_be_bytes()].concat(), ..KeyRange::prefix(key) };
                        Scan::new(snapshot, *storage, range, Direction::Forward).into()
                    });
                    (*head, skips) = (scan.next(cx.txn)?.map_or(Ok(END), |(_, id)| row_id(id))?, skips + 1);
                }
                Ok(*head)
            }
            RowList::AtLeast(count, lists) => {
                let mut heads = Vec::with_capacity(lists.len());
                for round in 1.. {
                    check_interrupts_at(cx, round)?;
                    heads.clear();
                    lists
                        .iter_mut()
                        .try_for_each(|list| list.seek(cx, snapshot, least).map(|head| heads.push(head)))?;
                    heads.sort_unstable();
                    // No lower id can be in enough lists.
                    let candidate = heads.get(*count - 1).copied().unwrap_or(END);
                    if std::mem::replace(&mut least, candidate) == candidate || candidate == END {
                        break;
                    }
                }
                Ok(least)
            }
        }
    }
}
