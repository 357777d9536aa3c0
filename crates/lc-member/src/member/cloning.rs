//! A new node that starts with a clone of another node's store instead of a state transfer.
//!
//! The shards of a split share replica ids. A clone from another shard would seem to be ahead of its peers, and they
//! would replace their records with its own. So it sends them nothing until it knows that its shard is the source's.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::NodeId;
use lc_env::Disk;
use lc_journal::Position;
use lc_store::Store;

use super::Member;
use super::backup::TRANSFER_ROWS;
use super::storage::records::{Records, STANDING_ROW, Standing};
use crate::{Error, Identity};

/// Makes an empty data directory fit a cloned store: the node is then like one whose journal was truncated just now.
/// Can be repeated until the directory has its identity. Returns false, and changes nothing, if the source was in a
/// state transfer or a repair, because its rows then depend on its journal.
pub fn adopt_clone(store: &dyn Store, disk: &dyn Disk, cluster: &str, node: NodeId) -> Result<bool, Error> {
    for prefix in TRANSFER_ROWS {
        if store.scan(prefix, None).next().transpose()?.is_some_and(|(row, _)| row.starts_with(prefix)) {
            return Ok(false);
        }
    }
    let standing = Standing { position: Position(0), ..Records::standing_of(store.freeze()?.as_ref())? };
    let mark = store.get(SHARD_ROW)?.map(|_| (Bytes::from_static(CLONED_ROW), Some(Bytes::new())));
    store.commit(&mut mark.iter().chain([&(Bytes::from_static(STANDING_ROW), Some(standing.encode()))]))?;
    let before: BTreeMap<u16, u64> = standing.applied.iter().map(|(replica, seq)| (replica.0, seq)).collect();
    lc_journal::begin_after(disk, &before)?;
    Identity::new(cluster, node, 0).write(disk)?;
    Ok(true)
}

/// The shard to which the rows belong.
pub(super) struct StoredShard {
    /// `None` until shards are enabled.
    number: Option<u16>,
    /// Whether the rows are a clone, and the catalogue has not named the same shard yet.
    is_unconfirmed: bool,
}

impl StoredShard {
    pub(super) fn open(records: &Records) -> Result<StoredShard, lc_store::Error> {
        let number = records.table.get(SHARD_ROW)?.and_then(|bytes| bytes.as_ref().try_into().ok());
        let is_unconfirmed = records.table.get(CLONED_ROW)?.is_some();
        Ok(StoredShard { number: number.map(u16::from_le_bytes), is_unconfirmed })
    }
}

impl Member {
    /// Stores the number of this node's shard, or stops a clone whose source has another one.
    pub(super) fn follow_shard(&mut self) {
        let Some(number) = self.tables.shard().map(|shard| shard.number).filter(|_| !self.broken) else { return };
        let stored = &mut self.foreign_rows.shard;
        if let Some(source) = stored.number.filter(|source| stored.is_unconfirmed && *source != number) {
            self.broken = true;
            return self.health.fail(format!(
                "bucket.clone_from names a node of shard {source}, but this node has joined shard {number}; remove \
                 this node, and add one with an empty data directory, a new prefix and a source in shard {number}"
            ));
        }
        if std::mem::take(&mut stored.is_unconfirmed) {
            self.records.table.put(Bytes::from_static(CLONED_ROW), None);
        }
        if stored.number.replace(number) != Some(number) {
            self.records.table.put(Bytes::from_static(SHARD_ROW), Some(Bytes::copy_from_slice(&number.to_le_bytes())));
        }
    }

    /// Whether peers must not learn this node's version vector yet.
    pub(super) fn is_unconfirmed_clone(&self) -> bool {
        self.foreign_rows.shard.is_unconfirmed
    }
}

const SHARD_ROW: &[u8] = b"m\0shard";
const CLONED_ROW: &[u8] = b"m\0cloned";
