//! Applies erasures to restored stored replies. Each value keeps its dot and its expiry, so every region gets the same
//! rows, and a backup from after the erasure replaces them in a merge.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_crdt::{Head, RowError, Rows, expiry_row, head_of, head_row, head_span};
use lc_db::erasure::{ErasedKeys, KeyHashes, may_show_erased, tombstone_key};
use lc_db::{Reply, reply_key};
use lc_policy::{KeyClass, Quotes, Tables, erasure_list_key};

use super::{Restoring, flush_if_large};
use crate::Error;

impl Restoring {
    /// Empties the replies that may show an erased key, and adds tombstones for those that are named after one.
    /// Returns whether there were any.
    pub(super) fn redact_replies(
        &mut self,
        lists: &[ErasedKeys],
        erased: &KeyHashes,
        tables: &Tables,
    ) -> Result<bool, Error> {
        let has_restrictions = !tables.restricted().is_empty();
        if erased.is_empty() && !has_restrictions {
            return Ok(false);
        }
        let lists: BTreeSet<Vec<u8>> = lists.iter().map(|keys| erasure_list_key(&keys.table)).collect();
        let shows_erased = |key: &[u8], reply: &Bytes| match may_show_erased(reply.clone(), &|_| false) {
            // An earlier release may have stored it beside a wider table than it shows. Not all of its regions would
            // know of an erasure, so all of them empty it in any case.
            true if has_restrictions && KeyClass::of(key) == KeyClass::RequestId && lacks_fingerprint(reply) => true,
            // It does not list its keys, but cannot show a more restricted table, whose erasures only some regions know.
            true => lists.iter().any(|list| reply_key(tables, &[key, list.as_slice()]) == Some(key)),
            false => may_show_erased(reply.clone(), &|hash| erased.contains(hash)),
        };
        let ((from, to), mut replies) = (head_span(0), BTreeSet::new());
        self.records.scan(&from, &to, &mut |row, value| {
            let key = head_of(row);
            let is_affected = |head: Head| match erased.covers(key) {
                true => KeyClass::of(key) == KeyClass::RequestId,
                false => head.string.siblings.iter().any(|reply| shows_erased(key, &reply.value)),
            };
            if KeyClass::of(key).quotes() == Quotes::Reply && Head::decode(value.clone()).is_ok_and(is_affected) {
                replies.insert(key.to_vec());
            }
            true
        })?;
        for key in &replies {
            match erased.covers(key) {
                true => self.add_tombstone(key, &tombstone_key(Some(tables), key))?,
                false => self.empty_reply(key, &|reply| shows_erased(key, reply))?,
            }
            flush_if_large(&mut self.records)?;
        }
        self.ledger.forget_keys(&mut self.records.table, &|key| replies.contains(key))?;
        Ok(!replies.is_empty())
    }

    fn empty_reply(&mut self, key: &[u8], is_selected: &dyn Fn(&Bytes) -> bool) -> Result<(), RowError> {
        if let Some(old) = self.records.get(&head_row(key))? {
            let new = emptied(Head::decode(old.clone())?, is_selected);
            self.records.replace(head_row(key), Some(&old), Some(new));
        }
        Ok(())
    }

    fn add_tombstone(&mut self, key: &[u8], tombstone: &[u8]) -> Result<(), RowError> {
        if let (Some(reply), None) = (self.records.get(&head_row(key))?, self.records.get(&head_row(tombstone))?) {
            let head = Head::decode(reply)?;
            if let Some(due_ms) = head.due_ms() {
                self.records.replace(expiry_row(due_ms, tombstone), None, Some(Bytes::new()));
            }
            self.records.replace(head_row(tombstone), None, Some(emptied(head, &|_| true)));
        }
        Ok(())
    }
}

fn lacks_fingerprint(stored: &Bytes) -> bool {
    let mut reader = Reader::new(stored.clone());
    Reply::decode(&mut reader).is_ok() && reader.rest().is_empty()
}

/// The row of a head whose selected values are empty.
fn emptied(mut head: Head, is_selected: &dyn Fn(&Bytes) -> bool) -> Bytes {
    head.string.siblings.iter_mut().filter(|it| is_selected(&it.value)).for_each(|it| it.value.clear());
    let mut row = Vec::new();
    head.encode(&mut row);
    row.into()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_core::{Dot, Hlc, ReplicaId};
    use lc_crdt::{Head, Rows, Sibling, head_row};
    use lc_db::Reply;
    use lc_policy::{Policy, Table, Tables, mark_of};
    use lc_store::MemoryStore;

    use super::Restoring;

    /// Whether a restore that knows no erasure empties a reply that is stored beside a key of `default`.
    fn is_emptied(placement: &str, reply: &Reply, fingerprint: &[u8]) -> bool {
        let policy = Policy::from_words([("placement", placement)]).expect("valid");
        let people = Table { name: "people".to_owned(), version: 1, policy, placement_version: 1, target: None };
        let tables = Arc::new(Tables::new(1, vec![people]));
        let (mut value, mut head, mut encoded) = (Vec::new(), Head::default(), Vec::new());
        reply.encode(&mut value);
        value.extend_from_slice(fingerprint);
        let (dot, value) = (Dot { replica: ReplicaId(1), seq: 1 }, value.into());
        head.string.siblings.push(Sibling { dot, hlc: Hlc(1), value, expires_ms: None, expiry_replaced: false });
        head.encode(&mut encoded);
        let row = head_row(&mark_of(b"visits", b"id"));
        let mut restoring = Restoring::new(Arc::new(MemoryStore::new()), "us", tables.clone()).expect("empty");
        restoring.row(&row.clone().into(), &encoded.into()).expect("a head");
        let erased = restoring.apply_erasures(&[], &tables, true).expect("readable");
        let head = Head::decode(restoring.records.get(&row).expect("readable").expect("the id stays")).expect("valid");
        assert_eq!(head.string.siblings[0].value.is_empty(), erased.needs_copy);
        erased.needs_copy
    }

    #[test]
    fn a_reply_of_an_earlier_release_is_emptied_if_it_may_show_a_restricted_table() {
        let text = Reply::Bulk("private".into());
        assert!(is_emptied("eu", &text, &[]));
        assert!(!is_emptied("everywhere", &text, &[]));
        assert!(!is_emptied("eu", &Reply::Int(1), &[]));
        assert!(!is_emptied("eu", &text, &[1; 17]), "this release stores it beside the most restricted key");
    }
}
