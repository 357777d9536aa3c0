//! The bytes of forwarded writes and their outcomes.

use bytes::Bytes;
use lc_core::limits;
use lc_core::wire::{Malformed, Reader, put_bytes};
use lc_db::across::Role;
use lc_db::{ForwardedWrite, LockRequest, Lookups, Reply, ReplyLimits};
use prost::Message;

use super::{Answer, ForwardOutcome, FrameError, Intent, Target, WriteRequest, encoded, pairs, vector};

pub(super) fn of(request: &WriteRequest) -> WriteRequestMessage {
    let WriteRequest { write, asker, settled_below, repeated_to, asked_ms, is_lost, is_noted, attempt, .. } = request;
    WriteRequestMessage {
        commands: write.commands.iter().map(|words| encode_command(words)).collect(),
        is_transaction: write.is_transaction,
        watched: write.watched.iter().map(|(key, _)| key.clone()).collect(),
        states: write.watched.iter().map(|(_, state)| Bytes::copy_from_slice(&state.to_le_bytes())).collect(),
        ack: write.ack.map(|ack| ack.to_string()),
        id: write.id.clone(),
        is_limited: write.is_limited,
        has_waited: write.has_waited,
        seen: pairs(&write.seen),
        asker: *asker,
        settled_below: *settled_below,
        repeated_to: *repeated_to,
        asked_ms: *asked_ms,
        is_lost: *is_lost,
        is_noted: *is_noted,
        attempt: *attempt,
        first_sent_ms: request.first_sent_ms,
        target_process: request.target.map(|target| target.process),
        target_version: request.target.map_or(0, |target| target.version),
        after: request.after,
        intent: request.intent as u32,
        anchor: write.anchor.clone(),
        lock: write.lock.as_deref().map(LockRequest::encode),
        across: write.across.as_deref().map(Role::encode),
        stand_ins: write.stand_ins.clone(),
        reply_elements_max: write.reply_limits.map(|limits| limits.elements_max as u64),
        reply_bytes_max: write.reply_limits.map(|limits| limits.bytes_max as u64),
    }
}

/// The bytes of a [`CommandMessage`]. Cloning a million elements into that message would take several times as long.
fn encode_command(words: &[Bytes]) -> Bytes {
    /// Field 1, with a length.
    const WORD_TAG: u8 = 1 << 3 | 2;
    let mut encoded = Vec::with_capacity(words.iter().map(|word| word.len() + 5).sum());
    for word in words {
        encoded.push(WORD_TAG);
        put_bytes(&mut encoded, word);
    }
    encoded.into()
}

pub(super) fn decoded(message: WriteRequestMessage) -> Result<WriteRequest, FrameError> {
    if message.watched.len() != message.states.len() {
        return Err(Malformed::OutOfBounds("watched keys").into());
    }
    let state = |bytes: &Bytes| <[u8; 16]>::try_from(bytes.as_ref()).map(u128::from_le_bytes);
    let watched = message.watched.into_iter().zip(&message.states).map(|(key, bytes)| {
        let state = state(bytes).map_err(|_| Malformed::OutOfBounds("state of a watched key"))?;
        Ok((key, state))
    });
    let ack = message.ack.map(|ack| ack.parse().map_err(|_| Malformed::Unknown("ack"))).transpose()?;
    let commands = message.commands.into_iter().map(|command| CommandMessage::decode(command).map(|it| it.words));
    let commands = commands.collect::<Result<Vec<_>, _>>().map_err(|error| FrameError::Control(error.to_string()))?;
    let size = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let limits = message.reply_elements_max.map(size).zip(message.reply_bytes_max.map(size));
    let write = ForwardedWrite {
        stand_ins: message.stand_ins,
        reply_limits: limits.map(|(elements_max, bytes_max)| ReplyLimits { elements_max, bytes_max }),
        commands: commands.into(),
        is_transaction: message.is_transaction,
        watched: watched.collect::<Result<_, Malformed>>()?,
        ack,
        id: message.id,
        is_limited: message.is_limited,
        has_waited: message.has_waited,
        seen: vector(&message.seen)?,
        anchor: message.anchor,
        lock: message.lock.map(LockRequest::decode).transpose()?.map(Box::new),
        across: message.across.map(Role::decode).transpose()?.map(Box::new),
    };
    let WriteRequestMessage { asker, settled_below, repeated_to, asked_ms, is_lost, is_noted, attempt, .. } = message;
    let intents = [Intent::Execute, Intent::Confirm, Intent::Cancel];
    Ok(WriteRequest {
        write,
        asker,
        settled_below,
        repeated_to,
        asked_ms,
        is_lost,
        is_noted,
        attempt,
        first_sent_ms: message.first_sent_ms,
        target: message.target_process.map(|process| Target { process, version: message.target_version }),
        after: message.after,
        intent: *intents.get(message.intent as usize).ok_or(Malformed::Unknown("intent"))?,
    })
}

pub(super) fn of_outcome(by: u64, outcome: &ForwardOutcome) -> OutcomeMessage {
    let message = OutcomeMessage { by, ..OutcomeMessage::default() };
    match outcome {
        ForwardOutcome::Reply { reply, entry, held_by, lookups } => OutcomeMessage {
            reply: Some(encoded(|out| reply.encode(out))),
            entry: pairs(entry),
            held_by: (*held_by).into(),
            hits: lookups.hits,
            misses: lookups.misses,
            ..message
        },
        ForwardOutcome::NotHere { why, attempt } => {
            OutcomeMessage { not_here: Some(why.clone()), attempt: *attempt, ..message }
        }
        ForwardOutcome::Unknown => message,
    }
}

pub(super) fn decoded_outcome(message: OutcomeMessage) -> Result<Answer, FrameError> {
    let outcome = match (message.reply, message.not_here) {
        (Some(bytes), _) => {
            let mut reader = Reader::new(bytes);
            let reply = Reply::decode(&mut reader)?;
            reader.end("reply")?;
            let held_by = message.held_by.min(limits::REPLICAS_MAX as u32) as u16;
            let lookups = Lookups { hits: message.hits, misses: message.misses };
            ForwardOutcome::Reply { reply, entry: vector(&message.entry)?, held_by, lookups }
        }
        (None, Some(why)) => ForwardOutcome::NotHere { why, attempt: message.attempt },
        (None, None) => ForwardOutcome::Unknown,
    };
    Ok(Answer::ForwardOutcome { by: message.by, outcome })
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct WriteRequestMessage {
    /// Each is an encoded [`CommandMessage`].
    #[prost(bytes = "bytes", repeated, tag = "1")]
    commands: Vec<Bytes>,
    #[prost(bool, tag = "2")]
    is_transaction: bool,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    watched: Vec<Bytes>,
    /// For each watched key 16 bytes.
    #[prost(bytes = "bytes", repeated, tag = "4")]
    states: Vec<Bytes>,
    #[prost(string, optional, tag = "5")]
    ack: Option<String>,
    #[prost(fixed64, tag = "6")]
    asker: u64,
    #[prost(uint64, tag = "7")]
    settled_below: u64,
    #[prost(fixed64, optional, tag = "8")]
    repeated_to: Option<u64>,
    #[prost(bytes = "bytes", optional, tag = "9")]
    id: Option<Bytes>,
    /// The vector that the asking node had applied when it began to watch, as pairs.
    #[prost(uint64, repeated, tag = "10")]
    seen: Vec<u64>,
    #[prost(uint64, tag = "11")]
    asked_ms: u64,
    #[prost(bool, tag = "13")]
    is_lost: bool,
    #[prost(bool, tag = "14")]
    is_noted: bool,
    #[prost(uint32, tag = "12")]
    attempt: u32,
    #[prost(uint64, tag = "15")]
    first_sent_ms: u64,
    #[prost(fixed64, optional, tag = "16")]
    target_process: Option<u64>,
    #[prost(uint64, tag = "17")]
    target_version: u64,
    #[prost(uint64, optional, tag = "18")]
    after: Option<u64>,
    #[prost(uint32, tag = "19")]
    intent: u32,
    #[prost(bool, tag = "20")]
    has_waited: bool,
    #[prost(bytes = "bytes", optional, tag = "21")]
    anchor: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "22")]
    lock: Option<Bytes>,
    #[prost(bool, tag = "30")]
    is_limited: bool,
    #[prost(bytes = "bytes", optional, tag = "31")]
    across: Option<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "40")]
    stand_ins: Vec<Bytes>,
    #[prost(uint64, optional, tag = "41")]
    reply_elements_max: Option<u64>,
    #[prost(uint64, optional, tag = "42")]
    reply_bytes_max: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct CommandMessage {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    words: Vec<Bytes>,
}

/// Neither a reply nor a reason: the outcome is unknown.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct OutcomeMessage {
    #[prost(fixed64, tag = "1")]
    by: u64,
    #[prost(bytes = "bytes", optional, tag = "2")]
    reply: Option<Bytes>,
    #[prost(uint64, repeated, tag = "3")]
    entry: Vec<u64>,
    #[prost(uint32, tag = "4")]
    held_by: u32,
    #[prost(uint64, tag = "40")]
    hits: u64,
    #[prost(uint64, tag = "41")]
    misses: u64,
    #[prost(string, optional, tag = "5")]
    not_here: Option<String>,
    #[prost(uint32, tag = "6")]
    attempt: u32,
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{ReplicaId, VersionVector};
    use lc_db::{ForwardedWrite, Reply};
    use lc_policy::Ack;

    use super::super::{
        Answer, Ask, ForwardOutcome, Frame, Intent, Target, WriteRequest, decode, encode_answer, encode_ask,
    };

    #[test]
    fn a_write_and_its_outcome_come_back() {
        let words = |text: &str| text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let write = ForwardedWrite {
            seen: [(ReplicaId(1), 300)].into_iter().collect(),
            commands: vec![words("INCR orders:1"), words("SET orders:2 x")].into(),
            is_transaction: true,
            watched: vec![(Bytes::from_static(b"orders:1"), 1 << 100)],
            ack: Some(Ack::Regions(2)),
            id: Some(Bytes::from_static(b"order-7")),
            has_waited: true,
            stand_ins: vec![Bytes::from_static(b":")],
            reply_limits: Some(lc_db::ReplyLimits { elements_max: 5, bytes_max: 1 << 30 }),
            anchor: Some(Bytes::from_static(b"orders:2")),
            ..ForwardedWrite::default()
        };
        let request = WriteRequest {
            write,
            asker: 7,
            settled_below: 40,
            repeated_to: Some(0),
            asked_ms: 900,
            is_lost: true,
            is_noted: true,
            attempt: 3,
            first_sent_ms: 1_800_000_000_000,
            target: Some(Target { process: 5, version: 12 }),
            after: Some(39),
            intent: Intent::Cancel,
        };
        let ask = Ask::Write(Box::new(request));
        let Ok(Frame::Ask { id: 41, ask: read }) = decode(encode_ask(41, &ask)) else { panic!("an ask") };
        assert_eq!(read, ask);
        let entry: VersionVector = [(ReplicaId(2), 9)].into_iter().collect();
        for outcome in [
            ForwardOutcome::Reply {
                reply: Reply::Int(3),
                entry,
                held_by: 2,
                lookups: lc_db::Lookups { hits: 4, misses: 1 },
            },
            ForwardOutcome::NotHere { why: "eu-west is the primary".to_owned(), attempt: 3 },
            ForwardOutcome::Unknown,
        ] {
            let answer = Answer::ForwardOutcome { by: 5, outcome };
            let Ok(Frame::Answer { id: 41, answer: read }) = decode(encode_answer(41, &answer)) else { panic!("one") };
            assert_eq!(read, answer);
        }
    }
}
