//! The frame of a message between shards. `docs/formats/shard-messages.md` specifies its bytes.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::limits::KEY_BYTES_MAX;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Hlc, NodeId};
use lc_policy::{Tables, table_prefix};

use super::{BODY_BYTES_MAX, Message, Recipient, Sender, Topic};
use crate::Label;
use crate::wire::SHARD_MESSAGE;

/// A message with its origin and its progress.
#[derive(Clone, PartialEq, Debug)]
pub struct Envelope {
    pub(super) stage: Stage,
    /// The node that sent it.
    pub from: Sender,
    pub(super) version: u64,
    pub(super) hlc: Hlc,
    /// The message.
    pub message: Message,
}

/// How far a message has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    /// It changes shards in the sender's region.
    Direct = 0,
    /// It goes back to the sender's shard, because the neighbour cannot reach the recipient.
    Returned = 1,
    /// It changes shards at a peer of the sender.
    Detour = 2,
    /// It is on the link to its recipient.
    Last = 3,
}

impl Envelope {
    /// The shard that gets a frame for a [`super::NEIGHBOUR`].
    pub fn next_shard(frame: &[u8]) -> Option<u16> {
        let &[SHARD_MESSAGE, stage, a, b, c, d, ..] = frame else { return None };
        Some(u16::from_le_bytes(if stage == Stage::Returned as u8 { [a, b] } else { [c, d] }))
    }

    /// The shard that could not deliver a frame, if this one comes back.
    pub fn returning_shard(frame: &[u8]) -> Option<u16> {
        let &[SHARD_MESSAGE, stage, _, _, low, high, ..] = frame else { return None };
        (stage == Stage::Returned as u8).then(|| u16::from_le_bytes([low, high]))
    }

    /// The frame, and the label that every node on the way checks.
    pub fn encode(&self, tables: &Tables) -> (Bytes, Label) {
        let Message { to, topic, label, body } = &self.message;
        let mut out = vec![SHARD_MESSAGE, self.stage as u8];
        out.extend([self.from.shard, to.shard(), self.from.node.0].into_iter().flat_map(u16::to_le_bytes));
        out.extend(self.hlc.0.to_le_bytes());
        put_varint(&mut out, self.version);
        match to {
            Recipient::Node { node, .. } => out.extend([NODE].into_iter().chain(node.0.to_le_bytes())),
            Recipient::Nearby { .. } => out.push(NEARBY),
            Recipient::Primary { table, home, .. } => {
                out.push(PRIMARY);
                [table, home].into_iter().for_each(|text| put_bytes(&mut out, text.as_bytes()));
            }
        }
        let label = encode_label(label, tables, &mut out);
        out.push(*topic as u8);
        put_bytes(&mut out, body);
        (out.into(), label)
    }

    /// Reads a frame after its tag.
    pub(crate) fn decode(mut reader: Reader) -> Result<Envelope, Malformed> {
        let stages = [Stage::Direct, Stage::Returned, Stage::Detour, Stage::Last];
        let stage = stages[reader.bounded(Stage::Last as u64, "stage of a message")? as usize];
        let (source, shard, node) = (number(&mut reader)?, number(&mut reader)?, NodeId(number(&mut reader)?));
        let (hlc, version) = (Hlc(reader.fixed_u64("timestamp")?), reader.varint("catalogue version")?);
        let to = match reader.byte("recipient")? {
            NODE => Recipient::Node { shard, node: NodeId(number(&mut reader)?) },
            PRIMARY => Recipient::Primary { shard, table: text(&mut reader)?, home: text(&mut reader)? },
            NEARBY => Recipient::Nearby { shard },
            _ => return Err(Malformed::Unknown("recipient")),
        };
        let label = match reader.bounded(u64::from(u16::MAX), "label")? {
            0 => Label::AnyTable,
            1 => Label::Metadata,
            count => {
                let prefixes = (1..count).map(|_| reader.bytes(KEY_BYTES_MAX, "key prefix"));
                Label::Keys(prefixes.collect::<Result<Vec<_>, _>>()?.into())
            }
        };
        let topic = [Topic::Transactions, Topic::Moves][reader.bounded(Topic::Moves as u64, "topic")? as usize];
        let message = Message { to, topic, label, body: reader.bytes(BODY_BYTES_MAX, "message")? };
        reader.end("message")?;
        Ok(Envelope { stage, from: Sender { shard: source, node }, version, hlc, message })
    }
}

/// Appends one key prefix for each table, and returns the label that these bytes stand for.
fn encode_label(label: &Label, tables: &Tables, out: &mut Vec<u8>) -> Label {
    let keys = match label {
        Label::Metadata => Vec::new(),
        Label::Keys(keys) => keys.samples(tables),
        _ => {
            out.push(0);
            return Label::AnyTable;
        }
    };
    let prefixes: BTreeMap<_, _> = keys.iter().map(|key| (&tables.of_key(key).name, table_prefix(key))).collect();
    put_varint(out, prefixes.len() as u64 + 1);
    prefixes.values().for_each(|prefix| put_bytes(out, prefix));
    label.clone()
}

fn number(reader: &mut Reader) -> Result<u16, Malformed> {
    Ok(u16::from_le_bytes([reader.byte("address")?, reader.byte("address")?]))
}

fn text(reader: &mut Reader) -> Result<String, Malformed> {
    Ok(String::from_utf8_lossy(&reader.bytes(KEY_BYTES_MAX, "name")?).into_owned())
}

const NODE: u8 = 0;
const PRIMARY: u8 = 1;
const NEARBY: u8 = 2;
