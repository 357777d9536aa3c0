//! Before a purge: removes what SQL databases still store of deleted rows, or waits until their primaries have.

use bytes::Bytes;
use lc_catalogue::{Catalogue, DatabaseState, Erasure};
use lc_db::Error;
use lc_member::SqlRemains;
use lc_policy::sql_database;

use super::write;
use crate::Node;

/// Fails with the reason while anything from before the erasure is left on this node.
pub(super) async fn sweep(node: &Node, catalogue: &Catalogue, erasure: &Erasure) -> Result<(), String> {
    let mut delay = None;
    for table in &erasure.tables {
        let Some(database) = sql_database(table).and_then(|name| catalogue.database(name)) else { continue };
        if database.state == DatabaseState::Dropped {
            delay = Some(format!("waiting for the deletion of {table}"));
            continue;
        }
        // It continues after a delay, because other nodes may be waiting for the partitions of this one.
        for (remains, what) in KINDS {
            match is_left(node, erasure, remains, &remains.key(table)).await {
                Ok(false) => {}
                Ok(true) => delay = Some(format!("waiting for the primary of {table} to remove {what}")),
                Err(error) => delay = Some(format!("cannot remove {what} from {table} yet: {}", error.code())),
            }
        }
    }
    delay.map_or(Ok(()), Err)
}

async fn is_left(node: &Node, erasure: &Erasure, remains: SqlRemains, key: &[u8]) -> Result<bool, Error> {
    let (mut next, mut is_left) = (Some(Bytes::new()), false);
    while let Some(from) = next {
        let (mut found, may_write);
        ((found, next), may_write) = node.read_records(|member| {
            remains.page(member, key, &from).map(|page| (page, member.may_write_in_background(key)))
        })?;
        found.retain(|(_, dot)| !erasure.precedes(*dot));
        is_left |= !found.is_empty();
        if remains == SqlRemains::Receipts && !found.is_empty() && may_write {
            write(node, &[key], |txn| {
                found.iter().try_for_each(|(name, _)| SqlRemains::redact_receipt(txn, key, name))
            })?;
        }
        tokio::task::yield_now().await;
    }
    Ok(is_left)
}

const KINDS: [(SqlRemains, &str); 4] = [
    (SqlRemains::Receipts, "stored replies"),
    (SqlRemains::Garbage, "dropped tables, which an open transaction may still use"),
    (SqlRemains::Locks, "the locks of prepared transactions"),
    (SqlRemains::Overlay, "the rows that a large transaction has replaced"),
];
