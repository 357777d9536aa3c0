//! A new node that starts with a clone of another node's store instead of a state transfer.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::NodeId;
use lc_env::Disk;
use lc_journal::Position;
use lc_store::Store;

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
    store.commit(&mut [(Bytes::from_static(STANDING_ROW), Some(standing.encode()))].iter())?;
    let before: BTreeMap<u16, u64> = standing.applied.iter().map(|(replica, seq)| (replica.0, seq)).collect();
    lc_journal::begin_after(disk, &before)?;
    Identity::new(cluster, node, 0).write(disk)?;
    Ok(true)
}
