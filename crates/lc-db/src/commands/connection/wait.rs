//! `WAIT` and `WAITAOF`: wait until other nodes have this connection's writes.
//!
//! The commands only check their arguments, and answer for a write that no other node has yet. That is the answer within
//! a transaction. Otherwise the node waits, and answers with [`ReplicaWait::reply`].

use std::time::Duration;

use crate::arguments::{Args, int};
use crate::{Arity, Call, Command, Error, Group, KeySpec, Reply, Run};

pub(crate) static WAIT: Command = Command {
    name: "wait",
    arity: Arity::Exactly(2),
    group: Group::Connection,
    keys: KeySpec::NONE,
    syntax: "numreplicas timeout",
    summary: "Blocks until that many other nodes have this connection's writes on disk, or for at most timeout ms. \
        Returns the number of such nodes.",
    concurrent: "",
    run: Run::Session(|_, _, args| Ok(ReplicaWait::parse(args)?.reply(0))),
};

pub(crate) static WAITAOF: Command = Command {
    name: "waitaof",
    arity: Arity::Exactly(3),
    syntax: "numlocal numreplicas timeout",
    summary: "As WAIT, and also returns 1 for this node, which syncs every write before its reply.",
    ..WAIT
};

/// The arguments of `WAIT` or `WAITAOF`.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaWait {
    /// The number of other nodes.
    pub replicas: usize,
    /// `None`: no limit.
    pub timeout: Option<Duration>,
    reports_local: bool,
}

impl ReplicaWait {
    /// The arguments of a valid `WAIT` or `WAITAOF`; `None` for any other call.
    #[inline]
    pub fn of(call: &Call<'_>) -> Option<ReplicaWait> {
        let is_wait = std::ptr::eq(call.command(), &WAIT) || std::ptr::eq(call.command(), &WAITAOF);
        if is_wait { ReplicaWait::parse(call.args()).ok() } else { None }
    }

    fn parse(args: Args<'_>) -> Result<ReplicaWait, Error> {
        let [local @ .., replicas, timeout] = args else { return Err(Error::Syntax) };
        if local.first().map(|local| int(local)).transpose()?.is_some_and(|local| !(0..=1).contains(&local)) {
            return Err(Error::caller("value is out of range, value must between 0 and 1"));
        }
        let replicas = usize::try_from(int(replicas)?).unwrap_or(0);
        let timeout_ms = int(timeout).map_err(|_| Error::caller("timeout is not an integer or out of range"))?;
        let timeout_ms = u64::try_from(timeout_ms).map_err(|_| Error::caller("timeout is negative"))?;
        let timeout = (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms));
        Ok(ReplicaWait { replicas, timeout, reports_local: !local.is_empty() })
    }

    /// The reply once so many other nodes have the writes.
    pub fn reply(&self, replicas: usize) -> Reply {
        if self.reports_local {
            Reply::Array(vec![Reply::Int(1), Reply::count(replicas)])
        } else {
            Reply::count(replicas)
        }
    }
}
