//! The messages on a channel, as `docs/formats/sql-forwarding.md` describes them.

use bytes::{Buf, BufMut, Bytes};
use lc_sql::Session;
use lc_sql_txn::CommitId;

use crate::backend::Phase;

/// A longer receipt is left out: it would be written with every commit, and is read only after a failover.
const RECEIPT_BYTES_MAX: usize = 16 << 10;

const PHASES: [Phase; 6] =
    [Phase::Ready, Phase::Extended, Phase::Skipping, Phase::Ending, Phase::SimpleCopy, Phase::ExtendedCopy];

pub(super) enum Message {
    /// To the primary: the client's messages. Its commits are numbered from `id.number + 1`. `state` is empty if the
    /// session is there already.
    Request {
        id: CommitId,
        phase: Phase,
        state: Bytes,
        input: Bytes,
    },
    /// To the primary: refuse the commits up to this one from now on, and return the last that succeeded.
    Resolve(CommitId),
    /// To the primary: a message of this kind was withheld, and its client has got an error.
    Fail(u8),
    /// Replies for the client. More will follow.
    Page(Bytes),
    Done(Done),
    /// The client's last replies.
    Closed(Bytes),
    /// The number and the receipt of the session's last commit, or 0.
    Resolved(u64, Bytes),
}

/// The end of a request, or its progress at a commit.
pub(super) struct Done {
    pub phase: Phase,
    pub has_transaction: bool,
    pub has_resources: bool,
    /// The input that was handled. If there is more, the client's node must route it again.
    pub consumed: usize,
    pub state: Bytes,
    pub output: Bytes,
}

/// What the client's node needs in order to continue if the reply to this commit is lost.
pub(crate) fn receipt(session: &Session, phase: Phase, consumed: usize, output: &[u8]) -> Bytes {
    let Some(state) = session.export_for_commit() else { return Bytes::new() };
    let (state, output) = (state.into(), Bytes::copy_from_slice(output));
    let done = Done { phase, has_transaction: false, has_resources: session.has_resources(), consumed, state, output };
    Some(Message::Done(done).encode()).filter(|bytes| bytes.len() <= RECEIPT_BYTES_MAX).unwrap_or_default()
}

impl Message {
    pub fn encode(&self) -> Bytes {
        let id_bytes = |id: &CommitId| [&id.session.to_be_bytes()[..], &id.number.to_be_bytes()].concat();
        let (tag, head, state, rest): (u8, Vec<u8>, &[u8], &[u8]) = match self {
            Message::Request { id, phase, state, input } => {
                (1, [id_bytes(id), vec![*phase as u8]].concat(), state, input)
            }
            Message::Resolve(id) => (2, id_bytes(id), &[], &[]),
            Message::Fail(kind) => (7, vec![*kind], &[], &[]),
            Message::Page(output) => (3, Vec::new(), &[], output),
            Message::Done(done) => {
                let mut head = vec![done.phase as u8, done.has_transaction.into(), done.has_resources.into()];
                head.put_u32(done.consumed as u32);
                (4, head, &done.state, &done.output)
            }
            Message::Closed(output) => (5, Vec::new(), &[], output),
            Message::Resolved(number, receipt) => (6, number.to_be_bytes().into(), &[], receipt),
        };
        [&[tag][..], &(state.len() as u32).to_be_bytes(), state, &head, rest].concat().into()
    }

    pub fn decode(mut bytes: Bytes) -> Option<Message> {
        let (tag, length) = (bytes.try_get_u8().ok()?, bytes.try_get_u32().ok()? as usize);
        let state = (length <= bytes.len()).then(|| bytes.split_to(length))?;
        let id = |it: &mut Bytes| Some(CommitId { session: it.try_get_u128().ok()?, number: it.try_get_u64().ok()? });
        let phase = |it: &mut Bytes| PHASES.get(usize::from(it.try_get_u8().ok()?)).copied();
        Some(match tag {
            1 => Message::Request { id: id(&mut bytes)?, phase: phase(&mut bytes)?, state, input: bytes },
            2 => Message::Resolve(id(&mut bytes)?),
            3 => Message::Page(bytes),
            4 => Message::Done(Done {
                phase: phase(&mut bytes)?,
                has_transaction: bytes.try_get_u8().ok()? != 0,
                has_resources: bytes.try_get_u8().ok()? != 0,
                consumed: bytes.try_get_u32().ok()? as usize,
                state,
                output: bytes,
            }),
            5 => Message::Closed(bytes),
            6 => Message::Resolved(bytes.try_get_u64().ok()?, bytes),
            7 => Message::Fail(bytes.try_get_u8().ok()?),
            _ => return None,
        })
    }
}
