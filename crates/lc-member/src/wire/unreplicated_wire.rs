//! The bytes of what a node says of its writes that no other region holds.

use bytes::Bytes;
use lc_core::Hlc;

use crate::{Unreplicated, UnreplicatedTable};

pub(super) fn of(table: &UnreplicatedTable) -> UnreplicatedMessage {
    UnreplicatedMessage {
        table: table.table.clone(),
        writes: table.unreplicated.writes,
        oldest: table.unreplicated.oldest.map(|hlc| hlc.0),
        at_least: table.unreplicated.at_least,
        key_count: table.key_count,
        keys: table.keys.clone(),
    }
}

pub(super) fn decoded(message: UnreplicatedMessage) -> UnreplicatedTable {
    let UnreplicatedMessage { table, writes, oldest, at_least, key_count, keys } = message;
    UnreplicatedTable {
        table,
        unreplicated: Unreplicated { writes, oldest: oldest.map(Hlc), at_least },
        key_count,
        keys,
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct UnreplicatedMessage {
    #[prost(string, tag = "1")]
    table: String,
    #[prost(uint64, optional, tag = "2")]
    writes: Option<u64>,
    #[prost(fixed64, optional, tag = "3")]
    oldest: Option<u64>,
    #[prost(bool, tag = "4")]
    at_least: bool,
    #[prost(uint64, tag = "5")]
    key_count: u64,
    #[prost(bytes = "bytes", repeated, tag = "6")]
    keys: Vec<Bytes>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct UnreplicatedTablesMessage {
    #[prost(message, repeated, tag = "1")]
    pub tables: Vec<UnreplicatedMessage>,
}
