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
    /// Whether the connection's invalidations are held back, because the current read waits for its primary.
    is_holding: bool,
    /// Whether the client may cache the reply to the last command.
    is_cached: bool,
    /// For forwarded commands: the connection on which their node gets the invalidations.
    subscriber: Option<u64>,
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

    /// Ends an execution of a command. While a read is at its primary, no invalidation may overtake the reply: the client
    /// would cache the older value afterwards.
    #[cold]
    pub(super) fn end_tracked_command(&mut self, is_later: bool, host: &dyn Host) {
        let Some(tracking) = &mut self.tracking else { return };
        tracking.has_waited = is_later;
        tracking.is_exception &= std::mem::take(&mut tracking.keeps_exception) || is_later || self.queue.is_some();
        let holds = tracking.is_cached && self.caller.routing.is_forwarded() && self.waiting.is_none();
        if std::mem::replace(&mut tracking.is_holding, holds) != holds
            && let Some(invalidations) = host.invalidations(self.id)
        {
            invalidations.hold(holds);
        }
    }

    /// Keeps the client from caching the reply to a command that was forwarded before its keys were registered.
    pub(super) fn track_late(&mut self, command: &Command, args: Args<'_>, engine: &dyn Engine) {
        let Some(tracking) = &mut self.tracking else { return };
        tracking.has_waited = true;
        self.track(command, args, engine);
        self.end_tracked_command(false, engine.host());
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
        let level_of = |key: &[u8]| chosen.unwrap_or(tables.of_key(key).policy.read);
        // Tracking is the client's choice to cache a table with strong reads, unless it has asked for that level itself.
        let is_of_primary = |key: &&[u8]| chosen.is_none() && level_of(key) == Read::Strong;
        let is_strict = |key: &&[u8]| {
            let is_weak = matches!(level_of(key), Read::Eventual | Read::Causal | Read::Session);
            // This region does not see the changes of a table that it does not store.
            !is_weak && !is_of_primary(key) || !tables.may_hold(engine.region(), key)
        };
        // A read that has waited may get its reply from another region, and then the changes of the local rows say nothing
        // about it. A primary's reply is the exception: it has every write that was applied here before the request.
        let is_latest = tracking.is_holding && keys.iter().all(is_of_primary);
        if tracking.has_waited && !is_latest || keys.iter().any(is_strict) {
            tracker.invalidate_for(client, database, &keys);
        } else if tracking.options.mode != TrackingMode::Broadcast {
            tracker.track(client, database, &keys);
        }
        true
    }
}
