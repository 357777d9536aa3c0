//! Whether replaying a stranded write would overwrite data that was written after it.

use lc_crdt::{Address, Cell, Entry, Head, Kind, Op, Reset, Rows, element_of, element_prefix, element_row, head_row};

use crate::{Error, Member};

impl Member {
    /// Whether an op of a stranded `entry` would replace or remove a value that the entry had not seen. A later deletion leaves
    /// nothing behind, and so is not noticed.
    pub fn has_later(&self, op: &Op, entry: &Entry) -> Result<bool, Error> {
        let is_later = |at: &Address, cell: &Cell| {
            // An increment has no timestamp. The entry saw it if it is the same node's, or if the op resets it.
            let was_seen = |replica, seq| {
                replica == entry.dot.replica && seq < entry.dot.seq
                    || resets_at(op, at).any(|reset| reset.replica == replica && reset.seq >= seq)
            };
            // Only a remote node's write is listed with dependencies. It may be younger than values that it has not seen.
            let is_unseen = |hlc, dot| if entry.deps.is_empty() { hlc > entry.hlc } else { !entry.stamp().saw(dot) };
            cell.siblings.iter().any(|sibling| is_unseen(sibling.hlc, sibling.dot))
                || cell.counts.iter().any(|count| count.seq > count.cut_seq && !was_seen(count.replica, count.seq))
        };
        if let Some(change) = lc_db::json::Change::of(op) {
            // An unreadable document may have later values.
            return Ok(lc_db::json::would_overwrite(&self.records, &change, &is_later).unwrap_or(true));
        }
        match op {
            // Increments add up, so they never overwrite later writes.
            Op::Add { .. } => Ok(false),
            // Registers only rise.
            Op::Put { at, .. } if at.kind == Kind::Registers => Ok(false),
            // Later bits are in other cells, and so is a later value of a field.
            Op::Put { at, .. } if at.kind.combines_values() => self.has_cell(&at.key, &is_later),
            Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } | Op::Remove { at, .. }
                if at.kind != Kind::String =>
            {
                let row = self.records.get(&element_row(&at.key, at.kind, &at.field))?;
                Ok(row.map(Cell::decode).transpose().map_err(malformed)?.is_some_and(|cell| is_later(at, &cell)))
            }
            // SET, DEL and EXPIRE affect the whole key, whatever type it has by now.
            _ => op.key().map_or(Ok(false), |key| self.has_cell(key, &is_later)),
        }
    }

    /// Whether the string or any element of a key satisfies `is_wanted`.
    fn has_cell(&self, key: &bytes::Bytes, is_wanted: &dyn Fn(&Address, &Cell) -> bool) -> Result<bool, Error> {
        let Some(head) = self.records.get(&head_row(key))?.map(Head::decode).transpose().map_err(malformed)? else {
            return Ok(false);
        };
        let mut found = Ok(is_wanted(&Address::string(key.clone()), &head.string));
        for kind in Kind::COLLECTIONS.into_iter().filter(|kind| head.length(*kind) > 0) {
            let from = element_prefix(key, kind);
            // The prefix ends with the kind's tag.
            let to = [&from[..from.len() - 1], &[kind as u8 + 1]].concat();
            self.records.scan(&from, &to, &mut |row, value| {
                if found == Ok(false) {
                    let field = bytes::Bytes::copy_from_slice(element_of(row, from.len()).1);
                    let at = Address { key: key.clone(), kind, field };
                    found = Cell::decode(value.clone()).map(|cell| is_wanted(&at, &cell));
                }
                found == Ok(false)
            })?;
        }
        found.map_err(malformed)
    }
}

/// The increments at an address that an op has seen.
fn resets_at<'a>(op: &'a Op, at: &'a Address) -> impl Iterator<Item = &'a Reset> {
    let (own, of_elements) = match op {
        Op::Put { at: own, resets, .. } | Op::Collapse { at: own, resets, .. } | Op::Remove { at: own, resets }
            if own == at =>
        {
            (resets.as_slice(), [].as_slice())
        }
        Op::Delete { resets, .. } => ([].as_slice(), resets.as_slice()),
        _ => Default::default(),
    };
    own.iter().chain(of_elements.iter().filter(move |reset| reset.at == *at).map(|reset| &reset.reset))
}

fn malformed(source: lc_core::wire::Malformed) -> Error {
    Error::Malformed { what: "row", source }
}
