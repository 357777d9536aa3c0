//! The description of a command; `COMMAND`, help and the compatibility page are generated from it.

use crate::arguments::Args;
use crate::{Engine, Error, Host, Reply, Session, Txn, View};

/// One command, with its complete description in one file.
pub struct Command {
    /// Lower-case name.
    pub name: &'static str,
    /// The number of arguments, without the name.
    pub arity: Arity,
    /// The group under which help lists the command.
    pub group: Group,
    /// Which arguments are keys.
    pub keys: KeySpec,
    /// Arguments, as in Redis' documentation.
    pub syntax: &'static str,
    /// The effect of the command, in one sentence.
    pub summary: &'static str,
    /// The result of concurrent uses in several regions; empty for commands that write nothing.
    pub concurrent: &'static str,
    /// The function that runs the command.
    pub run: Run,
}

impl Command {
    /// Whether the reply is part of a single value, so that the command gathers nothing.
    pub(crate) fn looks_at_one_value(&self) -> bool {
        self.group == Group::Strings && self.keys == KeySpec::FIRST
    }

    /// Whether it is `XREAD` or `XREADGROUP`, whose keys follow the word `STREAMS`, and which may wait.
    pub(crate) fn reads_streams(&self) -> bool {
        self.group == Group::Streams && self.name.starts_with("xread")
    }

    /// The arguments that are keys by position. Keys that follow a count are not included.
    pub(crate) fn keys_in<'a>(&self, args: &[&'a [u8]]) -> Vec<&'a [u8]> {
        self.key_positions(args.len()).map(|at| args[at]).collect()
    }

    /// Where they are among so many arguments.
    pub(crate) fn key_positions(&self, count: usize) -> impl Iterator<Item = usize> + use<> {
        let KeySpec { first, last, step } = self.keys;
        let last = match usize::try_from(last) {
            Ok(last) => count.min(last),
            // Counted from the end, which is -1.
            Err(_) => (count + 1).saturating_sub(last.unsigned_abs() as usize),
        };
        let first = if first == 0 { last } else { first as usize - 1 };
        (first..last).step_by(step.max(1) as usize)
    }
}

/// The number of arguments that a command takes, without its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Arity {
    /// This many.
    Exactly(usize),
    /// This many or more.
    AtLeast(usize),
    /// A number in this range, both ends included.
    Between(usize, usize),
}

impl Arity {
    /// Whether `count` arguments are allowed.
    pub fn allows(self, count: usize) -> bool {
        match self {
            Arity::Exactly(exact) => count == exact,
            Arity::AtLeast(least) => count >= least,
            Arity::Between(least, most) => (least..=most).contains(&count),
        }
    }

    /// The arity as in Redis' `COMMAND`: the name counts, and a negative number means "at least".
    pub fn redis(self) -> i64 {
        match self {
            Arity::Exactly(exact) => exact as i64 + 1,
            Arity::AtLeast(least) | Arity::Between(least, _) => -(least as i64 + 1),
        }
    }
}

/// Which arguments are keys, as in Redis' `COMMAND`: first, last (-1: the last), step; all 0 for none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeySpec {
    /// Position of the first key, the name being 0.
    pub first: i32,
    /// Position of the last key; -1: the last argument, -2: the one before.
    pub last: i32,
    /// Distance between keys.
    pub step: i32,
}

impl KeySpec {
    /// No keys.
    pub const NONE: KeySpec = KeySpec { first: 0, last: 0, step: 0 };
    /// The first argument.
    pub const FIRST: KeySpec = KeySpec { first: 1, last: 1, step: 1 };
    /// Every argument.
    pub const ALL: KeySpec = KeySpec { first: 1, last: -1, step: 1 };
    /// Every second argument, starting with the first.
    pub const PAIRS: KeySpec = KeySpec { first: 1, last: -1, step: 2 };
    /// The first two.
    pub const TWO: KeySpec = KeySpec { first: 1, last: 2, step: 1 };
}

/// The group under which help lists a command.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[allow(missing_docs)]
pub enum Group {
    Strings,
    Counters,
    Hashes,
    Lists,
    Sets,
    SortedSets,
    Streams,
    Bitmaps,
    HyperLogLog,
    Geo,
    Json,
    /// Commands that wait if there is nothing to take.
    Blocking,
    Keys,
    Transactions,
    Scripts,
    Messages,
    Quotas,
    Consistency,
    Connection,
    Server,
}

impl Group {
    /// All groups, in the order of help.
    pub const ALL: [Group; 20] = [
        Group::Strings,
        Group::Counters,
        Group::Hashes,
        Group::Lists,
        Group::Sets,
        Group::SortedSets,
        Group::Streams,
        Group::Bitmaps,
        Group::HyperLogLog,
        Group::Geo,
        Group::Json,
        Group::Blocking,
        Group::Keys,
        Group::Transactions,
        Group::Scripts,
        Group::Messages,
        Group::Quotas,
        Group::Consistency,
        Group::Connection,
        Group::Server,
    ];

    /// The heading of the group.
    pub fn name(self) -> &'static str {
        match self {
            Group::Strings => "strings",
            Group::Counters => "counters",
            Group::Hashes => "hashes",
            Group::Lists => "lists",
            Group::Sets => "sets",
            Group::SortedSets => "sorted sets",
            Group::Streams => "streams",
            Group::Bitmaps => "bitmaps",
            Group::HyperLogLog => "HyperLogLog",
            Group::Geo => "geo",
            Group::Json => "JSON",
            Group::Blocking => "blocking commands",
            Group::Keys => "keys and expiry",
            Group::Transactions => "transactions",
            Group::Scripts => "scripts",
            Group::Messages => "messages",
            Group::Quotas => "quotas",
            Group::Consistency => "tables and sessions",
            Group::Connection => "connection",
            Group::Server => "server",
        }
    }
}

/// The function that runs a command.
#[derive(Clone, Copy)]
pub enum Run {
    /// Reads records.
    Read(fn(&View<'_>, Args<'_>) -> Result<Reply, Error>),
    /// Reads and changes records.
    Write(fn(&mut Txn<'_>, Args<'_>) -> Result<Reply, Error>),
    /// Reads or changes the connection or the node; `MULTI` queues it only if it reads.
    Session(fn(&mut Session, &dyn Host, Args<'_>) -> Result<Reply, Error>),
    /// `MULTI`, `EXEC`, `DISCARD`, `WATCH`, `UNWATCH`: never queued.
    Transaction(fn(&mut Session, &mut dyn Engine, Args<'_>) -> Result<Reply, Error>),
}

impl Run {
    /// Whether it may change records.
    pub fn writes(self) -> bool {
        matches!(self, Run::Write(_))
    }
}
