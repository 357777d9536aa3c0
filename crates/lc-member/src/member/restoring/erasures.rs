//! Finds the erased keys in restored records.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_crdt::{Cell, Entry, Kind, RowError, Rows, element_prefix, head_of, head_span};
use lc_db::View;
use lc_db::across::Decision;
use lc_db::erasure::{ErasedKeys, KeyHashes, list_names};
use lc_policy::{KeyClass, Quotes, Tables};

use super::Restoring;
use crate::Error;
use crate::placement::encoded;

/// What a restore must do for earlier erasures.
#[derive(Debug, Default)]
pub struct Erased {
    /// All erasures that are known or listed in the records, the latest first.
    pub ids: Vec<u64>,
    /// The erasures that the restored records do not list as finished. The restored node adds them to its lists.
    pub unfinished: Vec<ErasedKeys>,
    /// The keys that must be left out.
    pub keys: KeyHashes,
    /// The number of records among them.
    pub records: u64,
    /// Whether the store's files may have erased data, so that the rest must be copied to another store.
    pub needs_copy: bool,
}

impl Restoring {
    /// Applies the erasures in `known` and in the records' own lists. Cleans the ledger, the stored replies and the
    /// stranded writes; the caller leaves the keys out in [`Restoring::finish`], which keeps the ledger if the node
    /// `has_all_tables`. `declared` are the tables of the new cluster.
    pub fn apply_erasures(
        &mut self,
        known: &[ErasedKeys],
        declared: &Tables,
        has_all_tables: bool,
    ) -> Result<Erased, Error> {
        self.copies_ledger = has_all_tables;
        let listed = list_names(&View::new(&self.records, 0, 0), &self.records.tables)
            .map_err(|error| RowError::Corrupt(error.to_string()))?;
        let tables: BTreeSet<&String> = listed.iter().chain(known.iter().map(|keys| &keys.table)).collect();
        let mut own = Vec::new();
        for table in &tables {
            let (view, mut found, mut next) = (View::new(&self.records, 0, 0), BTreeMap::new(), Some(0));
            while let Some(cursor) = next {
                next = ErasedKeys::read_page(&view, table, cursor, &mut found)
                    .map_err(|error| RowError::Corrupt(error.to_string()))?;
            }
            own.extend(found.into_values());
        }
        let mut unfinished = unfinished(known, &own, self.standing.hlc.ms());
        let all: KeyHashes = known.iter().chain(&own).flat_map(|keys| keys.hashes.iter().copied()).collect();
        if all.is_empty() {
            return Ok(Erased::default());
        }
        let is_list = |key: &[u8]| matches!(KeyClass::of(key), KeyClass::StrandedWrites | KeyClass::ErasureList);
        self.ledger.forget_keys(&mut self.records.table, &|key| is_list(key) || all.covers(key))?;
        let with_keys = known.iter().chain(&own).filter(|keys| !keys.hashes.is_empty());
        let by_time: BTreeSet<(u64, u64)> = with_keys.map(|keys| (keys.requested_ms, keys.id)).collect();
        let ids = by_time.into_iter().rev().map(|(_, id)| id).collect();
        let keys: KeyHashes = unfinished.iter().flat_map(|keys| keys.hashes.iter().copied()).collect();
        self.redact_replies(&unfinished, &keys, declared)?;
        // Rows that the replayed entries have deleted are still in the store's files.
        let needs_copy = !keys.is_empty() || own.iter().any(|keys| keys.may_be_in(None, self.rows_ms));
        // The restored cluster's backups must carry every known erasure, also one whose keys these records never had.
        let finished = own.iter().filter(|keys| keys.deleted_ms.is_some() && listed.contains(&keys.table));
        let finished: BTreeSet<(u64, &String)> = finished.map(|keys| (keys.id, &keys.table)).collect();
        let is_known: BTreeSet<(u64, &str)> = known.iter().map(|keys| (keys.id, keys.table.as_str())).collect();
        unfinished.retain(|keys| !is_known.contains(&(keys.id, keys.table.as_str())));
        unfinished.extend(known.iter().filter(|keys| !finished.contains(&(keys.id, &keys.table))).cloned());
        let mut erased = Erased { ids, unfinished, keys, records: 0, needs_copy };
        if erased.keys.is_empty() {
            return Ok(erased);
        }
        // A decision record would write an erased key of another shard again.
        let is_erased = |field: &[u8]| Decision::key_in(field).is_some_and(|key| erased.keys.covers(key));
        super::locks::retain(&mut self.records, |field, _| !is_erased(field))?;
        let ((from, to), mut stranded) = (head_span(0), Vec::new());
        self.records.scan(&from, &to, &mut |row, _| {
            erased.records +=
                u64::from(erased.keys.covers(head_of(row)) && KeyClass::of(head_of(row)).is_client_data());
            stranded.extend((KeyClass::of(head_of(row)).quotes() == Quotes::Entries).then(|| head_of(row).to_vec()));
            true
        })?;
        stranded.iter().try_for_each(|key| self.redact_stranded(key, &erased.keys))?;
        Ok(erased)
    }

    fn redact_stranded(&mut self, key: &[u8], erased: &KeyHashes) -> Result<(), RowError> {
        let mut changed = Vec::new();
        self.records.scan(&element_prefix(key, Kind::Hash), &element_prefix(key, Kind::Set), &mut |row, value| {
            let Ok(mut cell) = Cell::decode(value.clone()) else { return true };
            for sibling in &mut cell.siblings {
                if let Ok(whole) = Entry::decode(sibling.value.clone())
                    && let Some(entry) = erased.redact(&whole)
                {
                    (_, sibling.value) = encoded(entry);
                }
            }
            let mut redacted = Vec::new();
            cell.encode(&mut redacted);
            changed.extend((redacted != *value).then(|| (row.to_vec(), value.clone(), Bytes::from(redacted))));
            true
        })?;
        changed.into_iter().for_each(|(row, old, new)| self.records.replace(row, Some(&old), Some(new)));
        Ok(())
    }
}

/// The erasures whose keys may still be in records that have the lists `own`, and no write after `latest_ms`.
fn unfinished(known: &[ErasedKeys], own: &[ErasedKeys], latest_ms: u64) -> Vec<ErasedKeys> {
    let mut by_id = BTreeMap::<u64, Vec<&ErasedKeys>>::new();
    own.iter().for_each(|keys| by_id.entry(keys.id).or_default().push(keys));
    // A region that does not store a table knows its erasures only from the global list.
    let own_item = |keys: &ErasedKeys| {
        let items = by_id.get(&keys.id)?;
        items.iter().find(|it| it.table == keys.table).or(items.first()).copied()
    };
    let mut finished_ms = BTreeMap::new();
    for keys in own.iter().filter(|keys| keys.deleted_ms.is_some()) {
        for hash in &keys.hashes {
            let at_ms = finished_ms.entry(hash).or_insert(0);
            *at_ms = keys.requested_ms.max(*at_ms);
        }
    }
    let open = known.iter().chain(own).filter(|keys| keys.may_be_in(own_item(keys), latest_ms));
    // A later erasure of a key also finishes an earlier one that was interrupted.
    let rest = |keys: &ErasedKeys| {
        let mut keys = keys.clone();
        keys.hashes.retain(|hash| finished_ms.get(hash).is_none_or(|at_ms| *at_ms <= keys.requested_ms));
        keys
    };
    open.map(rest).filter(|keys| !keys.hashes.is_empty()).collect()
}
