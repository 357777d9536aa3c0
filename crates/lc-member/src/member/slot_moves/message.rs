//! The messages between the two shards of a move. docs/formats/slot-moves.md has their bytes.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_db::portable::Piece;
use lc_policy::SlotMove;
use lc_repl::Time;
use serde::{Deserialize, Serialize};

use crate::member::shard_messages::{self, Recipient, Topic};
use crate::{Label, Member, Outgoing};

pub(super) enum Message {
    /// The sender's record of a move.
    Record(Box<SlotMove>),
    Batch(Batch),
    Receipt(Receipt),
}

/// Records from an exporter. It sends the next batch once this one is written.
#[derive(Clone)]
pub(super) struct Batch {
    pub id: u64,
    /// From 1 on.
    pub number: u64,
    pub pieces: Vec<Piece>,
}

/// An importer's progress.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Receipt {
    pub id: u64,
    /// The last batch that the importer has written.
    pub written: u64,
    /// The last batch that is durable on every node of the target.
    pub stored: u64,
    /// The importer's replica, and its last entry of that batch.
    pub entry: Option<(u16, u64)>,
    /// Why it imports no more.
    pub failure: Option<String>,
}

impl Message {
    /// The other shard may be below the level of `skips_archives`, and records that for itself.
    pub(super) fn record(ours: &SlotMove) -> Message {
        Message::Record(Box::new(SlotMove { skips_archives: false, ..ours.clone() }))
    }

    pub(super) fn send(&self, member: &mut Member, now: Time, to: Recipient, out: &mut Vec<Outgoing>) {
        let (body, label) = match self {
            Message::Record(record) => (json(RECORD, record), Label::Metadata),
            Message::Receipt(receipt) => (json(RECEIPT, receipt), Label::Metadata),
            Message::Batch(Batch { id, number, pieces }) => {
                let mut body = vec![BATCH];
                put_varint(&mut body, *id);
                put_varint(&mut body, *number);
                pieces.iter().for_each(|piece| piece.encode(&mut body));
                let keys = pieces.iter().filter_map(|piece| piece.ops.first()?.key());
                let by_table: BTreeMap<_, _> = keys.map(|key| (&member.tables.of_key(key).name, key)).collect();
                (body, Label::of_keys(&Vec::from_iter(by_table.into_values())))
            }
        };
        let message = shard_messages::Message { to, topic: Topic::Moves, label, body: body.into() };
        shard_messages::send(member, now, message, out);
    }

    pub(super) fn decode(body: Bytes) -> Result<Message, Malformed> {
        let (mut reader, unknown) = (Reader::new(body), Malformed::Unknown("message of a move"));
        match reader.byte("message of a move")? {
            RECORD => serde_json::from_slice(&reader.rest()).map(Message::Record).map_err(|_| unknown),
            RECEIPT => serde_json::from_slice(&reader.rest()).map(Message::Receipt).map_err(|_| unknown),
            BATCH => {
                let (id, number, mut pieces) = (reader.varint("move")?, reader.varint("batch")?, Vec::new());
                while reader.remaining() > 0 {
                    pieces.push(Piece::decode(&mut reader)?);
                }
                Ok(Message::Batch(Batch { id, number, pieces }))
            }
            _ => Err(unknown),
        }
    }
}

fn json(tag: u8, value: &impl Serialize) -> Vec<u8> {
    let mut body = vec![tag];
    serde_json::to_writer(&mut body, value).expect("plain data, and keys are numbers");
    body
}

const RECORD: u8 = 1;
const BATCH: u8 = 2;
const RECEIPT: u8 = 3;
