//! The records in [`StorageId::STATE`]. docs/formats/sql-storage.md describes them.

use bytes::{Buf, BufMut, Bytes};
use lc_sql_types::{Error, Result, SqlState};

use crate::{Change, LockName, Partition, StorageId};

/// The first bytes of keys.
pub(crate) const COMMIT: u8 = b'c';
pub(crate) const GARBAGE: u8 = b'g';
pub(crate) const ID_COUNTER: u8 = b'i';
pub(crate) const SCHEMA_LIST: u8 = b'l';
pub(crate) const SEQUENCE_MOVE: u8 = b'm';
pub(crate) const SEQUENCE: u8 = b's';

/// The entry that has last written this record has last changed the schema.
pub(crate) const LAST_DDL: &[u8] = b"d";

/// The first byte of each value.
pub(crate) const FORMAT: u8 = 1;
/// The value under a [`GARBAGE`] key.
pub(crate) const MARKER: &[u8] = &[FORMAT];

pub(crate) type StateKey = [u8; 9];

pub(crate) fn key(tag: u8, number: u64) -> StateKey {
    let mut key = [tag; 9];
    key[1..].copy_from_slice(&number.to_be_bytes());
    key
}

pub(crate) fn number_of(key: &[u8]) -> Result<u64> {
    StateKey::try_from(key).map(|[_, number @ ..]| u64::from_be_bytes(number)).map_err(|_| unreadable())
}

pub(crate) fn change<'a>(partition: Partition, key: &'a [u8], value: Option<&'a [u8]>) -> Change<'a> {
    Change { storage: StorageId::STATE.in_partition(partition), key, value }
}

pub(crate) fn lock(partition: Partition, key: &[u8]) -> LockName {
    LockName::key(StorageId::STATE.in_partition(partition), key)
}

/// Makes a partition take part in the commit of a transaction that may have no other lock there.
pub(crate) fn writer_lock(partition: Partition) -> LockName {
    lock(partition, b"w")
}

/// Orders the serializable transactions of a partition with those of several.
pub(crate) fn validation_lock(partition: Partition) -> LockName {
    lock(partition, b"v")
}

/// The position of a sequence.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SequenceState {
    /// The last value, or the next one.
    pub value: i64,
    /// Whether `value` is used up.
    pub is_called: bool,
}

impl SequenceState {
    pub(crate) fn encode(self) -> Vec<u8> {
        [&[FORMAT][..], &self.value.to_be_bytes(), &[u8::from(self.is_called)]].concat()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<SequenceState> {
        let mut fields = fields_of(bytes, 9)?;
        Ok(SequenceState { value: fields.get_i64(), is_called: fields.get_u8() != 0 })
    }
}

/// Identifies a commit whose client may have to ask another primary for its outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CommitId {
    /// Random, and the same for all commits of a session.
    pub session: u128,
    /// Never lower than that of the session's earlier commits.
    pub number: u64,
}

impl CommitId {
    /// The numbers that one request takes: more than the commits that fit into a message.
    pub const PER_REQUEST: u64 = 1 << 22;

    pub(crate) fn key(self) -> Vec<u8> {
        [&[COMMIT][..], &self.session.to_be_bytes()].concat()
    }
}

/// What is known of one session's commits.
#[derive(Default)]
pub(crate) struct CommitRecord {
    pub written_ms: u64,
    /// Commits with a lower number are refused.
    pub fence: u64,
    /// The number and the reply of the last commit.
    pub last: Option<(u64, Bytes)>,
}

impl CommitRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = vec![FORMAT];
        out.put_u64(self.written_ms);
        out.put_u64(self.fence);
        if let Some((number, reply)) = &self.last {
            out.put_u64(*number);
            out.put_slice(reply);
        }
        out
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<CommitRecord> {
        let mut fields = fields_of(bytes, 16)?;
        let (written_ms, fence) = (fields.get_u64(), fields.get_u64());
        Ok(CommitRecord { written_ms, fence, last: (fields.len() >= 8).then(|| (fields.get_u64(), fields)) })
    }
}

fn fields_of(mut bytes: Bytes, length_min: usize) -> Result<Bytes> {
    if bytes.len() > length_min && bytes.get_u8() == FORMAT { Ok(bytes) } else { Err(unreadable()) }
}

pub(crate) fn unreadable() -> Error {
    Error::new(SqlState::DATA_CORRUPTED, "an internal record of the database is corrupt, or from a later release")
}
