//! The lists of erased keys. Each table has one, as a hidden hash. A list holds hashes of keys, never the keys.
//!
//! ```text
//! erasure id (8)            -> requested ms (8), key hashes (16 each)
//! erasure id (8), node (2)  -> ms (8) at which that node had no record of these keys left
//! ```
//!
//! A list outlives its table. The hash [`ERASURE_INDEX_KEY`] names the lists, so that those of dropped tables are found.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Level, NodeId};
use lc_crdt::{Address, ElementReset, Entry, Kind, Number, Op, Reset};
use lc_policy::{
    DEFAULT_TABLE, ERASURE_INDEX_KEY, GLOBAL_ERASURE_LIST, KeyClass, Quotes, SqlKey, Tables, erasure_list_key,
    record_key, sql_table,
};
use sha2::{Digest, Sha256};

pub use crate::request_id::{keep_request_id, may_show_erased, tombstone_key};
use crate::{Bounds, Error, Txn, View};

/// The first half of a key's SHA-256.
pub type KeyHash = [u8; 16];

/// The keys of one table that one erasure removes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ErasedKeys {
    /// The erasure's id.
    pub id: u64,
    /// The table in whose list they are.
    pub table: String,
    /// When the erasure was requested, Unix ms.
    pub requested_ms: u64,
    /// When a node first had no record of these keys left, Unix ms. Later writes of the keys are new data.
    pub deleted_ms: Option<u64>,
    /// The keys.
    pub hashes: Vec<KeyHash>,
}

/// A set of erased keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyHashes(BTreeSet<KeyHash>);

/// The hash under which a key is listed.
pub fn hash_of(key: &[u8]) -> KeyHash {
    let digest: [u8; 32] = Sha256::new().chain_update(b"lightcone erased key\0").chain_update(key).finalize().into();
    std::array::from_fn(|at| digest[at])
}

/// The hash under which a SQL row is listed. `name` identifies the row within its database.
pub fn hash_of_row(database: &str, name: &[u8]) -> KeyHash {
    hash_of(&[&SqlKey::Database.in_table(&sql_table(database)), name].concat())
}

/// The tables in the index of lists. It lacks `default`, the global list, and lists from before level 14 that no node has
/// added yet.
pub fn indexed_lists(view: &View<'_>) -> Result<BTreeSet<String>, Error> {
    let mut names = BTreeSet::new();
    view.each_element(ERASURE_INDEX_KEY, Kind::Hash, 0, &mut |_, name, _| {
        names.insert(String::from_utf8_lossy(name).into_owned());
        true
    })?;
    Ok(names)
}

/// The names of all lists that may exist.
pub fn list_names(view: &View<'_>, tables: &Tables) -> Result<BTreeSet<String>, Error> {
    let mut names = indexed_lists(view)?;
    names.extend(tables.iter().map(|table| table.name.clone()).chain([GLOBAL_ERASURE_LIST.to_owned()]));
    Ok(names)
}

/// When a record's oldest value was written, Unix ms, as far as its first elements show; `None` if there is no record.
pub fn oldest_write_ms(view: &View<'_>, key: &[u8]) -> Result<Option<u64>, Error> {
    let (Some(head), Some(kind)) = (view.head(key)?, view.kind(key)?) else { return Ok(None) };
    let mut times: Vec<u64> = head.string.siblings.iter().map(|sibling| sibling.hlc.ms()).collect();
    let mut left = ELEMENTS_SAMPLED;
    if kind != Kind::String {
        view.each_element(key, kind, 0, &mut |_, _, cell| {
            times.extend(cell.siblings.iter().map(|sibling| sibling.hlc.ms()));
            left -= 1;
            left > 0
        })?;
    }
    // Increments have no timestamps.
    Ok(Some(times.into_iter().min().unwrap_or(u64::MAX)))
}

/// The fields of all lists and of their index, which a flush writes again after it has removed every key.
pub(crate) struct SavedLists(Vec<(Bytes, Bytes, Bytes)>);

impl SavedLists {
    /// `None` if the lists are too large for one entry.
    pub(crate) fn read(view: &View<'_>, tables: &Tables) -> Result<Option<SavedLists>, Error> {
        let lists = list_names(view, tables)?.into_iter().map(|table| Bytes::from(erasure_list_key(&table)));
        let (mut fields, mut bytes) = (Vec::new(), 0);
        for key in lists.chain([Bytes::from_static(ERASURE_INDEX_KEY)]) {
            view.each_element(&key, Kind::Hash, 0, &mut |_, field, cell| {
                if let Some(winner) = cell.winner() {
                    bytes += key.len() + field.len() + winner.value.len();
                    fields.push((key.clone(), Bytes::copy_from_slice(field), winner.value.clone()));
                }
                bytes <= SAVED_BYTES_MAX
            })?;
        }
        Ok((bytes <= SAVED_BYTES_MAX).then_some(SavedLists(fields)))
    }

    pub(crate) fn write(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        // The node's limits are for clients' keys and values.
        let bounds = *txn.bounds();
        txn.bound(Bounds::default());
        let written =
            self.0.iter().try_for_each(|(key, field, value)| txn.put_element(key, Kind::Hash, field, value).map(drop));
        txn.bound(bounds);
        written
    }
}

impl KeyHashes {
    /// Whether the set has no key.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the set has the key with this hash.
    pub fn contains(&self, hash: &KeyHash) -> bool {
        self.0.contains(hash)
    }

    /// Whether a stored key is an erased key, or a hidden key that belongs to one.
    pub fn covers(&self, key: &[u8]) -> bool {
        !self.0.is_empty() && self.0.contains(&hash_of(record_key(key)))
    }

    /// A stranded write without its ops on erased keys; `None` if it has no such op.
    pub fn redact(&self, stranded: &Entry) -> Option<Entry> {
        let is_erased = |op: &Op| op.key().is_some_and(|key| self.covers(key));
        let mut entry = stranded.ops.iter().any(is_erased).then(|| stranded.clone())?;
        entry.ops.retain(|op| !is_erased(op));
        // The reply may quote the erased record. Its key stays, so that a replay and a retry count once.
        let is_internal = |op: &Op| op.key().is_some_and(|key| !KeyClass::of(key).is_client_data());
        let has_records = !entry.ops.iter().all(is_internal);
        entry.ops.retain_mut(|op| !is_internal(op) || has_records && empty_reply(op));
        Some(entry)
    }

    /// Removes the erased values from an entry for the node `recipient`. Returns whether it had any.
    ///
    /// Each write of an erased key becomes a deletion of that key. It removes at least what the write would have, so
    /// the recipient has no row of the key left once it has applied the erasure's own deletions.
    pub fn remove_values(&self, entry: &mut Entry, recipient: NodeId) -> bool {
        let (mut deleted, mut has_changed) = (BTreeMap::<Bytes, Vec<ElementReset>>::new(), false);
        entry.ops.retain_mut(|op| {
            if let Op::Put { at, value, .. } = op
                && KeyClass::of(&at.key).quotes() == Quotes::Entries
                && let Ok(stranded) = Entry::decode(value.clone())
                && let Some(redacted) = self.redact(&stranded)
            {
                let mut bytes = Vec::new();
                redacted.encode(&mut bytes);
                (*value, has_changed) = (bytes.into(), true);
            }
            let Some(key) = op.key().filter(|key| self.covers(key)) else { return true };
            has_changed = true;
            if !matches!(op, Op::Answered { .. }) {
                deleted.entry(key.clone()).or_default().extend(resets_of(op));
            }
            false
        });
        for (key, mut resets) in deleted {
            // Only the recipient can have counted beyond a reset, and so needs its total.
            let of_others = resets.iter_mut().filter(|it| it.reset.replica.node() != recipient);
            of_others.for_each(|it| it.reset.total = Number::ZERO);
            entry.ops.push(Op::Delete { key, resets });
        }
        has_changed
    }
}

/// Empties the reply that an op stores. False if it stores none.
fn empty_reply(op: &mut Op) -> bool {
    match op {
        Op::Answered { reply, .. } => reply.clear(),
        Op::Put { at, value, .. } | Op::Collapse { at, value, .. } if KeyClass::of(&at.key) == KeyClass::RequestId => {
            value.clear()
        }
        _ => return false,
    }
    true
}

/// The increments that an op removes.
fn resets_of(op: &Op) -> Vec<ElementReset> {
    let of_cell = |at: &Address, resets: &[Reset]| -> Vec<ElementReset> {
        resets.iter().map(|&reset| ElementReset { at: at.clone(), reset }).collect()
    };
    match op {
        Op::Put { at, resets, .. } | Op::Collapse { at, resets, .. } | Op::Remove { at, resets } => of_cell(at, resets),
        Op::Delete { resets, .. } => resets.clone(),
        _ => Vec::new(),
    }
}

impl FromIterator<KeyHash> for KeyHashes {
    fn from_iter<I: IntoIterator<Item = KeyHash>>(hashes: I) -> KeyHashes {
        KeyHashes(hashes.into_iter().collect())
    }
}

impl ErasedKeys {
    /// Adds the keys to their table's list, unless the list has them.
    pub fn add_to_list(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        let (list, field) = (erasure_list_key(&self.table), self.id.to_be_bytes());
        if txn.view().field(&list, &field)?.is_none() {
            let value = [&self.requested_ms.to_be_bytes(), self.hashes.as_flattened()].concat();
            txn.put_element(&list, Kind::Hash, &field, &value)?;
        }
        self.add_to_index(txn)
    }

    /// Adds the table to the index of lists, if it can be dropped and the index lacks it.
    pub fn add_to_index(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        let is_needed =
            txn.level() >= Level::LIFECYCLE && ![DEFAULT_TABLE, GLOBAL_ERASURE_LIST].contains(&&*self.table);
        if is_needed && txn.view().field(ERASURE_INDEX_KEY, self.table.as_bytes())?.is_none() {
            txn.put_element(ERASURE_INDEX_KEY, Kind::Hash, self.table.as_bytes(), b"")?;
        }
        Ok(())
    }

    /// Takes the keys off their table's list, because their erasure was refused.
    pub fn remove_from_list(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        txn.remove_element(&erasure_list_key(&self.table), Kind::Hash, &self.id.to_be_bytes()).map(drop)
    }

    /// Records that `node` has no record of these keys left. Entries are applied in causal order, so no state that
    /// includes this write has an erased value.
    pub fn mark_deleted(&self, txn: &mut Txn<'_>, node: u16) -> Result<(), Error> {
        let field = [&self.id.to_be_bytes()[..], &node.to_be_bytes()].concat();
        let at_ms = self.deleted_ms.unwrap_or(txn.now_ms());
        txn.put_element(&erasure_list_key(&self.table), Kind::Hash, &field, &at_ms.to_be_bytes()).map(drop)
    }

    /// One erasure in a table's list, without its `deleted_ms`.
    pub fn find(view: &View<'_>, table: &str, id: u64) -> Result<Option<ErasedKeys>, Error> {
        let Some(value) = view.field(&erasure_list_key(table), &id.to_be_bytes())? else { return Ok(None) };
        let mut keys = ErasedKeys { id, table: table.to_owned(), ..ErasedKeys::default() };
        keys.add_field(&[], &value);
        Ok(Some(keys))
    }

    /// Adds a page of a table's list to `found`, by id. Returns the cursor of the next page; the first is 0.
    pub fn read_page(
        view: &View<'_>,
        table: &str,
        cursor: u32,
        found: &mut BTreeMap<u64, ErasedKeys>,
    ) -> Result<Option<u32>, Error> {
        let (mut count, mut next) = (0, None);
        view.each_element(&erasure_list_key(table), Kind::Hash, cursor, &mut |place, field, cell| {
            count += 1;
            next = (count > PAGE_FIELDS && place > cursor).then_some(place);
            if let (Some((id, node)), Some(winner)) = (field.split_first_chunk(), cell.winner()) {
                let id = u64::from_be_bytes(*id);
                let new = || ErasedKeys { id, table: table.to_owned(), ..ErasedKeys::default() };
                found.entry(id).or_insert_with(new).add_field(node, &winner.value);
            }
            next.is_none()
        })?;
        Ok(next)
    }

    fn add_field(&mut self, node: &[u8], value: &[u8]) {
        let Some((at_ms, hashes)) = value.split_first_chunk() else { return };
        let at_ms = u64::from_be_bytes(*at_ms);
        if node.is_empty() {
            self.requested_ms = at_ms;
            self.hashes = hashes.as_chunks().0.to_vec();
        } else {
            self.deleted_ms = Some(self.deleted_ms.map_or(at_ms, |first_ms| first_ms.min(at_ms)));
        }
    }

    /// Whether restored records may still have the erased values. `listed` is this erasure in their own lists, and
    /// `latest_ms` the time of their last write.
    pub fn may_be_in(&self, listed: Option<&ErasedKeys>, latest_ms: u64) -> bool {
        match listed {
            Some(listed) => listed.deleted_ms.is_none(),
            // Records that are newer than the erasure lack it only after a FLUSHALL of release 7458f05.
            None => self.deleted_ms.is_none_or(|deleted_ms| latest_ms <= deleted_ms.saturating_add(CLOCK_SKEW_MS)),
        }
    }
}

/// A page is read in about a millisecond.
const PAGE_FIELDS: usize = 500;
const ELEMENTS_SAMPLED: usize = 64;
/// About 10,000 erasures of one key in a cluster of three nodes.
const SAVED_BYTES_MAX: usize = 2 << 20;
const CLOCK_SKEW_MS: u64 = 60_000;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, Hlc, Level, NodeId, ReplicaId, VersionVector};
    use lc_crdt::{Entry, Op};
    use lc_policy::{Tables, mark_of};

    use super::{ErasedKeys, KeyHashes, hash_of, list_names};
    use crate::testing::Replica;
    use crate::{RecordAccess, Reply, View};

    #[test]
    fn the_list_of_a_dropped_table_survives_every_flush() {
        // The lists of 200 erasures are too large to be written again.
        for (flush, erasures) in [("FLUSHALL", 1), ("FLUSHDB", 1), ("FLUSHALL", 200), ("FLUSHDB", 200)] {
            let mut paris = Replica::new(1).at_level(Level::LIFECYCLE);
            let keys =
                |id| ErasedKeys { id, table: "users".to_owned(), hashes: vec![[7; 16]; 1000], ..ErasedKeys::default() };
            for id in 0..erasures {
                paris.write(&mut |txn| keys(id).add_to_list(txn).map(|()| Reply::OK)).expect("listed");
            }
            paris.run("MSET a 1 users:b 2");
            assert_eq!((paris.run(flush), paris.run("EXISTS a users:b")), ("OK".into(), "0".into()));
            let view = View::new(&paris.rows, 0, 0);
            assert!(list_names(&view, &Tables::default()).expect("readable").contains("users"));
            assert_eq!(ErasedKeys::find(&view, "users", erasures - 1), Ok(Some(keys(erasures - 1))));
        }
    }

    #[test]
    fn entries_without_the_erased_values_lead_to_the_same_rows() {
        let (mut earth, mut mars) = (Replica::new(1), Replica::new(2));
        for line in ["INCRBY n 5", "HSET h old 1", "HINCRBY h visits 1"] {
            earth.run(line);
        }
        mars.pull(&earth);
        let known = earth.journal.len();
        for line in
            ["MSET n secret kept 1", "HSET h secret secret", "HINCRBY h visits 1", "HDEL h old visits secret", "DEL n"]
        {
            earth.run(line);
        }
        let erased = KeyHashes::from_iter([hash_of(b"n"), hash_of(b"h")]);
        for mut entry in earth.journal[known..].iter().cloned() {
            assert!(erased.remove_values(&mut entry, NodeId(2)) && !format!("{entry:?}").contains("secret"));
            mars.receive(&entry);
        }
        assert_eq!((mars.run("GET kept"), mars.rows.digest()), ("1".into(), earth.rows.digest()));
    }

    #[test]
    fn a_stranded_write_keeps_only_its_ops_on_other_records() {
        let delete = |key: &[u8]| Op::Delete { key: Bytes::copy_from_slice(key), resets: Vec::new() };
        let ops = vec![delete(b"ann"), delete(b"anna"), delete(&mark_of(b"anna", b"id"))];
        let entry = Entry { dot: Dot::new(ReplicaId(1), 1), prev_seq: 0, hlc: Hlc(1), deps: VersionVector::new(), ops };
        let redacted = |key: &[u8]| KeyHashes::from_iter([hash_of(key)]).redact(&entry);
        assert_eq!(redacted(b"ann").map(|entry| entry.ops), Some(vec![delete(b"anna")]));
        assert_eq!(redacted(b"bob"), None);
    }

    #[test]
    fn a_restore_keeps_a_key_only_if_it_was_written_after_its_erasure() {
        let pending = ErasedKeys::default();
        let deleted = ErasedKeys { deleted_ms: Some(1_000_000), ..ErasedKeys::default() };
        assert!(deleted.may_be_in(None, 900_000) && pending.may_be_in(None, u64::MAX));
        assert!(deleted.may_be_in(Some(&pending), 9_000_000), "a node that was isolated in the middle");
        assert!(!deleted.may_be_in(Some(&deleted), 1_000_001));
        assert!(!deleted.may_be_in(None, 9_000_000), "after a FLUSHALL");
    }
}
