//! The bytes of messages between members: control messages evolve (Protocol Buffers), entries have their own format.
//!
//! ```text
//! frame = 1  control (protobuf)
//!       | 2  count  (length entry)*
//!       | 3  count  (length entry)*     the receiver is to tell at once when it has them
//!       | 4  a message of state transfer; only to a peer that has told of its journal
//!       | 5  a message between shards
//! ```

mod cache_wire;
mod commit_wire;
mod forwarding_wire;
mod lease_wire;
mod unreplicated_wire;
mod write_wire;

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use lc_core::wire::{Malformed, Reader};
use lc_core::{Hlc, ReplicaId, VersionVector, limits};
use lc_crdt::KeyRows;
use lc_db::{ForwardedWrite, KeyList, Reply, Work};
use lc_repl::ranges::RangeMessage;
use lc_repl::{HeartbeatTimes, JournalState, Known, Message, Shared, Standing, Watermark};
use prost::Message as _;

use crate::shard_messages::Envelope;
use crate::{Label, LeaseHeartbeat, UnreplicatedTable};

pub use cache_wire::CacheReport;
pub use commit_wire::{CommitReport, CommitRule, ReadGrant};
pub use forwarding_wire::{Forwarding, ReplyPart, Target};

/// Largest frame that a member sends: a batch that ends in one entry at its largest, with lengths.
pub const MAX_FRAME_BYTES: usize = limits::ENTRY_BYTES_MAX + (1 << 20);

/// A frame that cannot be read; the link it came from should be closed.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum FrameError {
    /// Wrong bytes in one of this program's own formats.
    #[error("frame: {0}")]
    Malformed(#[from] Malformed),
    /// A control message that is not Protocol Buffers.
    #[error("control message: {0}")]
    Control(String),
}

/// The content of a frame.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "a frame lives for one function and is never kept")]
pub enum Frame {
    /// A message other than entries.
    Control(Message),
    /// Encoded entries of one origin.
    Entries {
        /// The entries, one after the other.
        entries: Vec<Bytes>,
        /// Whether the sender wants to hear at once when they are durable.
        urgent: bool,
    },
    /// A peer asks for records, or for the reply to a command.
    Ask {
        /// The peer's number for the question.
        id: u64,
        /// The question.
        ask: Ask,
    },
    /// A peer of a later release asks something that this one does not know.
    UnknownAsk {
        /// The peer's number for the question.
        id: u64,
        /// The kind of the question.
        kind: u32,
    },
    /// A lease heartbeat, by which nodes grant each other leases. Supported from [`lc_core::Level::FAILOVER`] on.
    Lease(LeaseHeartbeat),
    /// A message of write forwarding.
    Forwarding(Forwarding),
    /// Commit points and read leases. Supported from [`lc_core::Level::CONSENSUS`] on.
    Commit(CommitReport),
    /// The use of a cache table's keys. Supported from [`lc_core::Level::CONSENSUS`] on.
    Cache(CacheReport),
    /// A message of state transfer.
    Ranges(RangeMessage),
    /// A message between shards. Supported from [`lc_core::Level::LIFECYCLE`] on.
    Shard(Envelope),
    /// A peer answers.
    Answer {
        /// This node's number for the question.
        id: u64,
        /// The answer.
        answer: Answer,
    },
}

/// A question of one region to another, for one command.
#[derive(Clone, PartialEq, Debug)]
pub enum Ask {
    /// Asks for all records of these keys.
    Rows {
        /// The keys.
        keys: KeyList,
    },
    /// Asks for the reply to some work, if `covers` is applied there and the data is fresh enough.
    Read {
        /// The work.
        work: Work,
        /// The vector that must be applied.
        covers: VersionVector,
        /// How old the data may be at most, ms.
        fresh_ms: Option<u64>,
        /// The catalogue's version at which a placement changed last, as the asking region knows it: which regions hold the table determines how old a reply is.
        placement: u64,
    },
    /// Asks a write's primary to execute it. Only nodes from [`lc_core::Level::HOMES`] on know this request.
    Write(Box<WriteRequest>),
    /// Asks a node which of its writes no other region holds. Only nodes from [`lc_core::Level::FAILOVER`] on know this question.
    Unreplicated {
        /// How many keys it may name for each table.
        keys_max: u32,
    },
}

impl Ask {
    /// The data that this request names, and that its answer may carry.
    pub(crate) fn label(&self) -> Label {
        match self {
            Ask::Rows { keys } if keys.is_empty() => Label::of_keys(keys),
            Ask::Rows { keys } => Label::of_list(keys),
            Ask::Read { work, .. } => Label::of_list(&work.commands().key_list()),
            Ask::Write(write) => Label::of_write(&write.write),
            Ask::Unreplicated { .. } => Label::Metadata,
        }
    }
}

/// A write for its primary, with what the primary needs to execute it once, however often the request arrives.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct WriteRequest {
    /// The write.
    pub write: ForwardedWrite,
    /// A random number of the requesting process: a new process restarts its request numbers.
    pub asker: u64,
    /// Every question of this process with a lower number is settled, and never repeated.
    pub settled_below: u64,
    /// For a repeated request: the process of the primary that may have had it; 0: unknown.
    pub repeated_to: Option<u64>,
    /// How long ago it was first asked, ms.
    pub asked_ms: u64,
    /// Whether a node that was asked is lost, and another one is asked in its place.
    pub is_lost: bool,
    /// Whether the reply is to be noted in the entry: the asker knows that every node can read that, and the asked one may not have heard of it yet.
    pub is_noted: bool,
    /// How often the asker has sent it to any node, this time included.
    pub attempt: u32,
    /// When the first attempt was sent, Unix ms; 0: unknown.
    pub first_sent_ms: u64,
    /// The only process and term that may execute this attempt. `None` below [`lc_core::Level::HANDOVER`].
    pub target: Option<Target>,
    /// The connection's previous request, which the primary must have executed.
    pub after: Option<u64>,
    /// The purpose of this attempt.
    pub intent: Intent,
}

/// The purpose of an attempt of a forwarded write. Only blocking commands are confirmed or cancelled.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Intent {
    /// Execute the write, or repeat its reply.
    #[default]
    Execute,
    /// Answers [`Forwarding::Available`]: the client is still connected.
    Confirm,
    /// The client has disconnected.
    Cancel,
}

/// The outcome of a forwarded write.
#[derive(Clone, PartialEq, Debug)]
pub enum ForwardOutcome {
    /// The write was executed, or refused by its command.
    Reply {
        /// The reply; an error is one too.
        reply: Reply,
        /// The entry, if the write made one.
        entry: VersionVector,
        /// How many regions or zones have it.
        held_by: u16,
        /// The keys that its commands looked up, for the statistics of the client's node.
        lookups: lc_db::Lookups,
    },
    /// Nothing was done, and the question may be asked again, perhaps of another node.
    NotHere {
        /// Why.
        why: String,
        /// The attempt that is answered so. A later one may have another outcome.
        attempt: u32,
    },
    /// The write may have been executed before the primary restarted.
    Unknown,
}

/// The answer of another region.
#[derive(Clone, PartialEq, Debug)]
pub enum Answer {
    /// The records, one item for each key that was asked for, as of the vector `applied`.
    Rows {
        /// The vector that the records stand for.
        applied: VersionVector,
        /// All records of each key.
        rows: Vec<KeyRows>,
    },
    /// The reply to the command.
    Reply {
        /// The reply; an error is one too.
        reply: Reply,
        /// The vector that the reply stands for.
        applied: VersionVector,
        /// How old the data may be at most, ms; `None`: unknown.
        staleness_ms: Option<u64>,
    },
    /// The outcome of a write.
    ForwardOutcome {
        /// The random number of the process that executed the write.
        by: u64,
        /// The outcome.
        outcome: ForwardOutcome,
    },
    /// Writes of the asked node that no other region holds.
    Unreplicated {
        /// By table; tables without such writes are left out.
        tables: Vec<UnreplicatedTable>,
    },
    /// The region cannot answer.
    Refused {
        /// Why.
        why: String,
    },
}

/// The bytes of a message.
pub fn encode(message: &Message) -> Bytes {
    let control = match message {
        Message::Entries { entries, urgent } => return encode_entries(entries, *urgent),
        Message::Hello { replica, durable, placement, journal } => {
            let hello = Hello {
                replica: replica.0.into(),
                durable: pairs(durable),
                placement: *placement,
                journal: journal.as_ref().map(JournalMessage::of),
            };
            Control { hello: Some(hello), ..Control::default() }
        }
        Message::Have { replica, durable, placement, journal, applied, hlc, heartbeat, known, watermarks } => Control {
            have: Some(Have {
                replica: replica.0.into(),
                durable: pairs(durable),
                applied: applied.as_ref().map_or_else(Vec::new, |shared| pairs(&shared.at)),
                digest: applied.as_ref().map_or_else(Vec::new, |shared| shared.digest.to_le_bytes().to_vec()),
                compared_by: applied.as_ref().map_or(0, |shared| shared.placement),
                placement: *placement,
                journal: journal.as_ref().map(JournalMessage::of),
                hlc: hlc.0,
                sent_ns: heartbeat.sent_ns,
                echo_ns: heartbeat.echo.map(|(ours, _)| ours),
                held_ns: heartbeat.echo.map_or(0, |(_, held)| held),
                wall_ms: heartbeat.wall_ms,
                standing_version: heartbeat.standing.map(|standing| standing.version),
                standing_age_ms: heartbeat.standing.map_or(0, |standing| standing.age_ms),
                known: known.iter().flat_map(|known| [u64::from(known.origin.0), known.seq, known.age_ms]).collect(),
                watermarks: watermarks
                    .iter()
                    .flat_map(|mark| [u64::from(mark.origin.0), mark.seq, mark.ended_ms])
                    .collect(),
            }),
            ..Control::default()
        },
        Message::Want { origin, after } | Message::Resend { origin, after } => {
            let resend = matches!(message, Message::Resend { .. });
            Control { want: Some(Want { origin: origin.0.into(), after: *after, resend }), ..Control::default() }
        }
    };
    control.frame()
}

/// The bytes of a question.
pub fn encode_ask(id: u64, ask: &Ask) -> Bytes {
    let ask = match ask {
        Ask::Rows { keys } => AskMessage { id, keys: keys.to_vec(), ..AskMessage::default() },
        Ask::Read { work, covers, fresh_ms, placement } => {
            let (words, covers) = (work.read_words().to_vec(), pairs(covers));
            AskMessage { id, words, covers, fresh_ms: *fresh_ms, placement: *placement, ..AskMessage::default() }
        }
        Ask::Write(write) => {
            AskMessage { id, kind: WRITE, write: Some(write_wire::of(write)), ..AskMessage::default() }
        }
        Ask::Unreplicated { keys_max } => {
            AskMessage { id, kind: UNREPLICATED, placement: (*keys_max).into(), ..AskMessage::default() }
        }
    };
    Control { ask: Some(ask), ..Control::default() }.frame()
}

/// The bytes of an answer.
pub fn encode_answer(id: u64, answer: &Answer) -> Bytes {
    let answer = match answer {
        Answer::Rows { applied, rows } => {
            let rows = rows.iter().map(|rows| encoded(|out| rows.encode(out))).collect();
            AnswerMessage { id, applied: pairs(applied), rows, ..AnswerMessage::default() }
        }
        Answer::Reply { reply, applied, staleness_ms } => AnswerMessage {
            id,
            reply: Some(encoded(|out| reply.encode(out))),
            applied: pairs(applied),
            staleness_ms: *staleness_ms,
            ..AnswerMessage::default()
        },
        Answer::ForwardOutcome { by, outcome } => {
            AnswerMessage { id, write_outcome: Some(write_wire::of_outcome(*by, outcome)), ..AnswerMessage::default() }
        }
        Answer::Unreplicated { tables } => {
            let tables = tables.iter().map(unreplicated_wire::of).collect();
            AnswerMessage {
                id,
                unreplicated: Some(unreplicated_wire::UnreplicatedTablesMessage { tables }),
                ..AnswerMessage::default()
            }
        }
        Answer::Refused { why } => AnswerMessage { id, refused: Some(why.clone()), ..AnswerMessage::default() },
    };
    Control { answer: Some(answer), ..Control::default() }.frame()
}

/// The bytes of a lease heartbeat.
pub fn encode_lease(heartbeat: &LeaseHeartbeat) -> Bytes {
    Control { lease: Some(lease_wire::of(heartbeat)), ..Control::default() }.frame()
}

/// The lease heartbeat in a frame; `None` for any other frame, which is recognized by its first bytes.
pub(crate) fn decode_lease(frame: &Bytes) -> Option<LeaseHeartbeat> {
    match is_lease(frame).then(|| decode(frame.clone()))? {
        Ok(Frame::Lease(heartbeat)) => Some(heartbeat),
        _ => None,
    }
}

/// The bytes of a message of write forwarding.
pub fn encode_forwarding(message: &Forwarding) -> Bytes {
    Control { forwarding: Some(forwarding_wire::of(message)), ..Control::default() }.frame()
}

/// The bytes of a commit report.
pub fn encode_commit(report: &CommitReport) -> Bytes {
    Control { commit: Some(commit_wire::of(report)), ..Control::default() }.frame()
}

/// The bytes of a cache report.
pub fn encode_cache(report: &CacheReport) -> Bytes {
    Control { cache: Some(report.clone()), ..Control::default() }.frame()
}

/// The bytes of a message of state transfer.
pub fn encode_ranges(message: &RangeMessage) -> Bytes {
    let mut out = vec![RANGES];
    message.encode(&mut out);
    Bytes::from(out)
}

fn encoded(encode: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut out = Vec::new();
    encode(&mut out);
    Bytes::from(out)
}

impl Control {
    fn frame(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(1 + self.encoded_len());
        out.put_u8(CONTROL);
        self.encode(&mut out).expect("a BytesMut grows");
        out.freeze()
    }
}

fn encode_entries(entries: &Arc<[Bytes]>, urgent: bool) -> Bytes {
    let bytes: usize = entries.iter().map(|entry| entry.len() + 5).sum();
    let mut out = Vec::with_capacity(bytes + 6);
    out.push(if urgent { URGENT_ENTRIES } else { ENTRIES });
    lc_core::wire::put_varint(&mut out, entries.len() as u64);
    for entry in entries.iter() {
        lc_core::wire::put_bytes(&mut out, entry);
    }
    Bytes::from(out)
}

/// Whether a frame has several entries for whose acknowledgement no client waits. Such frames come from a busy writer.
pub fn is_bulk(frame: &[u8]) -> bool {
    // The first byte of a larger count has its top bit set.
    matches!(frame, [ENTRIES, count, ..] if *count >= BULK_ENTRIES_MIN)
}

const BULK_ENTRIES_MIN: u8 = 4;

/// Whether a frame only reports its sender's state: a lease heartbeat, an acknowledgement, or commit points. Such a frame
/// should overtake a link's backlog, because leases and commits wait for it.
pub fn is_report(frame: &[u8]) -> bool {
    [LEASE_START, HAVE_START, COMMIT_START].iter().any(|start| frame.starts_with(start))
}

/// Whether a frame is a lease heartbeat.
pub fn is_lease(frame: &[u8]) -> bool {
    frame.starts_with(LEASE_START)
}

/// Whether a frame is one of a member's, other than a lease heartbeat. These frames carry or announce records.
pub fn concerns_records(frame: &[u8]) -> bool {
    matches!(frame.first(), Some(&(CONTROL | ENTRIES | URGENT_ENTRIES | RANGES | SHARD_MESSAGE))) && !is_lease(frame)
}

/// The tag, and the protobuf key of `Control::lease`: field 6, length-delimited.
const LEASE_START: &[u8] = &[CONTROL, 6 << 3 | 2];
/// The same for `Control::have` and `Control::commit`.
const HAVE_START: &[u8] = &[CONTROL, 2 << 3 | 2];
const COMMIT_START: &[u8] = &[CONTROL, 12 << 3 | 2];

/// Reads what [`encode`] wrote; every bound is checked.
pub fn decode(frame: Bytes) -> Result<Frame, FrameError> {
    let mut reader = Reader::new(frame);
    match reader.byte("frame tag")? {
        CONTROL => decode_control(reader.rest()),
        tag @ (ENTRIES | URGENT_ENTRIES) => {
            let count = reader.bounded(MAX_FRAME_BYTES as u64, "entry count")?;
            // A lying count must not reserve more than the bytes at hand could fill.
            let mut entries = Vec::with_capacity((count as usize).min(reader.remaining() / ENTRY_BYTES_MIN));
            for _ in 0..count {
                entries.push(reader.bytes(limits::ENTRY_BYTES_MAX, "entry")?);
            }
            reader.end("entries")?;
            Ok(Frame::Entries { entries, urgent: tag == URGENT_ENTRIES })
        }
        SHARD_MESSAGE => Ok(Frame::Shard(Envelope::decode(reader)?)),
        RANGES => Ok(Frame::Ranges(RangeMessage::decode(reader.rest())?)),
        _ => Err(Malformed::Unknown("frame tag").into()),
    }
}

fn decode_control(bytes: Bytes) -> Result<Frame, FrameError> {
    let control = Control::decode(bytes).map_err(|error| FrameError::Control(error.to_string()))?;
    if let Some(ask) = control.ask {
        return match ask.kind {
            BY_WORDS => Ok(Frame::Ask { id: ask.id, ask: ask.decoded()? }),
            WRITE => {
                let write = ask.write.ok_or(Malformed::Unknown("forwarded write"))?;
                Ok(Frame::Ask { id: ask.id, ask: Ask::Write(Box::new(write_wire::decoded(write)?)) })
            }
            UNREPLICATED => {
                let keys_max = u32::try_from(ask.placement).unwrap_or(u32::MAX);
                Ok(Frame::Ask { id: ask.id, ask: Ask::Unreplicated { keys_max } })
            }
            kind => Ok(Frame::UnknownAsk { id: ask.id, kind }),
        };
    }
    if let Some(answer) = control.answer {
        return Ok(Frame::Answer { id: answer.id, answer: answer.decoded()? });
    }
    if let Some(lease) = control.lease {
        return Ok(Frame::Lease(lease_wire::decoded(&lease)));
    }
    if let Some(message) = control.forwarding {
        return Ok(Frame::Forwarding(forwarding_wire::decoded(message)?));
    }
    if let Some(report) = control.commit {
        return commit_wire::decoded(report).map(Frame::Commit);
    }
    if let Some(report) = control.cache {
        return Ok(Frame::Cache(report));
    }
    if let Some(hello) = control.hello {
        return Ok(Frame::Control(Message::Hello {
            replica: replica(hello.replica)?,
            durable: vector(&hello.durable)?,
            placement: hello.placement,
            journal: hello.journal.map(JournalMessage::decoded).transpose()?,
        }));
    }
    if let Some(have) = control.have {
        return have.decoded().map(Frame::Control);
    }
    match control.want {
        Some(Want { origin, after, resend: true }) => {
            Ok(Frame::Control(Message::Resend { origin: replica(origin)?, after }))
        }
        Some(want) => Ok(Frame::Control(Message::Want { origin: replica(want.origin)?, after: want.after })),
        None => Err(Malformed::Unknown("control message").into()),
    }
}

impl JournalMessage {
    fn of(journal: &JournalState) -> JournalMessage {
        JournalMessage {
            begins_after: pairs(&journal.begins_after),
            paused: journal.paused,
            is_read_only: journal.is_read_only,
        }
    }

    fn decoded(self) -> Result<JournalState, FrameError> {
        Ok(JournalState {
            begins_after: vector(&self.begins_after)?,
            paused: self.paused,
            is_read_only: self.is_read_only,
        })
    }
}

impl Have {
    fn decoded(self) -> Result<Message, FrameError> {
        let digest = <[u8; 16]>::try_from(self.digest.as_slice()).ok().map(u128::from_le_bytes);
        let applied = vector(&self.applied)?;
        let known = triples(&self.known, "known origins")?;
        let watermarks = triples(&self.watermarks, "watermarks")?;
        Ok(Message::Have {
            replica: replica(self.replica)?,
            durable: vector(&self.durable)?,
            placement: self.placement,
            journal: self.journal.map(JournalMessage::decoded).transpose()?,
            applied: digest.map(|digest| Shared { at: applied, digest, placement: self.compared_by }),
            hlc: Hlc(self.hlc),
            heartbeat: HeartbeatTimes {
                sent_ns: self.sent_ns,
                echo: self.echo_ns.map(|ours| (ours, self.held_ns)),
                wall_ms: self.wall_ms,
                standing: self.standing_version.map(|version| Standing { version, age_ms: self.standing_age_ms }),
            },
            known: known.into_iter().map(|(origin, seq, age_ms)| Known { origin, seq, age_ms }).collect(),
            watermarks: watermarks
                .into_iter()
                .map(|(origin, seq, ended_ms)| Watermark { origin, seq, ended_ms })
                .collect(),
        })
    }
}

impl AskMessage {
    fn decoded(self) -> Result<Ask, FrameError> {
        if self.words.is_empty() {
            return Ok(Ask::Rows { keys: self.keys.into() });
        }
        let covers = vector(&self.covers)?;
        let work = Work(vec![self.words].into());
        Ok(Ask::Read { work, covers, fresh_ms: self.fresh_ms, placement: self.placement })
    }
}

impl AnswerMessage {
    fn decoded(self) -> Result<Answer, FrameError> {
        if let Some(why) = self.refused {
            return Ok(Answer::Refused { why });
        }
        if let Some(unreplicated) = self.unreplicated {
            return Ok(Answer::Unreplicated {
                tables: unreplicated.tables.into_iter().map(unreplicated_wire::decoded).collect(),
            });
        }
        if let Some(write_outcome) = self.write_outcome {
            return write_wire::decoded_outcome(write_outcome);
        }
        let applied = vector(&self.applied)?;
        if let Some(bytes) = self.reply {
            let mut reader = Reader::new(bytes);
            let reply = Reply::decode(&mut reader)?;
            reader.end("reply")?;
            return Ok(Answer::Reply { reply, applied, staleness_ms: self.staleness_ms });
        }
        let rows = self.rows.into_iter().map(|bytes| {
            let mut reader = Reader::new(bytes);
            let rows = KeyRows::decode(&mut reader)?;
            reader.end("key rows")?;
            Ok(rows)
        });
        Ok(Answer::Rows { applied, rows: rows.collect::<Result<_, FrameError>>()? })
    }
}

fn pairs(vector: &VersionVector) -> Vec<u64> {
    vector.iter().flat_map(|(replica, seq)| [u64::from(replica.0), seq]).collect()
}

fn vector(pairs: &[u64]) -> Result<VersionVector, FrameError> {
    if pairs.len() % 2 == 1 || pairs.len() > 2 * limits::REPLICAS_MAX {
        return Err(Malformed::OutOfBounds("vector").into());
    }
    pairs.as_chunks::<2>().0.iter().map(|pair| Ok((replica(pair[0])?, pair[1]))).collect()
}

/// Triples of replica, sequence number and another number, out of a flat list; `what` names the list in errors.
fn triples(flat: &[u64], what: &'static str) -> Result<Vec<(ReplicaId, u64, u64)>, FrameError> {
    if !flat.len().is_multiple_of(3) || flat.len() > 3 * limits::REPLICAS_MAX {
        return Err(Malformed::OutOfBounds(what).into());
    }
    flat.as_chunks::<3>().0.iter().map(|three| Ok((replica(three[0])?, three[1], three[2]))).collect()
}

fn replica(id: impl TryInto<u16>) -> Result<ReplicaId, FrameError> {
    id.try_into().map(ReplicaId).map_err(|_| Malformed::OutOfBounds("replica").into())
}

/// Version, replica, sequence, gap, stamp, dependencies and ops at their shortest.
const ENTRY_BYTES_MIN: usize = 14;
const CONTROL: u8 = 1;
const ENTRIES: u8 = 2;
const URGENT_ENTRIES: u8 = 3;
const RANGES: u8 = 4;
pub(crate) const SHARD_MESSAGE: u8 = 5;
/// The kind of a question that does not name its kind: it asks for the reply to a command if it has words, and for rows if not.
const BY_WORDS: u32 = 0;
/// The kind of a question that passes a write on.
const WRITE: u32 = 1;
/// The kind of a question about the asked node's writes that no other region holds; `placement` is how many keys it may name.
const UNREPLICATED: u32 = 2;

#[derive(Clone, PartialEq, prost::Message)]
struct Control {
    #[prost(message, optional, tag = "1")]
    hello: Option<Hello>,
    #[prost(message, optional, tag = "2")]
    have: Option<Have>,
    #[prost(message, optional, tag = "3")]
    want: Option<Want>,
    #[prost(message, optional, tag = "4")]
    ask: Option<AskMessage>,
    #[prost(message, optional, tag = "5")]
    answer: Option<AnswerMessage>,
    #[prost(message, optional, tag = "6")]
    lease: Option<lease_wire::LeaseMessage>,
    #[prost(message, optional, tag = "7")]
    forwarding: Option<forwarding_wire::ForwardingMessage>,
    #[prost(message, optional, tag = "12")]
    commit: Option<commit_wire::CommitMessage>,
    #[prost(message, optional, tag = "15")]
    cache: Option<CacheReport>,
}

/// A question of another region. Earlier releases pass over `kind`, so one other than [`BY_WORDS`] may only be sent to nodes
/// that are known to read it.
#[derive(Clone, PartialEq, prost::Message)]
struct AskMessage {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    keys: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    words: Vec<Bytes>,
    #[prost(uint64, repeated, tag = "4")]
    covers: Vec<u64>,
    #[prost(uint64, optional, tag = "5")]
    fresh_ms: Option<u64>,
    #[prost(uint64, tag = "6")]
    placement: u64,
    #[prost(uint32, tag = "7")]
    kind: u32,
    #[prost(message, optional, tag = "8")]
    write: Option<write_wire::WriteRequestMessage>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct AnswerMessage {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, optional, tag = "2")]
    refused: Option<String>,
    #[prost(uint64, repeated, tag = "3")]
    applied: Vec<u64>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    rows: Vec<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    reply: Option<Bytes>,
    #[prost(uint64, optional, tag = "6")]
    staleness_ms: Option<u64>,
    #[prost(message, optional, tag = "7")]
    write_outcome: Option<write_wire::OutcomeMessage>,
    #[prost(message, optional, tag = "8")]
    unreplicated: Option<unreplicated_wire::UnreplicatedTablesMessage>,
}

/// Vectors are flat lists: replica, sequence, replica, sequence...
#[derive(Clone, PartialEq, prost::Message)]
struct Hello {
    #[prost(uint32, tag = "1")]
    replica: u32,
    #[prost(uint64, repeated, tag = "2")]
    durable: Vec<u64>,
    #[prost(uint64, tag = "3")]
    placement: u64,
    #[prost(message, optional, tag = "4")]
    journal: Option<JournalMessage>,
}

/// A peer that does not send this message does not know state transfer.
#[derive(Clone, PartialEq, prost::Message)]
struct JournalMessage {
    #[prost(uint64, repeated, tag = "1")]
    begins_after: Vec<u64>,
    #[prost(bool, tag = "2")]
    paused: bool,
    #[prost(bool, tag = "3")]
    is_read_only: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Have {
    #[prost(uint32, tag = "1")]
    replica: u32,
    #[prost(uint64, repeated, tag = "2")]
    durable: Vec<u64>,
    #[prost(uint64, repeated, tag = "3")]
    applied: Vec<u64>,
    #[prost(bytes = "vec", tag = "4")]
    digest: Vec<u8>,
    #[prost(fixed64, tag = "5")]
    hlc: u64,
    #[prost(fixed64, tag = "6")]
    sent_ns: u64,
    #[prost(fixed64, optional, tag = "7")]
    echo_ns: Option<u64>,
    #[prost(uint64, tag = "8")]
    held_ns: u64,
    /// Replica, sequence, age in ms, and again.
    #[prost(uint64, repeated, tag = "9")]
    known: Vec<u64>,
    /// The catalogue's version by which the digest's rows were chosen.
    #[prost(uint64, tag = "10")]
    compared_by: u64,
    /// The catalogue's version by which parts of what is durable were left out.
    #[prost(uint64, tag = "11")]
    placement: u64,
    /// The time that the sender's wall clock showed; 0 from a sender that does not tell.
    #[prost(uint64, tag = "12")]
    wall_ms: u64,
    #[prost(message, optional, tag = "13")]
    journal: Option<JournalMessage>,
    /// Replica, sequence, moment in Unix ms, and again; the sender's own among them.
    #[prost(uint64, repeated, tag = "14")]
    watermarks: Vec<u64>,
    /// The sender's version of the catalogue when it last held its lease; from level 12 on.
    #[prost(uint64, optional, tag = "15")]
    standing_version: Option<u64>,
    /// How long ago that was.
    #[prost(uint64, tag = "16")]
    standing_age_ms: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Want {
    #[prost(uint32, tag = "1")]
    origin: u32,
    #[prost(uint64, tag = "2")]
    after: u64,
    #[prost(bool, tag = "3")]
    resend: bool,
}

#[cfg(test)]
mod tests {
    use super::{Frame, decode, encode};
    use bytes::Bytes;
    use lc_core::{Hlc, ReplicaId, VersionVector};
    use lc_repl::{HeartbeatTimes, JournalState, Known, Message, Shared, Standing, Watermark};

    #[test]
    fn control_messages_come_back() {
        let durable: VersionVector = [(ReplicaId(1), 7), (ReplicaId(3), 9)].into_iter().collect();
        for message in [
            Message::Hello { replica: ReplicaId(3), durable: durable.clone(), placement: 8, journal: None },
            Message::Have {
                replica: ReplicaId(1),
                durable: durable.clone(),
                placement: 9,
                journal: Some(JournalState { begins_after: durable.clone(), paused: true, is_read_only: true }),
                applied: Some(Shared { at: durable.clone(), digest: 1 << 100, placement: 7 }),
                hlc: Hlc(99),
                heartbeat: HeartbeatTimes {
                    sent_ns: 5,
                    echo: Some((1 << 60, 7)),
                    wall_ms: 1_800_000_000_000,
                    standing: Some(Standing { version: 4, age_ms: 1 }),
                },
                known: vec![Known { origin: ReplicaId(4), seq: 9, age_ms: 300 }],
                watermarks: vec![Watermark { origin: ReplicaId(1), seq: 8, ended_ms: 1_800_000_000_000 }],
            },
            Message::Have {
                replica: ReplicaId(1),
                durable,
                placement: 9,
                journal: None,
                applied: None,
                hlc: Hlc(99),
                heartbeat: HeartbeatTimes::default(),
                known: Vec::new(),
                watermarks: Vec::new(),
            },
            Message::Want { origin: ReplicaId(2), after: 0 },
            Message::Resend { origin: ReplicaId(2), after: 7 },
        ] {
            assert!(matches!(decode(encode(&message)), Ok(Frame::Control(back)) if back == message), "{message:?}");
        }
    }

    #[test]
    fn entries_come_back_and_a_lying_count_is_refused() {
        let entries: std::sync::Arc<[Bytes]> = vec![Bytes::from_static(b"a"), Bytes::from_static(b"bc")].into();
        for hurry in [false, true] {
            let frame = encode(&Message::Entries { entries: entries.clone(), urgent: hurry });
            let back = decode(frame);
            assert!(
                matches!(back, Ok(Frame::Entries { entries: back, urgent }) if back == entries.to_vec() && urgent == hurry)
            );
        }
        assert!(decode(Bytes::from_static(&[2, 0xff, 0xff, 0x03, 1])).is_err());
        assert!(decode(Bytes::new()).is_err());
    }

    /// Replication stopped for good: a batch of small entries ended in one of the largest, the frame was above what a
    /// link takes, and the same frame was made again for ever.
    #[test]
    fn the_largest_batch_fits_a_frame() {
        let batch_bytes = lc_repl::Settings::default().batch_bytes;
        let small = Bytes::from(vec![0; super::ENTRY_BYTES_MIN]);
        let mut entries = vec![small; batch_bytes / super::ENTRY_BYTES_MIN];
        entries.push(Bytes::from(vec![0; lc_core::limits::ENTRY_BYTES_MAX]));
        let frame = encode(&Message::Entries { entries: entries.into(), urgent: false });
        assert!(frame.len() <= super::MAX_FRAME_BYTES, "{} bytes", frame.len());
        assert!(decode(frame).is_ok());
    }
}
