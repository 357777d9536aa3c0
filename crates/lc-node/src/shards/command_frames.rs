//! The frames that carry forwarded commands and their replies. `docs/formats/shard-link.md` has the bytes.

use std::sync::Arc;

use lc_core::VersionVector;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_db::{ConsistencyOverride, Receipt, Reply, Source, Watch, Words};
use lc_policy::{SlotSet, Tables};

use super::link::FRAME_BYTES_MAX;

/// The start of a frame of commands.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Opening {
    /// Whether the connection serves another client from now on.
    pub is_new_client: bool,
    /// Replaces what the client's session has seen of the receiver's shard.
    pub session: Option<VersionVector>,
    /// The sender's tracking connection at the receiver, if some calls are tracked.
    pub subscriber: Option<u64>,
    /// Whether the sender reads [`Response::resumed`].
    pub resumes: bool,
}

/// The state of the client's connection when it sent a command.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Caller {
    pub user: String,
    /// Whether the client has shown the node's token, so that no permission is checked.
    pub is_trusted: bool,
    pub database: u8,
    pub overrides: ConsistencyOverride,
    pub wants_receipt: bool,
    /// Whether the client may cache the reply.
    pub is_tracked: bool,
}

/// Commands that get one reply.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Call {
    pub caller: Arc<Caller>,
    pub watch: Watch,
    /// The receiver executes nothing unless it has exactly these slots.
    pub slots: Option<SlotSet>,
    pub commands: Vec<Words>,
}

/// The reply to one call.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Response {
    pub reply: Reply,
    /// What the session may have seen of the shard; empty if an earlier response has said so.
    pub seen: VersionVector,
    pub receipt: Option<Receipt>,
    /// If a command has waited until its slot moved, the command with which it continues.
    pub resumed: Option<Words>,
}

impl Opening {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.push(
            u8::from(self.is_new_client)
                | u8::from(self.session.is_some()) << 1
                | u8::from(self.subscriber.is_some()) << 2
                | u8::from(self.resumes) << 3,
        );
        self.session.iter().for_each(|session| session.encode(out));
        self.subscriber.into_iter().for_each(|id| put_varint(out, id));
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Opening, Malformed> {
        let flags = reader.byte("flags of a batch")?;
        let session = (flags & 2 != 0).then(|| VersionVector::decode(reader)).transpose()?;
        let subscriber = (flags & 4 != 0).then(|| reader.varint("subscriber")).transpose()?;
        Ok(Opening { is_new_client: flags & 1 != 0, session, subscriber, resumes: flags & 8 != 0 })
    }
}

impl Call {
    /// Whether the placements let a client in one of two regions have the call executed in the other.
    pub(super) fn may_run_in_either(&self, tables: &Tables, regions: [&str; 2]) -> bool {
        regions[0] == regions[1]
            || self.commands.iter().all(|words| lc_db::may_run_in_either(tables, regions, self.caller.database, words))
    }

    /// The command of a call that has only one, and no condition on watched keys or slots.
    pub(super) fn single_command(&self) -> Option<&Words> {
        match (&self.commands[..], self.watch, &self.slots) {
            ([words], Watch::Unrelated, None) => Some(words),
            _ => None,
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let Caller { user, is_trusted, database, overrides, wants_receipt, is_tracked } = &*self.caller;
        out.extend([u8::from(*is_trusted) | u8::from(*wants_receipt) << 1 | u8::from(*is_tracked) << 2, *database]);
        put_bytes(out, user.as_bytes());
        put_text(out, overrides.ack);
        put_text(out, overrides.read);
        put_text(out, self.slots.as_ref());
        put_varint(
            out,
            match self.watch {
                Watch::Unrelated => 0,
                Watch::Begin(number) => 2 * number + 1,
                Watch::Continue(number) => 2 * number + 2,
            },
        );
        put_varint(out, self.commands.len() as u64);
        self.commands.iter().for_each(|words| put_words(out, words));
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Call, Malformed> {
        let (flags, database) = (reader.byte("flags of a call")?, database(reader)?);
        let user = parsed(reader)?.unwrap_or_default();
        let overrides = ConsistencyOverride { ack: parsed(reader)?, read: parsed(reader)? };
        let [is_trusted, wants_receipt, is_tracked] = [1, 2, 4].map(|flag| flags & flag != 0);
        let caller = Caller { user, is_trusted, database, overrides, wants_receipt, is_tracked };
        let slots = parsed(reader)?;
        let watch = match reader.varint("watch")? {
            0 => Watch::Unrelated,
            odd if odd % 2 == 1 => Watch::Begin(odd / 2),
            even => Watch::Continue(even / 2 - 1),
        };
        let commands = list(reader, words)?;
        Ok(Call { caller: Arc::new(caller), watch, slots, commands })
    }
}

impl Response {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        self.seen.encode(out);
        out.push(u8::from(self.receipt.is_some()) | u8::from(self.resumed.is_some()) << 1);
        self.resumed.iter().for_each(|words| put_words(out, words));
        if let Some(receipt) = &self.receipt {
            let read = match receipt.read {
                Source::Local => 0,
                Source::Forwarded => 1,
                Source::Quorum(regions) => 2 + regions as u64,
            };
            let numbers = [receipt.held_by as u64, read, receipt.wan_bytes, receipt.waited_ms];
            numbers.into_iter().for_each(|number| put_varint(out, number));
            put_text(out, receipt.ack);
            put_text(out, receipt.decided_by.as_ref());
            put_text(out, receipt.staleness_ms);
            put_text(out, receipt.fallback.as_ref());
            put_varint(out, receipt.regions.len() as u64);
            receipt.regions.iter().for_each(|region| put_bytes(out, region.as_bytes()));
        }
        self.reply.encode_for_shard(out);
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Response, Malformed> {
        let seen = VersionVector::decode(reader)?;
        let flags = reader.byte("flags of a response")?;
        let resumed = (flags & 2 != 0).then(|| words(reader)).transpose()?;
        let receipt = (flags & 1 != 0).then(|| receipt(reader)).transpose()?;
        Ok(Response { reply: Reply::decode_from_shard(reader)?, seen, receipt, resumed })
    }
}

fn put_words(out: &mut Vec<u8>, words: &Words) {
    put_varint(out, words.len() as u64);
    words.iter().for_each(|word| put_bytes(out, word));
}

fn words(reader: &mut Reader) -> Result<Words, Malformed> {
    list(reader, |reader| reader.bytes(FRAME_BYTES_MAX, "word"))
}

fn receipt(reader: &mut Reader) -> Result<Receipt, Malformed> {
    Ok(Receipt {
        held_by: reader.varint("copies")? as usize,
        read: match reader.varint("source")? {
            0 => Source::Local,
            1 => Source::Forwarded,
            regions => Source::Quorum(regions as usize - 2),
        },
        wan_bytes: reader.varint("bytes")?,
        waited_ms: reader.varint("wait")?,
        ack: parsed(reader)?,
        decided_by: parsed(reader)?,
        staleness_ms: parsed(reader)?,
        fallback: parsed(reader)?,
        regions: list(reader, |reader| Ok(parsed::<String>(reader)?.unwrap_or_default()))?,
    })
}

pub(super) fn database(reader: &mut Reader) -> Result<u8, Malformed> {
    let number = reader.byte("database")?;
    lc_db::database_prefix(number).map(|_| number).ok_or(Malformed::OutOfBounds("database"))
}

/// An absent value is empty text.
fn put_text(out: &mut Vec<u8>, value: Option<impl ToString>) {
    put_bytes(out, value.map(|value| value.to_string()).unwrap_or_default().as_bytes());
}

fn parsed<T: std::str::FromStr>(reader: &mut Reader) -> Result<Option<T>, Malformed> {
    let bytes = reader.bytes(TEXT_BYTES_MAX, "text")?;
    let value = || std::str::from_utf8(&bytes).ok()?.parse().ok();
    if bytes.is_empty() { Ok(None) } else { value().map(Some).ok_or(Malformed::Unknown("text")) }
}

fn list<T>(reader: &mut Reader, item: impl Fn(&mut Reader) -> Result<T, Malformed>) -> Result<Vec<T>, Malformed> {
    let count = reader.bounded(reader.remaining() as u64, "length of a list")?;
    (0..count).map(|_| item(reader)).collect()
}

const TEXT_BYTES_MAX: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use lc_core::wire::Reader;
    use lc_db::{ConsistencyOverride, Error, Receipt, Reply, Source, Watch};

    use super::{Call, Caller, Response};

    #[test]
    fn a_call_is_read_as_it_was_written_and_a_truncated_one_is_refused() {
        let overrides = ConsistencyOverride { ack: "regions(2)".parse().ok(), read: "quorum(2)".parse().ok() };
        let caller = Arc::new(Caller { user: "ann".to_owned(), database: 3, overrides, ..Caller::default() });
        let commands = vec![vec![Bytes::from_static(b"GET"), Bytes::new()]];
        for watch in [Watch::Unrelated, Watch::Begin(0), Watch::Continue(0), Watch::Continue(7)] {
            let call = Call { caller: caller.clone(), watch, slots: "0-9".parse().ok(), commands: commands.clone() };
            let mut out = Vec::new();
            call.encode(&mut out);
            let decode = |length: usize| Call::decode(&mut Reader::new(Bytes::copy_from_slice(&out[..length])));
            assert_eq!(decode(out.len()), Ok(call));
            assert!((0..out.len()).all(|length| decode(length).is_err()));
        }
    }

    #[test]
    fn an_error_keeps_its_kind_on_the_way_from_another_shard() {
        let elsewhere = Error::Elsewhere { table: "a".into(), held_by: "oslo".into(), here: "rome".into() };
        for error in [elsewhere, Error::NoPerm("no".to_owned()), Error::DiskFull("full".to_owned()), Error::Moved(9)] {
            let receipt = Receipt { read: Source::Quorum(2), staleness_ms: Some(0), ..Receipt::default() };
            let seen = lc_core::VersionVector::new();
            let response = Response { reply: Reply::Error(error), seen, receipt: Some(receipt), resumed: None };
            let mut out = Vec::new();
            response.encode(&mut out);
            assert_eq!(Response::decode(&mut Reader::new(out.into())), Ok(response));
        }
    }
}
