//! Where a connection's writes are executed: on this node, or on the primary that they are forwarded to.
//!
//! A forwarded command returns [`Error::Later`], and its connection executes it again once the outcome is there. [`ForwardingState`]
//! keeps what must survive between these executions. It knows nothing of Redis commands.

use lc_core::{Level, VersionVector};

use crate::consistency::AckRequirement;
use crate::forwarded_write::{again_for, goes_elsewhere};
use crate::{Again, Error, ForwardedWrite, LockMode, RecordAccess, Reply, Txn};

/// The forwarding state of one connection.
#[derive(Default)]
pub(crate) struct ForwardingState {
    phase: Phase,
    /// Set if the current write was forwarded to a primary that has failed, and this node has become the primary.
    earlier: Option<Box<Again>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Phase {
    /// The current command has no forwarded write.
    #[default]
    Local,
    /// The command waits for something other than a primary, and will be executed again.
    Waiting,
    /// The command waits for its primary.
    Forwarded,
    /// The command is being executed again, and the engine has the outcome of its forwarded write.
    Resumed,
}

/// A write in the form for its primary.
pub struct Forwardable {
    /// The write.
    pub write: ForwardedWrite,
    /// How long it may wait for its primary.
    pub wait_ms: u64,
}

impl Forwardable {
    /// Lets the reply be as large as one that this node makes itself.
    pub(crate) fn for_client_of(mut self, engine: &dyn RecordAccess) -> Forwardable {
        let has_parts = engine.tables().level() >= Level::SAFE_DEFAULTS;
        self.write.reply_limits = has_parts.then(|| engine.host().bounds().reply_limits());
        self
    }
}

impl ForwardingState {
    /// Whether no command of the connection is waiting or forwarded.
    pub(crate) fn is_idle(&self) -> bool {
        self.phase == Phase::Local && self.earlier.is_none()
    }

    /// Whether the current command waits for its primary.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.phase == Phase::Forwarded
    }

    /// Whether the outcome of the current command's forwarded write is there to be taken.
    pub(crate) fn is_resumed(&self) -> bool {
        self.phase == Phase::Resumed
    }

    /// Whether a primary may have executed the current command. It must not run as a new one then, whatever the tables say by now.
    pub(crate) fn may_have_run(&self) -> bool {
        self.is_resumed() || self.earlier.is_some()
    }

    /// The outcome of the current write at a failed primary.
    pub(crate) fn earlier(&self) -> Option<&Again> {
        self.earlier.as_deref()
    }

    /// Begins an execution. Returns whether it is the first one of its command.
    #[cold]
    pub(crate) fn begin(&mut self) -> bool {
        let is_new = self.phase == Phase::Local;
        self.phase = if self.is_forwarded() { Phase::Resumed } else { Phase::Local };
        is_new
    }

    /// Ends an execution. `is_later`: the command will be executed again.
    #[cold]
    pub(crate) fn end(&mut self, is_later: bool) {
        if !is_later {
            (self.phase, self.earlier) = (Phase::Local, None);
        } else if !self.is_forwarded() {
            self.phase = Phase::Waiting;
        }
    }

    /// The current command has taken the outcome of its forwarded write, which was not executed. It starts over.
    pub(crate) fn restart(&mut self) {
        self.phase = Phase::Local;
    }

    /// Runs a write here if this node is its primary or its keys have none, and forwards it otherwise.
    pub(crate) fn write(
        &mut self,
        engine: &mut dyn RecordAccess,
        (keys, ack_requirement): (&[&[u8]], Option<AckRequirement>),
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
        forwardable: &dyn Fn() -> Result<Forwardable, Error>,
        seen: &mut VersionVector,
    ) -> Result<Reply, Error> {
        let tables = engine.tables();
        // The outcome of a forwarded write is taken first: this node may be the primary by now, or the write may have timed out.
        let is_forwarded = match goes_elsewhere(&tables, engine.node(), keys) {
            _ if self.may_have_run() => self.is_resumed(),
            Err(refusal) if !refusal.is_temporary() => return forwardable()?.write.earlier_reply_or(engine, refusal),
            is_elsewhere => is_elsewhere?,
        };
        if is_forwarded && let Some(reply) = self.forward(engine, forwardable()?, seen)? {
            return Ok(reply);
        }
        let is_primary = if tables.has_primaries() { engine.check_primary(keys) } else { Ok(()) };
        let outcome = is_primary.and_then(|()| {
            let earlier = self.earlier();
            let ack_requirement = ack_requirement.map(|ack_requirement| AckRequirement {
                has_id: ack_requirement.has_id || earlier.is_some(),
                ..ack_requirement
            });
            ack_requirement.into_iter().for_each(|ack_requirement| engine.ack_requirement(ack_requirement));
            engine.write(&mut |txn| {
                txn.view().check_unlocked(keys, LockMode::Shared)?;
                again_for(txn, earlier, &mut *run)
            })
        });
        match outcome {
            Err(error) if self.earlier.is_some() => Err(error.after_lost_attempt()),
            // This node is the primary but is not ready, or the tables have just changed.
            Err(Error::NoHome(why)) => self.forward(engine, forwardable()?, seen)?.ok_or(Error::NoHome(why)),
            outcome => outcome,
        }
    }

    /// Forwards a write, or takes its outcome if it was forwarded before. `None`: this node is its primary.
    pub(crate) fn forward(
        &mut self,
        engine: &mut dyn RecordAccess,
        write: Forwardable,
        seen: &mut VersionVector,
    ) -> Result<Option<Reply>, Error> {
        let write = write.for_client_of(engine);
        let outcome = engine.forward(write);
        if outcome == Err(Error::Later) {
            self.phase = Phase::Forwarded;
        }
        self.take_outcome(engine, &outcome, seen);
        outcome
    }

    /// Takes the outcome of the oldest request that was forwarded before its turn. `None`: it must run as a new command.
    pub(crate) fn next_ahead(
        &mut self,
        engine: &mut dyn RecordAccess,
        seen: &mut VersionVector,
    ) -> Result<Option<Reply>, Error> {
        let outcome = engine.next_ahead();
        self.take_outcome(engine, &outcome, seen);
        outcome
    }

    fn take_outcome(
        &mut self,
        engine: &mut dyn RecordAccess,
        outcome: &Result<Option<Reply>, Error>,
        seen: &mut VersionVector,
    ) {
        self.earlier = if *outcome == Ok(None) { engine.again().map(Box::new) } else { None };
        if matches!(outcome, Ok(Some(_))) {
            seen.merge(&engine.take_seen());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use lc_core::{Level, NodeId};
    use lc_policy::{Homes, Policy, Table, Tables};

    use crate::testing::{Replica, placed};
    use crate::{Error, Reply};

    fn with_home_in_oslo() -> Arc<Tables> {
        let policy = Policy::from_words([("writers", "home(oslo)")]).expect("valid");
        let table = Table { name: "jobs".to_owned(), version: 1, policy, placement_version: 0, target: None };
        let homes = Homes { nodes: BTreeMap::from([("oslo".to_owned(), NodeId(2))]), ..Homes::default() };
        Arc::new(Tables::new(1, vec![table]).at_level(Level::LIFECYCLE).with_homes(homes))
    }

    #[test]
    fn a_retry_gets_its_reply_although_its_tables_no_longer_allow_the_write() {
        let transaction = ["WITH ID r MULTI", "INCR n", "PING", "INCR jobs:n", "EXEC"];
        for (lines, reply) in [(&["WITH ID r MSETNX jobs:n 1 n 1"][..], "1"), (&transaction, "[1 PONG 1]")] {
            let run = |node: &mut Replica, id| {
                lines.iter().fold(String::new(), |_, line| node.run(&line.replace("ID r", id)))
            };
            let mut paris = Replica::new(1);
            assert_eq!(run(&mut paris, "ID r"), reply);
            paris.tables = with_home_in_oslo();
            assert_eq!(run(&mut paris, "ID r"), reply);
            assert!(run(&mut paris, "ID other").starts_with("CROSSHOME"));
            assert_eq!(paris.journal.len(), 1);
        }
    }

    #[test]
    fn a_forwarded_write_gets_the_primarys_reply_whatever_has_become_of_its_table() {
        let (single, transaction) = (["INCR jobs:n"], ["MULTI", "INCR jobs:n", "EXEC"]);
        let cases = [(&single[..], Reply::Int(7), "7"), (&transaction, Reply::Array(vec![Reply::Int(7)]), "[7]")];
        for (lines, reply, shown) in cases {
            for changed in [Arc::default(), placed(&[("jobs", "oslo")])] {
                let mut paris = Replica::new(1).under(with_home_in_oslo());
                paris.forwarded = vec![Ok(Some(reply.clone())), Err(Error::Later)];
                let replies: Vec<String> = lines.iter().map(|line| paris.run(line)).collect();
                assert!(replies[lines.len() - 1].starts_with("LATER"), "{replies:?}");
                paris.tables = changed;
                assert_eq!(paris.run(lines[lines.len() - 1]), shown);
                assert!(paris.journal.is_empty(), "it is not executed here as well");
            }
        }
    }
}
