//! What a coordinator asks of other primaries. docs/formats/sql-partitions.md describes the bytes.

use std::time::Duration;

use bytes::{BufMut, Bytes};
use lc_sql_types::{Error, Result, SqlState};

use crate::deadlock::{Wait, WaitId};
use crate::locks::Owner;
use crate::{Fault, LockMode, LockName, Partition, PrimaryFault, Sequence, StorageId};

/// How one session reaches the primaries of its database.
pub trait Peers {
    /// Opens a link to a new session on a partition's primary, without waiting. Only a task can need this node itself.
    fn connect(&mut self, partition: Partition) -> Result<Box<dyn PeerLink>, Fault>;
}

/// Ordered messages to and from [`crate::Transaction::serve`]. An error means that the link is closed. It must close
/// when its peer is unreachable. Several requests can be unanswered.
pub trait PeerLink {
    /// Sends a request.
    fn send(&mut self, request: Bytes) -> Result<(), Fault>;

    /// The next reply; `None` if there is none within the timeout.
    fn receive(&mut self, timeout: Duration) -> Result<Option<Bytes>, Fault>;
}

pub(crate) type Lock = (LockName, LockMode);
/// A map, a key, and its new value.
pub(crate) type OwnedChange = (StorageId, (Bytes, Option<Bytes>));

/// A value in a message or a stored record.
pub(crate) trait Encoding: Sized {
    fn write(&self, out: &mut Vec<u8>);

    fn read(input: &mut Bytes) -> Option<Self>;

    /// With the version byte.
    fn encode(&self) -> Bytes {
        let mut out = vec![FORMAT];
        self.write(&mut out);
        out.into()
    }

    fn decode(mut bytes: Bytes) -> Result<Self> {
        let value = u8::read(&mut bytes).filter(|&format| format == FORMAT).and_then(|_| Self::read(&mut bytes));
        value.filter(|_| bytes.is_empty()).ok_or_else(crate::state::unreadable)
    }
}

const FORMAT: u8 = 1;

/// Encodes a tag, and then the fields of that variant.
macro_rules! tagged {
    ($name:ty { $($tag:literal => [$($variant:tt)+] $($field:ident)*;)+ }) => {
        impl Encoding for $name {
            fn write(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$($variant)+ => {
                        out.push($tag);
                        $(Encoding::write($field, out);)*
                    })+
                }
            }

            fn read(input: &mut Bytes) -> Option<Self> {
                match u8::read(input)? {
                    $($tag => {
                        $(let $field = Encoding::read(input)?;)*
                        Some(Self::$($variant)+)
                    })+
                    _ => None,
                }
            }
        }
    };
}

/// A `position` is the coordinator's [`crate::Storage::position`].
pub(crate) enum Request {
    /// Takes all of the locks or none, under the lease. Without a timeout it does not wait. The result is a `bool`.
    Lock {
        locks: Vec<Lock>,
        timeout_ms: Option<u64>,
    },
    /// Keeps only the first locks. Fails if their term is over.
    Release {
        kept: u64,
    },
    Prepare {
        attempt: Bytes,
    },
    Finish {
        attempt: Bytes,
        position: Bytes,
        is_awaited: bool,
    },
    Fill {
        changes: Vec<OwnedChange>,
    },
    /// Deletes garbage. The result is false if it may still be in use.
    Clear {
        maps: Vec<StorageId>,
        position: Bytes,
    },
    /// The result is the first value and the number of further ones, unless the sequence has ended.
    Borrow {
        storage: StorageId,
        sequence: Sequence,
        count: u64,
    },
    Task {
        task: Bytes,
        changes: Vec<OwnedChange>,
        created: Vec<StorageId>,
        position: Bytes,
    },
    /// [`Request::Lock`] from format level 15 on. Deadlocks are detected, so only the timeout limits a wait.
    LockFor {
        coordinator: Owner,
        locks: Vec<Lock>,
        timeout_ms: Option<u64>,
    },
    /// The result is a list of [`Wait`].
    Waits,
    /// Writes or removes blocks of the overlay, whose lock the coordinator has.
    Stage {
        blocks: Vec<OwnedChange>,
    },
    /// Folds these blocks, or else some others. The result is whether the overlay remains.
    Fold {
        names: Vec<Bytes>,
        position: Bytes,
    },
}

pub(crate) enum Reply {
    Done { position: Bytes, result: Bytes },
    Failed { is_of_primary: bool, code: String, message: String, constraint: Option<String>, hint: Option<String> },
}

tagged!(Request {
    1 => [Lock { locks, timeout_ms }] locks timeout_ms;
    2 => [Release { kept }] kept;
    3 => [Prepare { attempt }] attempt;
    4 => [Finish { attempt, position, is_awaited }] attempt position is_awaited;
    5 => [Fill { changes }] changes;
    6 => [Clear { maps, position }] maps position;
    7 => [Borrow { storage, sequence, count }] storage sequence count;
    8 => [Task { task, changes, created, position }] task changes created position;
    9 => [LockFor { coordinator, locks, timeout_ms }] coordinator locks timeout_ms;
    10 => [Waits];
    11 => [Stage { blocks }] blocks;
    12 => [Fold { names, position }] names position;
});
tagged!(Reply {
    1 => [Done { position, result }] position result;
    2 => [Failed { is_of_primary, code, message, constraint, hint }] is_of_primary code message constraint hint;
});
tagged!(LockName {
    1 => [Object(oid)] oid;
    2 => [Key(storage, key)] storage key;
    3 => [Advisory { key, is_pair }] key is_pair;
});

/// The modes of format level 14 keep their tags, 1 and 2.
impl Encoding for Lock {
    fn write(&self, out: &mut Vec<u8>) {
        let (name, mode) = self;
        name.write(out);
        let earlier = LockMode::of_level_14(name).iter().position(|earlier| earlier == mode);
        out.push(earlier.map_or(3 + *mode as u8, |at| 1 + at as u8));
    }

    fn read(input: &mut Bytes) -> Option<Self> {
        let name = LockName::read(input)?;
        let mut modes = LockMode::of_level_14(&name).into_iter().chain(LockMode::ALL);
        Some((name, modes.nth(usize::from(u8::read(input)?.checked_sub(1)?))?))
    }
}

impl Reply {
    /// Leaves out the error's detail, which may have values of rows.
    pub(crate) fn failed(error: &Error, is_of_primary: bool) -> Reply {
        let (message, constraint, hint) = (error.message.clone(), error.constraint.clone(), error.hint.clone());
        Reply::Failed { is_of_primary, code: error.state.code().to_owned(), message, constraint, hint }
    }

    /// The position and the result.
    pub(crate) fn into_outcome(self) -> Result<(Bytes, Bytes), Fault> {
        match self {
            Reply::Done { position, result } => Ok((position, result)),
            Reply::Failed { is_of_primary, code, message, constraint, hint } => {
                let mut error = Error::new(SqlState::from_code(&code).unwrap_or(SqlState::INTERNAL_ERROR), message);
                error.constraint = constraint;
                error.hint = hint;
                Err(Fault { primary: is_of_primary.then_some(PrimaryFault::NotPrimary), error })
            }
        }
    }
}

fn take(input: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= input.len()).then(|| input.split_to(length))
}

macro_rules! big_endian {
    ($($number:ty),+) => {$(
        impl Encoding for $number {
            fn write(&self, out: &mut Vec<u8>) {
                out.put_slice(&self.to_be_bytes());
            }

            fn read(input: &mut Bytes) -> Option<Self> {
                take(input, size_of::<Self>())?[..].try_into().ok().map(Self::from_be_bytes)
            }
        }
    )+};
}
big_endian!(u8, u32, u64, i64);

/// Encodes a type as another one.
macro_rules! converted {
    ($name:ty as $stored:ty: |$own:ident| $to:expr, |$other:pat_param| $from:expr) => {
        impl Encoding for $name {
            fn write(&self, out: &mut Vec<u8>) {
                let $own = self;
                <$stored as Encoding>::write(&$to, out);
            }

            fn read(input: &mut Bytes) -> Option<Self> {
                let $other = <$stored as Encoding>::read(input)?;
                Some($from)
            }
        }
    };
}
converted!(bool as u8: |flag| u8::from(*flag), |byte| byte != 0);
converted!(StorageId as u64: |id| id.0, |id| StorageId(id));
converted!(String as Bytes: |text| text.clone().into(), |bytes| String::from_utf8_lossy(&bytes).into_owned());
converted!(crate::buffer::Key as Bytes: |key| Bytes::copy_from_slice(key), |bytes| Self::from(&*bytes));
converted!(Owner as (u32, u64): |it| (it.session, it.id), |(session, id)| Owner { session, id });
converted!(Wait as (((u64, u64), Owner), (Vec<Owner>, Vec<Owner>)):
    |it| (((it.id.began_ms, it.id.number), it.waiter), (it.holders.clone(), it.ahead.clone())),
    |(((began_ms, number), waiter), (holders, ahead))| Wait { id: WaitId { began_ms, number }, waiter, holders, ahead });
converted!(Sequence as ((i64, i64), ((i64, i64), bool)):
    |it| ((it.start, it.increment), ((it.min, it.max), it.cycles)),
    |((start, increment), ((min, max), cycles))| Sequence { start, increment, min, max, cycles });

impl Encoding for Bytes {
    fn write(&self, out: &mut Vec<u8>) {
        out.put_u32(self.len() as u32);
        out.put_slice(self);
    }

    fn read(input: &mut Bytes) -> Option<Self> {
        u32::read(input).and_then(|length| take(input, length as usize))
    }
}

impl<T: Encoding> Encoding for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        out.put_u32(self.len() as u32);
        self.iter().for_each(|item| item.write(out));
    }

    fn read(input: &mut Bytes) -> Option<Self> {
        (0..u32::read(input)?).map(|_| T::read(input)).collect()
    }
}

impl<T: Encoding> Encoding for Option<T> {
    fn write(&self, out: &mut Vec<u8>) {
        self.is_some().write(out);
        self.iter().for_each(|item| item.write(out));
    }

    fn read(input: &mut Bytes) -> Option<Self> {
        if bool::read(input)? { T::read(input).map(Some) } else { Some(None) }
    }
}

impl<A: Encoding, B: Encoding> Encoding for (A, B) {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
        self.1.write(out);
    }

    fn read(input: &mut Bytes) -> Option<Self> {
        Some((A::read(input)?, B::read(input)?))
    }
}
