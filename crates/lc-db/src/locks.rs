//! The locks that transactions over several primaries hold on keys.
//!
//! The locks of a table are the fields of one hidden hash, so they replicate, fail over and restart like any record. Only
//! a key's primary changes that key's field. `docs/formats/locks.md` has the bytes.

use bytes::Bytes;
use lc_core::limits::{ENTRY_BYTES_MAX, KEY_BYTES_MAX};
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Hlc, NodeId};
use lc_crdt::{Kind, Op};
use lc_policy::{KeyClass, Table, Writers};

use crate::coordination::Isolation;
use crate::forwarded_write::shown;
use crate::{Error, Reply, Txn, View};

/// Whether a lock admits other holders.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LockMode {
    /// For reading. Other readers are admitted.
    Shared,
    /// For writing.
    Exclusive,
}

/// One attempt of a transaction. An attempt commits at most once, and never after it was aborted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AttemptId {
    /// The coordinator.
    pub node: NodeId,
    /// The random number of the coordinator's process.
    pub process: u64,
    /// The attempt's number in that process.
    pub number: u64,
}

/// When a request first arrived; the older request is the smaller. A wrong clock changes only which request goes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Arrival {
    /// Unix ms.
    pub ms: u64,
    /// The node at which it arrived.
    pub node: NodeId,
    /// Orders the arrivals at that node.
    pub serial: u64,
}

/// An attempt that holds or requests a lock.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LockHolder {
    /// The attempt.
    pub attempt: AttemptId,
    /// The arrival of its transaction, which is the same for all attempts.
    pub arrival: Arrival,
    /// The table whose failover determines whether the attempt's entry is kept.
    pub anchor: String,
    /// The coordinator's catalogue version at the start of the attempt.
    pub version: u64,
    /// Set if the coordinator is in another shard, to which `attempt.node` and `version` then belong.
    pub foreign: Option<ForeignHolder>,
}

/// What a lock stores about an attempt of another shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForeignHolder {
    /// The [stand-in](crate::across::stand_in) whose primary knows the attempt's outcome.
    pub anchor: Bytes,
    /// The timestamp of the lock's entry; 0 in a request.
    pub grant: Hlc,
}

/// The lock on one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lock {
    /// The mode of all holders.
    pub mode: LockMode,
    /// At least one.
    pub holders: Vec<LockHolder>,
}

/// A coordinator's request to lock keys of one primary.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LockRequest {
    /// The attempt.
    pub holder: LockHolder,
    /// Each key once.
    pub keys: Vec<(Bytes, LockMode)>,
    /// True if the attempt requests no other locks. It then blocks nobody while it waits, so it may wait for any holder.
    pub is_sole: bool,
}

impl LockMode {
    /// Whether the two modes exclude each other.
    pub fn conflicts_with(self, other: LockMode) -> bool {
        self.max(other) == LockMode::Exclusive
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<LockMode, Malformed> {
        match reader.byte("lock mode")? {
            0 => Ok(LockMode::Shared),
            1 => Ok(LockMode::Exclusive),
            _ => Err(Malformed::Unknown("lock mode")),
        }
    }
}

impl LockHolder {
    pub(crate) fn grant(&self) -> Option<Hlc> {
        self.foreign.as_ref().map(|foreign| foreign.grant)
    }

    pub(crate) fn encode(&self, is_across: bool, out: &mut Vec<u8>) {
        let LockHolder { attempt, arrival, anchor, version, foreign } = self;
        put_varint(out, attempt.node.0.into());
        out.extend_from_slice(&attempt.process.to_le_bytes());
        [attempt.number, arrival.ms, arrival.serial, *version].into_iter().for_each(|number| put_varint(out, number));
        put_bytes(out, anchor.as_bytes());
        if is_across {
            put_bytes(out, foreign.as_ref().map_or(&[], |foreign| &foreign.anchor));
            foreign.iter().for_each(|foreign| put_varint(out, foreign.grant.0));
        }
    }

    pub(crate) fn decode(reader: &mut Reader, is_across: bool) -> Result<LockHolder, Malformed> {
        let node = NodeId(reader.bounded(u16::MAX.into(), "coordinator")? as u16);
        let attempt = AttemptId { node, process: reader.fixed_u64("process")?, number: reader.varint("attempt")? };
        let arrival = Arrival { ms: reader.varint("arrival")?, node, serial: reader.varint("arrival")? };
        let version = reader.varint("catalogue version")?;
        let anchor = String::from_utf8_lossy(&reader.bytes(KEY_BYTES_MAX, "anchor table")?).into_owned();
        let foreign = match is_across.then(|| reader.bytes(KEY_BYTES_MAX, "anchor")).transpose()? {
            Some(anchor) if !anchor.is_empty() => Some(ForeignHolder { anchor, grant: Hlc(reader.varint("grant")?) }),
            _ => None,
        };
        Ok(LockHolder { attempt, arrival, anchor, version, foreign })
    }
}

impl Lock {
    /// Whether this attempt is a holder.
    pub fn is_held_by(&self, attempt: AttemptId) -> bool {
        self.holders.iter().any(|holder| holder.attempt == attempt)
    }

    /// Whether a command of `attempt`, or of no transaction, must wait before it uses the key in this mode.
    pub fn blocks(&self, mode: LockMode, attempt: Option<AttemptId>) -> bool {
        self.mode.conflicts_with(mode) && self.holders.iter().any(|holder| Some(holder.attempt) != attempt)
    }

    /// Whether `attempt` can become a holder, or is one.
    pub fn admits(&self, mode: LockMode, attempt: AttemptId) -> bool {
        self.is_held_by(attempt) || self.has_space_for(mode)
    }

    /// Whether a further attempt can become a holder.
    pub fn has_space_for(&self, mode: LockMode) -> bool {
        !self.mode.conflicts_with(mode) && self.holders.len() < HOLDERS_MAX
    }

    /// Whether an attempt of another shard is a holder.
    pub fn is_across(&self) -> bool {
        self.holders.iter().any(|holder| holder.foreign.is_some())
    }

    fn encode(&self) -> Vec<u8> {
        let is_across = self.is_across();
        let mut out = vec![version(is_across), self.mode as u8];
        put_varint(&mut out, self.holders.len() as u64);
        self.holders.iter().for_each(|holder| holder.encode(is_across, &mut out));
        out
    }

    fn decode(bytes: Bytes) -> Result<Lock, Malformed> {
        let (mut reader, is_across) = after_version(bytes, "version of a lock")?;
        let mode = LockMode::decode(&mut reader)?;
        let count = reader.bounded(HOLDERS_MAX as u64, "lock holders")?;
        let holders = (0..count).map(|_| LockHolder::decode(&mut reader, is_across)).collect::<Result<_, _>>()?;
        reader.end("lock")?;
        Ok(Lock { mode, holders })
    }
}

impl LockRequest {
    /// The bytes of the request in a frame.
    pub fn encode(&self) -> Bytes {
        let is_across = self.holder.foreign.is_some();
        let mut out = vec![version(is_across), self.is_sole.into()];
        self.holder.encode(is_across, &mut out);
        put_varint(&mut out, self.keys.len() as u64);
        for (key, mode) in &self.keys {
            put_bytes(&mut out, key);
            out.push(*mode as u8);
        }
        out.into()
    }

    /// Reads the output of [`LockRequest::encode`].
    pub fn decode(bytes: Bytes) -> Result<LockRequest, Malformed> {
        let (mut reader, is_across) = after_version(bytes, "version of a lock request")?;
        let is_sole = reader.bounded(1, "flags of a lock request")? == 1;
        let (holder, mut keys) = (LockHolder::decode(&mut reader, is_across)?, Vec::new());
        for _ in 0..reader.bounded(ENTRY_BYTES_MAX as u64, "keys to lock")? {
            keys.push((reader.bytes(KEY_BYTES_MAX, "key to lock")?, LockMode::decode(&mut reader)?));
        }
        reader.end("lock request")?;
        Ok(LockRequest { holder, keys, is_sole })
    }

    /// Adds the attempt to the holders of each key. The reply is the catalogue version of the last failover: a coordinator
    /// that does not know of that failover may still have discarded writes in its copy of the keys.
    pub(crate) fn run(&self, txn: &mut Txn<'_>) -> Result<Reply, Error> {
        let tables = txn.tables().ok_or_else(|| Error::NoHome("no table has a home any more".to_owned()))?;
        for (key, mode) in &self.keys {
            txn.lock(key, *mode, &self.holder)?;
        }
        Ok(Reply::Int(tables.placement_version() as i64))
    }
}

impl View<'_> {
    /// The lock on a key. Only keys with a home have locks.
    pub fn lock_on(&self, key: &[u8]) -> Result<Option<Lock>, Error> {
        match self.tables().filter(|_| self.may_have_locks()).map(|tables| tables.of_key(key)) {
            Some(table) if table.policy.writers != Writers::Any => self.lock_in(&table.locks_key(), key),
            _ => Ok(None),
        }
    }

    fn lock_in(&self, locks_key: &[u8], key: &[u8]) -> Result<Option<Lock>, Error> {
        // A view of its own, so that the lookup is not counted as a client's.
        let value = self.leaving_out(&[]).field(locks_key, &field_of(key))?;
        value.map(Lock::decode).transpose().map_err(|malformed| Error::Rows(malformed.into()))
    }

    /// Every locked key of a table, with its lock.
    pub fn locks_of(&self, table: &Table) -> Result<Vec<(Bytes, Lock)>, Error> {
        let decoded = |(field, value): (Bytes, Bytes)| Ok((field.slice(field.len().min(1)..), Lock::decode(value)?));
        let fields = self.pairs(&table.locks_key())?.into_iter().filter(|(field, _)| field.first() != Some(&DECISION));
        fields.map(decoded).collect::<Result<_, Malformed>>().map_err(|malformed| Error::Rows(malformed.into()))
    }

    /// The position of the first key, from `from` on, that another shard's transaction has locked for writing.
    pub fn first_locked_across(&self, keys: &[impl AsRef<[u8]>], from: usize) -> Result<Option<usize>, Error> {
        let Some(tables) = self.tables().filter(|tables| tables.shard().is_some() && self.may_have_locks()) else {
            return Ok(None);
        };
        for (at, key) in keys.iter().map(AsRef::as_ref).enumerate().skip(from) {
            let table = tables.of_key(key);
            if table.policy.writers != Writers::Any
                && let Some(lock) = self.element_text(&table.locks_key(), Kind::Hash, &field_of(key))?
                && Lock::decode(lock).is_ok_and(|lock| lock.is_across() && lock.mode == LockMode::Exclusive)
            {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// Fails if another transaction has locked one of these keys for writing, unless this view ignores locks.
    pub(crate) fn check_readable(&self, keys: &[&[u8]]) -> Result<(), Error> {
        if self.isolation() == Isolation::Weak { Ok(()) } else { self.check_unlocked(keys, LockMode::Shared) }
    }

    /// Fails if another transaction has locked one of these keys against this use.
    pub fn check_unlocked(&self, keys: &[&[u8]], mode: LockMode) -> Result<(), Error> {
        if !self.may_have_locks() {
            return Ok(());
        }
        keys.iter().try_for_each(|key| match self.lock_on(key) {
            Ok(Some(lock)) if lock.blocks(mode, self.attempt()) => Err(locked(key)),
            Ok(_) => Ok(()),
            // The locks are being fetched after a rollback.
            Err(error) => Err(Error::NoHome(format!("{error}; the command was not executed"))),
        })
    }
}

impl Txn<'_> {
    /// Adds a holder to a key's lock, unless it is one. Returns its grant if it belongs to another shard.
    pub(crate) fn lock(&mut self, key: &[u8], mode: LockMode, holder: &LockHolder) -> Result<Option<Hlc>, Error> {
        let mut lock = match self.view().lock_on(key)? {
            Some(lock) if !lock.admits(mode, holder.attempt) => return Err(locked(key)),
            Some(lock) => lock,
            None => Lock { mode, holders: Vec::new() },
        };
        if let Some(tables) = self.catalogue.filter(|_| !lock.is_held_by(holder.attempt)) {
            let foreign = holder.foreign.clone().map(|foreign| ForeignHolder { grant: self.stamp().hlc, ..foreign });
            lock.holders.push(LockHolder { foreign, ..holder.clone() });
            self.put_element(&tables.of_key(key).locks_key(), Kind::Hash, &field_of(key), &lock.encode())?;
        }
        Ok(lock.holders.iter().find(|it| it.attempt == holder.attempt).and_then(LockHolder::grant))
    }

    /// Removes an attempt from the holders of a key's lock, and returns it. `locks_key` is that of the table in which it
    /// was locked.
    pub fn unlock(&mut self, locks_key: &[u8], key: &[u8], attempt: AttemptId) -> Result<Option<LockHolder>, Error> {
        let Some(mut lock) = self.view().lock_in(locks_key, key)?.filter(|lock| lock.is_held_by(attempt)) else {
            return Ok(None);
        };
        let holder = lock.holders.extract_if(.., |holder| holder.attempt == attempt).last();
        match lock.holders.is_empty() {
            true => self.remove_element(locks_key, Kind::Hash, &field_of(key)),
            false => self.put_element(locks_key, Kind::Hash, &field_of(key), &lock.encode()),
        }
        .map(|_| holder)
    }
}

/// Whether a restore keeps this field of a hash of locks. Decision records and the write locks of other shards' attempts
/// complete their transactions. No attempt is running any more, so all other locks are needless.
pub fn outlives_restore(field: &[u8], value: &[u8]) -> bool {
    field.first() == Some(&DECISION) || value.starts_with(&[VERSION_ACROSS, LockMode::Exclusive as u8])
}

/// The key that this field of a hash of locks keeps locked for a write of another shard's attempt.
pub fn key_locked_across_shards<'a>(field: &'a [u8], value: &[u8]) -> Option<&'a [u8]> {
    field.strip_prefix(&[WHOLE_KEY]).filter(|_| outlives_restore(field, value))
}

/// The key whose lock an op changes, and whether another shard's attempt then has it for a write.
pub fn lock_across_shards(op: &Op) -> Option<(&[u8], bool)> {
    let (at, is_locked) = match op {
        Op::Put { at, value, .. } => (at, outlives_restore(&at.field, value)),
        Op::Remove { at, .. } => (at, false),
        _ => return None,
    };
    at.field.strip_prefix(&[WHOLE_KEY]).filter(|_| KeyClass::of(&at.key) == KeyClass::Locks).map(|key| (key, is_locked))
}

fn version(is_across: bool) -> u8 {
    if is_across { VERSION_ACROSS } else { VERSION }
}

fn after_version(bytes: Bytes, what: &'static str) -> Result<(Reader, bool), Malformed> {
    let (is_across, mut reader) = (bytes.first() == Some(&VERSION_ACROSS), Reader::new(bytes));
    reader.version(version(is_across), what).map(|()| (reader, is_across))
}

/// The name of a lock: a scope, and the address in that scope.
fn field_of(key: &[u8]) -> Vec<u8> {
    [&[WHOLE_KEY], key].concat()
}

fn locked(key: &[u8]) -> Error {
    Error::NoHome(format!("a transaction has locked {}; the command was not executed, retry", shown(key)))
}

const VERSION: u8 = 1;
/// From level 14 on, if a holder belongs to another shard.
const VERSION_ACROSS: u8 = 2;
/// The scope of a lock. Values above [`DECISION`] are reserved for locks on single elements.
const WHOLE_KEY: u8 = 0;
/// In place of a scope: the field is a [`crate::across::Decision`].
pub(crate) const DECISION: u8 = 1;
/// Every change of a lock writes all its holders, so further readers wait.
const HOLDERS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::NodeId;

    use super::LockMode::{Exclusive, Shared};
    use super::{Arrival, AttemptId, HOLDERS_MAX, Lock, LockHolder, LockRequest};

    fn holder(number: u64) -> LockHolder {
        let node = NodeId(2);
        let (attempt, arrival) = (AttemptId { node, process: 7, number }, Arrival { ms: 300, node, serial: 4 });
        LockHolder { attempt, arrival, anchor: "t".to_owned(), version: 9, foreign: None }
    }

    #[test]
    fn the_bytes_of_a_lock_are_fixed() {
        let lock = Lock { mode: Exclusive, holders: vec![holder(5)] };
        let bytes = b"\x01\x01\x01\x02\x07\0\0\0\0\0\0\0\x05\xac\x02\x04\x09\x01t";
        assert_eq!(lock.encode(), bytes);
        assert_eq!(Lock::decode(Bytes::from_static(bytes)), Ok(lock));
        assert!((0..bytes.len()).all(|length| Lock::decode(Bytes::from_static(&bytes[..length])).is_err()));
    }

    #[test]
    fn a_request_survives_encoding() {
        let keys = vec![(Bytes::from_static(b"t:1"), Shared), (Bytes::from_static(b"t:2"), Exclusive)];
        let request = LockRequest { holder: holder(5), keys, is_sole: true };
        assert_eq!(LockRequest::decode(request.encode()), Ok(request));
    }

    #[test]
    fn only_readers_share_a_lock_and_only_up_to_a_limit() {
        let (own, other) = (holder(0).attempt, holder(1000).attempt);
        let [shared, exclusive] = [Shared, Exclusive].map(|mode| Lock { mode, holders: vec![holder(0)] });
        assert!(shared.admits(Shared, other) && !shared.admits(Exclusive, other) && !exclusive.admits(Shared, other));
        assert!(!shared.blocks(Shared, None) && shared.blocks(Exclusive, None) && exclusive.blocks(Shared, None));
        assert!(!exclusive.blocks(Exclusive, Some(own)) && exclusive.admits(Exclusive, own));
        let full = Lock { mode: Shared, holders: (0..HOLDERS_MAX as u64).map(holder).collect() };
        assert!(!full.admits(Shared, other) && full.admits(Shared, own) && !full.blocks(Shared, None));
    }
}
