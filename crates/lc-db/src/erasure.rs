//! The lists of erased keys. Each table has one, as a hidden hash. A list holds hashes of keys, never the keys.
//!
//! ```text
//! erasure id (8)            -> requested ms (8), key hashes (16 each)
//! erasure id (8), node (2)  -> ms (8) at which that node had no record of these keys left
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_crdt::{Entry, Kind, Op};
use lc_policy::{erasure_list_key, is_mark, record_key};
use sha2::{Digest, Sha256};

use crate::{Error, Txn, View};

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

impl KeyHashes {
    /// Whether the set has no key.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a stored key is an erased key, or a hidden key that belongs to one.
    pub fn covers(&self, key: &[u8]) -> bool {
        !self.0.is_empty() && self.0.contains(&hash_of(record_key(key)))
    }

    /// A stranded write without its ops on erased keys; `None` if it has no such op.
    pub fn redact(&self, stranded: &Bytes) -> Option<Entry> {
        let mut entry = Entry::decode(stranded.clone()).ok()?;
        let count = entry.ops.len();
        entry.ops.retain(|op| !op.key().is_some_and(|key| self.covers(key)));
        if entry.ops.len() == count {
            return None;
        }
        // The reply to the write may quote the erased record.
        entry.ops.retain(|op: &Op| !op.key().is_some_and(|key| is_mark(key)));
        Some(entry)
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
            // Records that are newer than the erasure lack it only after a FLUSHALL, which also removes the lists.
            None => self.deleted_ms.is_none_or(|deleted_ms| latest_ms <= deleted_ms.saturating_add(CLOCK_SKEW_MS)),
        }
    }
}

/// A page is read in about a millisecond.
const PAGE_FIELDS: usize = 500;
const CLOCK_SKEW_MS: u64 = 60_000;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{Entry, Op};
    use lc_policy::mark_of;

    use super::{ErasedKeys, KeyHashes, hash_of};

    #[test]
    fn a_stranded_write_keeps_only_its_ops_on_other_records() {
        let delete = |key: &[u8]| Op::Delete { key: Bytes::copy_from_slice(key), resets: Vec::new() };
        let ops = vec![delete(b"ann"), delete(b"anna"), delete(&mark_of(b"anna", b"id"))];
        let entry = Entry { dot: Dot::new(ReplicaId(1), 1), prev_seq: 0, hlc: Hlc(1), deps: VersionVector::new(), ops };
        let mut bytes = Vec::new();
        entry.encode(&mut bytes);
        let redacted = |key: &[u8]| KeyHashes::from_iter([hash_of(key)]).redact(&bytes.clone().into());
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
