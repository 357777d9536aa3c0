//! A connection in a cluster with shards: the slot check that every command passes, and the route of a command whose
//! keys are in other shards.

use bytes::Bytes;
use lc_policy::{Shard, SlotSet, slot_of};

use super::Queued;
use super::across::{Across, slots_changed};
use super::transaction::WATCHED_MAX;
use super::{Engine, Session};
use crate::arguments::{Args, is};
use crate::command_spec::{Command, KeySpec, Run};
use crate::shard_route::{KeyGroup, ShardRoute, ToOwner, Watch, Words, combine_of, is_divisible, owned};
use crate::slots::{common_slot, covers_all_keys, cross_slot, different_slots, slots_of};
use crate::{Call, Error, Reply, find};

/// How a connection is served if the cluster has shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ClientKind {
    /// This node itself, or a node of another shard. It gets [`Error::Moved`], and its keys may be in several slots.
    #[default]
    Node,
    /// A client that knows nothing of shards. Its commands are forwarded.
    Plain,
    /// A client of the main Redis listener. It is a cluster client while the node has `cluster-enabled` set.
    Configured,
    /// A cluster client. It is redirected.
    Cluster,
}

/// A node's place among the shards.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Ownership {
    /// Shards are not enabled.
    #[default]
    Unsharded,
    /// The node belongs to a new shard, which does not have the cluster's tables and users yet.
    Starting,
    /// The node's shard.
    Shard(Shard),
}

/// A shard's node, as cluster clients are told of it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotOwner {
    /// The shard's slots.
    pub slots: SlotSet,
    /// The node's id: 40 hexadecimal digits.
    pub id: String,
    /// Its host.
    pub host: String,
    /// Its port for cluster clients.
    pub port: u16,
    /// Whether it is reachable.
    pub is_up: bool,
    /// Whether this node takes its place, and forwards its commands to another region.
    pub is_forwarded: bool,
}

/// The state of one connection.
#[derive(Default)]
pub(super) struct Sharding {
    /// As of the current command.
    pub ownership: Ownership,
    /// The slot of the watched and queued keys.
    slot: Option<u16>,
    is_watching: bool,
    /// Counts the connection's transactions.
    pub transaction: u64,
    pub across: Across,
    /// A plain client's queued commands as it sent them.
    queued: Vec<Words>,
    /// Whether a command waits for an element in another shard.
    pub is_blocked: bool,
    /// The wait of the last command, if that has ended because its slot moved.
    pub moved_wait: Option<super::waiting::Waiting>,
    /// Counts `SESSION RESET`.
    pub resets: u64,
}

impl Session {
    /// Like [`Session::execute`], but returns the route of a command that needs other shards. `parsed` saves a lookup.
    #[inline]
    pub fn execute_or_route(
        &mut self,
        parsed: Option<&Call<'_>>,
        words: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Box<ShardRoute>> {
        let queued = self.queued();
        let mut reply = self.execute_found(parsed.map(|call| call.outer), words, engine);
        if !self.caller.is_repeated
            && std::mem::take(&mut self.sharding.across.is_unchecked)
            && matches!(reply, Reply::Error(Error::Moved(_)))
        {
            reply = if queued.is_some() { Reply::Error(slots_changed()) } else { self.execute(words, engine) };
        }
        let is_simple = queued.is_none() && self.sharding.slot.is_none() && !self.sharding.across.spans;
        match reply {
            Reply::Error(Error::Later) => {
                match self.sharding.across.command.as_mut().and_then(|it| it.request.take()) {
                    Some(request) => Err(Box::new(ShardRoute::Divided(request))),
                    None => Ok(reply),
                }
            }
            Reply::Error(Error::Moved(_)) => self.route(words, reply, queued, engine),
            _ if is_simple || self.sharding.ownership == Ownership::Unsharded => Ok(reply),
            _ => self.route(words, reply, queued, engine),
        }
    }

    /// Whether the client expects `MOVED`.
    pub fn is_cluster_client(&self, host: &dyn super::Host) -> bool {
        match self.client_kind {
            ClientKind::Plain => false,
            ClientKind::Cluster => true,
            ClientKind::Node | ClientKind::Configured => host.cluster_node_id().is_some(),
        }
    }

    /// Records whether the last command waits for an element in another shard.
    pub fn set_blocked_in_shard(&mut self, is_blocked: bool) {
        self.sharding.is_blocked = is_blocked;
    }

    /// How often the session was reset.
    pub fn resets(&self) -> u64 {
        self.sharding.resets
    }

    /// Continues the session of another shard's client, which has seen these entries of this shard.
    pub fn continue_session(&mut self, seen: lc_core::VersionVector) {
        self.forget_session();
        (self.caller.required, self.usual) = (seen, false);
    }

    /// Adopts the database and the consistency levels of another shard's client.
    pub fn adopt(&mut self, database: u8, overrides: crate::ConsistencyOverride) {
        self.usual &= overrides == self.caller.overrides;
        self.caller.overrides = overrides;
        self.select(database);
    }

    /// Follows the client's transaction, and routes a command that was refused with [`Error::Moved`].
    #[cold]
    fn route(
        &mut self,
        words: Args<'_>,
        reply: Reply,
        queued: Option<usize>,
        engine: &dyn Engine,
    ) -> Result<Reply, Box<ShardRoute>> {
        let is_named = |name: &str| words.first().is_some_and(|first| is(first, name));
        let state = &mut self.sharding;
        let (number, mut commands) = (state.transaction, Vec::new());
        let watch = if state.is_watching { Watch::Continue(number) } else { Watch::Begin(number) };
        if self.queue.is_none() && (queued.is_some() || is_named("unwatch") || is_named("reset")) {
            commands = std::mem::take(&mut state.queued);
            (state.slot, state.is_watching, state.transaction) = (None, false, number + 1);
            (state.across.spans, state.across.watched) = Default::default();
        } else if self.queue.as_ref().map(Vec::len) > queued && queued.is_some() {
            state.queued.push(owned(words));
        } else if is_named("watch") && matches!(reply, Reply::Word(_) | Reply::Error(Error::Moved(_))) {
            state.is_watching = true;
        }
        let Reply::Error(Error::Moved(slot)) = reply else { return Ok(reply) };
        state.across.has_forwarded = true;
        if self.client_kind == ClientKind::Node {
            return Ok(reply);
        }
        let resumed = self.take_moved_wait(words, engine.host().now_ms());
        let resumed = resumed.as_deref().map(super::refs);
        let is_forwarded = || engine.host().other_shards().iter().any(|it| it.is_forwarded && it.slots.contains(slot));
        let route = match () {
            () if is_named("acl") => Ok(ShardRoute::First(owned(words))),
            () if self.is_cluster_client(engine.host()) && !is_forwarded() => Ok(ShardRoute::Redirect(slot)),
            () if is_named("watch") => Ok(ShardRoute::Owner(ToOwner {
                slot,
                commands: vec![owned(words)],
                watch,
                writes: false,
                blocks: false,
            })),
            // Shards were enabled after the first commands were queued.
            () if is_named("exec") && Some(commands.len()) != queued => Err(Error::Moved(slot)),
            () if is_named("exec") => transaction(slot, commands, watch, self.transaction_id.as_ref()),
            () => ShardRoute::of(resumed.as_deref().unwrap_or(words), slot, self.database),
        };
        route.map_or_else(|error| Ok(Reply::Error(error)), |route| Err(Box::new(route)))
    }

    /// Refuses a client's command that concerns other shards whatever its keys are. Runs before keys get the prefix of
    /// their database.
    pub(super) fn check_scope(&mut self, command: &Command, args: Args<'_>, engine: &dyn Engine) -> Result<(), Error> {
        let Ownership::Shard(shard) = &self.sharding.ownership else {
            let is_refused =
                matches!(command.run, Run::Read(_) | Run::Write(_)) || matches!(command.name, "acl" | "dbsize");
            return if is_refused { Err(Error::Unavailable(STARTING.to_owned())) } else { Ok(()) };
        };
        let is_keyed = command.keys.first > 0;
        if is_keyed || self.client_kind == ClientKind::Node || self.caller.is_repeated {
            return Ok(());
        }
        let is_sub = |name: &str| args.first().is_some_and(|first| is(first, name));
        let changes_users = command.name == "acl" && (is_sub("setuser") || is_sub("deluser"));
        let is_plain = || !self.is_cluster_client(engine.host());
        // The client's map has no node for that shard, so it would take this shard's keys for all of them.
        if covers_all_keys(command) && !is_plain() && engine.host().other_shards().iter().any(|it| it.is_forwarded) {
            return Err(Error::Unavailable(
                "a shard has no node in this region, so not all keys can be reached".to_owned(),
            ));
        }
        let is_spread = combine_of(command, args).is_some() && is_plain();
        let concerns_all = changes_users || is_spread || covers_all_keys(command) && is_plain();
        if self.queue.is_some() && concerns_all && shard.slots.is_all() && is_plain() {
            // EXEC checks the transaction again if the shard is split meanwhile.
            self.sharding.across.spans = true;
            return Ok(());
        } else if self.queue.is_some() && concerns_all {
            return Err(cross_slot("A transaction cannot contain a command that concerns all shards"));
        }
        // After a move there may be a shard without slots, and cursors that name slots.
        let is_alone = || shard.slots.is_all() && engine.tables().slot_moves().is_empty();
        if changes_users && shard.number != 0 || is_spread && !is_alone() {
            self.tally.leaves_shard();
            return Err(Error::Moved(0));
        }
        Ok(())
    }

    /// Refuses a command whose keys are in several slots or in another shard.
    #[inline]
    pub(super) fn check_slots(
        &mut self,
        command: &Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<(), Error> {
        let may_span = || command.keys != KeySpec::FIRST && args.len() > 1 || command.name == "exec";
        let is_single = || match &self.sharding.ownership {
            Ownership::Shard(shard) => shard.slots.is_all(),
            _ => engine.host().expects_shards(),
        };
        if may_span() && is_single() && !self.caller.is_repeated {
            self.note_single_shard_use(command, args, engine);
        }
        let shard = match &self.sharding.ownership {
            Ownership::Unsharded => return Ok(()),
            Ownership::Starting => return self.check_scope(command, args, engine),
            Ownership::Shard(shard) => shard.clone(),
        };
        let awaited = self.finish_await(engine);
        // The client must get the outcome of a write that its primary may have executed.
        if self.caller.routing.may_have_run() || self.fetching.is_pending {
            return Ok(());
        }
        let error = match awaited.and_then(|()| self.foreign_slot(command, args, &shard.slots, engine)) {
            Ok(None) => return Ok(()),
            Ok(Some(slot)) => Error::Moved(slot),
            Err(Error::Later) => return Err(Error::Later),
            Err(error) => error,
        };
        self.tally.leaves_shard();
        if command.name == "exec" {
            self.discard(engine);
        }
        self.sharding.moved_wait = self.waiting.take();
        if self.sharding.moved_wait.is_some() {
            engine.leave_wait_queue();
        }
        Err(error)
    }

    /// Whether commands can be executed together in this shard as they are: all their keys are in one of its slots.
    pub(super) fn are_in_shard(&self, commands: &[Queued]) -> bool {
        let Ownership::Shard(shard) = &self.sharding.ownership else { return true };
        let slot_of = |queued: &Queued| common_slot(queued.command, &super::refs(&queued.args)).ok();
        let mut slots = commands.iter().map(slot_of).filter(|slot| *slot != Some(None));
        let first = slots.next().flatten();
        first.flatten().is_some_and(|slot| shard.slots.contains(slot)) && slots.all(|slot| slot == first)
    }

    fn foreign_slot(
        &mut self,
        command: &Command,
        args: Args<'_>,
        own: &SlotSet,
        engine: &dyn Engine,
    ) -> Result<Option<u16>, Error> {
        let any_foreign = || slots_of(command, args).into_iter().find(|slot| !own.contains(*slot));
        let is_queued = self.queue.is_some();
        let (slot, Sharding { slot: earlier, across, .. }) = (common_slot(command, args), &self.sharding);
        let differs = |slot: &Option<u16>| across.spans || slot.zip(*earlier).is_some_and(|(one, other)| one != other);
        let spans = slot.is_err() || (is_queued || command.name == "watch") && slot.as_ref().is_ok_and(differs);
        let is_plain = || self.client_kind != ClientKind::Node && !self.is_cluster_client(engine.host());
        if spans && is_plain() && self.span_slots(command, args, engine)? {
            return Ok(None);
        }
        let slot = match slot {
            Err(_) if self.client_kind == ClientKind::Node => return Ok(any_foreign()),
            Err(_) if is_divisible(command) && !is_queued && !self.is_cluster_client(engine.host()) => {
                return Ok(any_foreign().or(slot_of_other_group(command, args, engine)?));
            }
            slot => slot?,
        };
        let foreign = |slot: Option<u16>| slot.filter(|slot| !own.contains(*slot));
        if self.client_kind == ClientKind::Node || !is_queued && command.name != "watch" {
            return Ok(foreign(slot));
        }
        if command.name == "exec" {
            return Ok(foreign(self.sharding.slot).filter(|_| !self.queue_broken));
        }
        if foreign(slot).is_some() && self.is_cluster_client(engine.host()) {
            return Ok(slot);
        }
        if slot.is_some_and(|slot| *self.sharding.slot.get_or_insert(slot) != slot) {
            return Err(different_slots());
        }
        if !is_queued && foreign(slot).is_some() && self.sharding.across.watched.len() <= WATCHED_MAX {
            self.sharding.across.watched.extend(args.iter().map(|key| Bytes::copy_from_slice(key)));
        }
        // A plain client's commands are queued here, and go to their shard with EXEC.
        Ok(foreign(slot).filter(|_| !is_queued))
    }
}

/// The slot of a key that may not fit into one command with the first, so that the command must be divided even within
/// this shard. Refuses a write before any part is executed if some part can never succeed.
fn slot_of_other_group(command: &Command, args: Args<'_>, engine: &dyn Engine) -> Result<Option<u16>, Error> {
    let (tables, keys) = (engine.tables(), crate::commands::keys_of(command, args));
    if command.run.writes() {
        crate::crossing::crossing_of(&tables, engine.region(), command, args)?;
        keys.iter().try_for_each(|key| crate::primary_of(&tables, &[key]).map(drop))?;
    }
    let first = keys.first().map(|key| KeyGroup::of(&tables, key));
    Ok(keys.iter().find(|key| Some(KeyGroup::of(&tables, key)) != first).and_then(|key| slot_of(key)))
}

fn transaction(slot: u16, mut queued: Vec<Words>, watch: Watch, id: Option<&Bytes>) -> Result<ShardRoute, Error> {
    let is_of_connection = |command: &&Command| {
        matches!(command.run, Run::Session(_))
            && !matches!(command.name, "ping" | "echo" | "time" | "publish" | "spublish")
    };
    if let Some(command) = queued.iter().filter_map(|words| find(&words[0])).find(is_of_connection) {
        let name = command.name.to_uppercase();
        return Err(cross_slot(&format!("{name} cannot be part of a transaction on the keys of another shard")));
    }
    let word = |word: &'static str| vec![Bytes::from_static(word.as_bytes())];
    // A shard of an earlier release aborts the transaction for an id on a command. It would ignore a MULTI with an id.
    let write = queued.iter_mut().find(|words| find(&words[0]).is_some_and(|command| command.run.writes()));
    if let Some((words, id)) = write.zip(id) {
        *words = [word("WITH"), word("ID"), vec![id.clone()], std::mem::take(words)].concat();
    }
    let commands = [word("MULTI")].into_iter().chain(queued).chain([word("EXEC")]).collect();
    Ok(ShardRoute::Owner(ToOwner { slot, commands, watch, writes: true, blocks: false }))
}

pub(crate) const STARTING: &str = "this shard does not have the cluster's newest tables and users yet; `lightcone alarms` or \
     `lightcone shard list` shows why";

#[cfg(test)]
mod tests;
