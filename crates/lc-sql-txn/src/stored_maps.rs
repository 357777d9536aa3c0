//! A database that is not running, as a backup has it.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_sql_types::Result;

use crate::{SequenceState, StorageId, state};

/// Takes a key and its value.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> Result<()> + 'a;

/// The maps of one database at one moment.
pub trait StoredMaps {
    /// Visits the elements of a map in their order, until the first error.
    fn for_each(&self, storage: StorageId, visit: &mut Visit<'_>) -> Result<()>;

    /// Where a sequence continues. Only its running primary knows more than the end of its reserved block.
    fn position_of(&self, _sequence: StorageId, reserved: SequenceState) -> Result<SequenceState> {
        Ok(reserved)
    }

    /// The positions of the sequences that have been used.
    fn sequences(&self) -> Result<BTreeMap<StorageId, SequenceState>> {
        let mut found = BTreeMap::new();
        self.for_each(StorageId::STATE, &mut |key, value| {
            if key.first() == Some(&state::SEQUENCE) {
                let id = StorageId(state::number_of(key)?);
                found.insert(id, self.position_of(id, SequenceState::decode(Bytes::copy_from_slice(value))?)?);
            }
            Ok(())
        })?;
        Ok(found)
    }
}
