//! Writes of the ordered maps of SQL databases. A map has one writer, and no expiry or increments.

use bytes::Bytes;
use lc_core::{Dot, Level};
use lc_crdt::{Address, Kind, Op, apply_to_map};

use super::Txn;
use crate::Error;

impl Txn<'_> {
    /// The entry's dot, and whether it is certain. A write on a snapshot may get a later one when it is appended.
    pub fn provisional_dot(&self) -> (Dot, bool) {
        (self.stamp.dot, self.rows.has_budget())
    }

    /// Sets elements of a map, and removes those without a value.
    pub fn change_map<'c>(
        &mut self,
        key: &[u8],
        changes: impl Iterator<Item = (&'c [u8], Option<&'c [u8]>)> + Clone,
    ) -> Result<(), Error> {
        if self.level < Level::LIFECYCLE {
            return Err(Error::NotYet("SQL can be used once every node of the cluster runs this release".to_owned()));
        }
        // The ops share one allocation.
        let parts = changes.clone().flat_map(|(name, value)| [name, value.unwrap_or_default()]);
        let mut bytes = Bytes::from([key].into_iter().chain(parts).collect::<Vec<_>>().concat());
        self.charge_value(&bytes)?;
        let (key, first) = (bytes.split_to(key.len()), self.ops.len());
        self.ops.extend(changes.map(|(name, value)| {
            let at = Address { key: key.clone(), kind: Kind::Map, field: bytes.split_to(name.len()) };
            match value {
                Some(value) => Op::Put { at, value: bytes.split_to(value.len()), expires_ms: None, resets: Vec::new() },
                None => Op::Remove { at, resets: Vec::new() },
            }
        }));
        Ok(apply_to_map(self.rows, &self.stamp, &key, &self.ops[first..])?)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_core::Level;
    use lc_policy::{SqlKey, Tables};

    use crate::testing::Replica;
    use crate::{RecordAccess, Reply};

    #[test]
    fn a_node_that_does_not_know_of_a_database_yet_neither_lists_nor_flushes_its_rows() {
        let mut paris = Replica::new(1).under(Arc::new(Tables::default().at_level(Level::NEWEST)));
        let (key, no_keys) = (SqlKey::Map(16).in_table("sql@shop"), paris.run("KEYS *"));
        let row = [(&b"name"[..], Some(&b"value"[..]))];
        RecordAccess::write(&mut paris, &mut |txn| txn.change_map(&key, row.into_iter()).map(|()| Reply::OK)).unwrap();
        assert_eq!(paris.run("KEYS *"), no_keys);
        assert!(paris.run("FLUSHALL").starts_with("UNAVAILABLE"));
    }
}
