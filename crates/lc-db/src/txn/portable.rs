//! Writes [portable records](crate::portable) as ops of this entry.

use bytes::Bytes;
use lc_crdt::{Address, Cell, FieldTimer, Kind, Op, key_runs};

use super::{Txn, address};
use crate::field_expiry::{choice, field_of, time_of};
use crate::portable::{Piece, is_portable, put};
use crate::{Error, quotas};

impl Txn<'_> {
    /// Writes a piece. The rules for clients' writes do not apply, because another shard has accepted these already.
    pub fn write_portable(&mut self, piece: &Piece) -> Result<(), Error> {
        for run in key_runs(&piece.ops) {
            let key = run[0].key().filter(|key| is_portable(key)).ok_or_else(not_portable)?;
            let has_write_rules = std::mem::take(&mut self.has_write_rules);
            let written = run.iter().try_for_each(|op| self.write_portable_op(op.clone()));
            self.has_write_rules = has_write_rules;
            written?;
            if let Some(table) = self.catalogue.map(|tables| tables.of_key(key)).filter(|it| it.has_global_copy(key)) {
                self.repair_global_copy(table, key)?;
            }
        }
        Ok(())
    }

    fn write_portable_op(&mut self, mut op: Op) -> Result<(), Error> {
        match &mut op {
            Op::Delete { key, .. } => {
                return if self.view().stored_head(key)?.is_some() { self.emit_delete(key) } else { Ok(()) };
            }
            Op::Put { at, value, .. } if at.kind == Kind::Quota => return self.write_quota(&at.key, value.clone()),
            Op::Put { at, value, resets, .. } | Op::Collapse { at, value, resets, .. } => {
                *resets = self.stored_cell(at)?.resets();
                if let Some(field) = field_of(&at.field).filter(|_| at.kind == Kind::FieldExpiry) {
                    *value = choice(time_of(value), &self.stored_cell(&address(&at.key, Kind::Hash, field))?).into();
                }
            }
            Op::Remove { at, resets } => match self.stored_cell(at)? {
                cell if cell.is_empty() => return Ok(()),
                cell => *resets = cell.resets(),
            },
            Op::Expire { key, at_ms } => {
                let head = self.view().stored_head(key)?.unwrap_or_default();
                let timer = FieldTimer(head.field_timer().map(|(at_ms, _)| at_ms));
                if [head.expires_ms(), timer.encode()].contains(at_ms) {
                    return Ok(());
                }
            }
            Op::PutOver { over, .. } => over.clear(),
            Op::RemoveSpan { .. } => {}
            _ => return Err(not_portable()),
        }
        self.emit(op)
    }

    fn write_quota(&mut self, key: &[u8], summary: Bytes) -> Result<(), Error> {
        let elements = quotas::summary::elements(self, key, summary)?;
        elements
            .into_iter()
            .try_for_each(|(name, value)| self.emit(put(address(key, Kind::Quota, &name), value.into())))
    }

    fn stored_cell(&self, at: &Address) -> Result<Cell, Error> {
        Ok(match at.kind {
            Kind::String => self.view().stored_head(&at.key)?.unwrap_or_default().string,
            kind => self.view().element_unchecked(&at.key, kind, &at.field)?.unwrap_or_default(),
        })
    }
}

fn not_portable() -> Error {
    Error::caller("another shard has sent an op that is not a portable record; nothing was written")
}
