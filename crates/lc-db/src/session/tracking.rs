//! Registers the keys that a tracking connection reads.

use lc_policy::Read;

use super::{Engine, Host, Session, refs};
use crate::arguments::Args;
use crate::command_spec::{Command, Group, Run};
use crate::commands::keys_of;
use crate::{Ownership, TrackingMode, TrackingOptions};

/// The state of a connection after `CLIENT TRACKING ON`.
#[derive(Default)]
pub(crate) struct Tracking {
    pub options: TrackingOptions,
    /// Whether `CLIENT CACHING` applies to the current command or transaction.
    pub is_exception: bool,
    /// Whether the current command is `CLIENT`, which does not use up `CLIENT CACHING`.
    pub keeps_exception: bool,
    /// Whether the current command has returned [`crate::Error::Later`].
    has_waited: bool,
    /// Whether the client may cache the reply to the last command.
    is_cached: bool,
    /// For forwarded commands: the connection on which their node gets the invalidations.
    subscriber: Option<u64>,
}

impl Tracking {
    pub(super) fn command_ended(&mut self, is_later: bool, in_transaction: bool) {
        self.has_waited = is_later;
        self.is_exception &= std::mem::take(&mut self.keeps_exception) || is_later || in_transaction;
    }
}

impl Session {
    /// `CLIENT TRACKING OFF`.
    pub(crate) fn stop_tracking(&mut self, host: &dyn Host) {
        if self.tracking.take().is_some() {
            host.stop_tracking(self.id);
        }
    }

    /// Whether the shard that executes the last command has to track its keys.
    pub fn is_tracked(&self) -> bool {
        self.tracking.as_ref().is_some_and(|tracking| tracking.is_cached)
    }

    /// Tracks the next commands for the node of another shard, which has this tracking connection.
    pub fn track_for(&mut self, subscriber: Option<u64>) {
        self.tracking = subscriber.map(|_| Box::new(Tracking { subscriber, ..Tracking::default() }));
    }

    /// Registers the keys that a command is about to read; for `EXEC`, those of the queued commands.
    #[cold]
    pub(super) fn track(&mut self, command: &Command, args: Args<'_>, engine: &dyn Engine) {
        let is_cached = match &self.queue {
            None => self.track_one(command, args, self.database, engine),
            Some(queue) if command.name == "exec" => {
                queue.iter().filter(|one| self.track_one(one.command, &refs(&one.args), one.database, engine)).count()
                    > 0
            }
            Some(_) => false,
        };
        self.tracking.iter_mut().for_each(|tracking| tracking.is_cached = is_cached);
    }

    /// Returns whether the client may cache the reply.
    fn track_one(&self, command: &Command, args: Args<'_>, database: u8, engine: &dyn Engine) -> bool {
        let (Some(tracking), Some(tracker)) = (&self.tracking, engine.host().tracker()) else { return false };
        if let Ownership::Shard(shard) = &self.sharding.ownership
            && command.run.writes()
            && command.group != Group::Scripts
            && tracking.options.all_shards
            && !tracking.options.no_loop
        {
            // The other shard's invalidation may come after the reply, and the client must see its own write.
            let keys = keys_of(command, args);
            keys.iter().filter(|key| !shard.owns(key)).for_each(|key| tracker.changed_elsewhere(key));
        }
        let is_wanted = match tracking.options.mode {
            TrackingMode::Reads | TrackingMode::Broadcast => true,
            TrackingMode::OptIn => tracking.is_exception,
            TrackingMode::OptOut => !tracking.is_exception,
        };
        if !is_wanted || !(matches!(command.run, Run::Read(_)) || command.group == Group::Scripts) {
            return false;
        }
        // In database 0, every key has its full name.
        let (client, database) = tracking.subscriber.map_or((self.id, database), |subscriber| (subscriber, 0));
        let (keys, tables, chosen) = (keys_of(command, args), engine.tables(), self.caller.levels().read);
        let is_strict = |key: &&[u8]| {
            let level = chosen.unwrap_or(tables.of_key(key).policy.read);
            // This region does not see the changes of a table that it does not store.
            !matches!(level, Read::Eventual | Read::Causal | Read::Session) || !tables.may_hold(engine.region(), key)
        };
        // A cache cannot keep a stricter level. A read that has waited may get its reply from another region, and
        // then the changes of the local rows say nothing about it.
        if tracking.has_waited || keys.iter().any(is_strict) {
            tracker.invalidate_for(client, database, &keys);
        } else if tracking.options.mode != TrackingMode::Broadcast {
            tracker.track(client, database, &keys);
        }
        true
    }
}
