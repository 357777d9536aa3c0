//! Applies erasures to restored stored replies. Each value keeps its dot and its expiry, so every region gets the same
//! rows, and a backup from after the erasure replaces them in a merge.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_crdt::{Head, RowError, Rows, expiry_row, head_of, head_row, head_span};
use lc_db::erasure::{ErasedKeys, KeyHashes, may_show_erased, tombstone_key};
use lc_db::reply_key;
use lc_policy::{KeyClass, Quotes, Tables, erasure_list_key};

use super::{Restoring, flush_if_large};
use crate::Error;

impl Restoring {
    /// Empties the replies that may show an erased key, and adds tombstones for those that are named after one.
    pub(super) fn redact_replies(
        &mut self,
        lists: &[ErasedKeys],
        erased: &KeyHashes,
        tables: &Tables,
    ) -> Result<(), Error> {
        if erased.is_empty() {
            return Ok(());
        }
        let lists: BTreeSet<Vec<u8>> = lists.iter().map(|keys| erasure_list_key(&keys.table)).collect();
        let shows_erased = |key: &[u8], reply: &Bytes| match may_show_erased(reply.clone(), &|_| false) {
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
        self.ledger.forget_keys(&mut self.records.table, &|key| replies.contains(key)).map(drop)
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

/// The row of a head whose selected values are empty.
fn emptied(mut head: Head, is_selected: &dyn Fn(&Bytes) -> bool) -> Bytes {
    head.string.siblings.iter_mut().filter(|it| is_selected(&it.value)).for_each(|it| it.value.clear());
    let mut row = Vec::new();
    head.encode(&mut row);
    row.into()
}
