//! The coordinator's entry in a transaction across shards.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::{Merge, Note, Op, RowError};
use lc_policy::record_key;

use super::Txn;
use crate::across::{Changes, Decision, Foreign, Overlay, Reached, with_reached};
use crate::{Error, Reply, portable};

impl Txn<'_> {
    /// Runs commands on keys of several shards. The ops on other shards' keys become decision records. If rows of those
    /// keys are missing, it lists them in `foreign`, and fails as for a locked key.
    pub(crate) fn run_across(
        &mut self,
        (anchor, foreign): (&Bytes, &Foreign),
        run: impl FnOnce(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        let (grants, copies, reached) = {
            let locked = foreign.get();
            self.view().charge(locked.copies.row_count())?;
            (locked.grants.clone(), locked.copies.clone(), locked.reached.clone())
        };
        if grants.is_empty() {
            return Ok(with_reached(run(self)?, &reached));
        }
        let (tables, attempt) = self.catalogue.zip(self.attempt.as_deref().copied()).ok_or(Error::Syntax)?;
        let mut rows = Overlay { own: &mut *self.rows, grants: &grants, copies, missing: Default::default() };
        let mut txn = Txn::new(&mut rows, self.stamp, self.now_ms, self.seed).under(tables).in_region(self.region);
        (txn.attempt, txn.quotas) = (self.attempt.clone(), self.quotas);
        txn.reply_scope = std::mem::take(&mut self.reply_scope);
        let outcome = run(&mut txn).and_then(|reply| {
            if txn.next_part().is_some() {
                return Err(Error::caller("a value that needs several entries cannot be written across shards"));
            }
            let mut by_key: BTreeMap<&Bytes, Vec<Op>> = BTreeMap::new();
            for op in std::mem::take(&mut txn.ops) {
                match op.key().and_then(|key| grants.get_key_value(record_key(key))) {
                    // The values that stay are named by dots.
                    Some((key, _)) if matches!(op, Op::PutOver { .. }) && *tables.merge_of(key) == Merge::Siblings => {
                        return Err(Error::caller(HAS_SIBLINGS));
                    }
                    Some((key, _)) => by_key.entry(key).or_default().push(op),
                    None => self.ops.push(op),
                }
            }
            let pieces = by_key.into_iter().map(|(key, ops)| Ok((key, portable::changes(&txn.view(), &ops)?)));
            Ok((reply, pieces.collect::<Result<Vec<_>, Error>>()?))
        });
        (self.messages, self.reply_scope) = (txn.take_messages(), std::mem::take(&mut txn.reply_scope));
        drop(txn);
        foreign.get().missing = rows.missing.into_inner();
        if !foreign.get().missing.is_empty() {
            return Err(RowError::Locked.into());
        }
        let (reply, pieces) = outcome?;
        foreign.get().changed = pieces.iter().map(|(key, _)| Bytes::clone(key)).collect();
        for (key, piece) in pieces {
            let changes = Changes { grant: grants[key], hlc: self.stamp.hlc, versions: reached.versions(), piece };
            let decision = Decision { attempt, key: key.clone(), anchor: anchor.clone(), changes };
            self.store_decision(&tables.of_key(anchor).locks_key(), &decision)?;
        }
        self.rely_on(&reached);
        Ok(with_reached(reply, &reached))
    }

    /// Tells a restore not to keep the ops so far, if there are any, without this state of other shards.
    pub fn rely_on(&mut self, reached: &Reached) {
        if !self.ops.is_empty() {
            self.ops.extend(reached.references().map(|reference| Op::Note(Note::ReliesOn(reference))));
        }
    }
}

const HAS_SIBLINGS: &str = "a key of another shard has concurrent values; the transaction was not executed, replace \
    them with RESOLVE first";
