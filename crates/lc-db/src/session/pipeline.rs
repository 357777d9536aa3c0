//! Forwards the commands of a pipeline before their turn, so that they share one round trip to their primary.
//!
//! While a command waits for its primary, the listener offers the commands behind it to [`Session::forward_ahead`]. Each
//! write, strong read and `MULTI` block for the same primary is sent at once, and names its predecessor. The listener still
//! executes every command in its turn, and [`Session::take_planned`] then gives the reply that was asked for.
//!
//! The first command that cannot be sent closes the plan: a command that blocks, has other keys, or changes the session.

use std::collections::VecDeque;

use lc_policy::{Primary, Read};

use super::engine::Engine;
use super::forwarding::{forwardable, forwarded, forwarded_commands, forwarded_read, is_of_records, only};
use super::watching::Confirmation;
use super::{Queued, Session, refs};
use crate::arguments::Args;
use crate::command_spec::{Command, Group, Run};
use crate::commands::transactions::multi::{EXEC, MULTI};
use crate::commands::{block_timeout, check_subcommand, find, keys_of, may_block};
use crate::databases::{Named, named, names_another, unnamed, unnamed_error};
use crate::keyless::{Keyless, has_stand_ins};
use crate::shard_route::owned;
use crate::{Error, ForwardedWrite, Reply, primary_of};

/// The commands that were accepted before their turn.
#[derive(Default)]
pub(super) struct Pipeline {
    /// One step for each command, in order.
    plan: VecDeque<Step>,
    /// A `MULTI` block whose `EXEC` has not been offered yet.
    block: Option<Block>,
    /// Whether the first step waits for its primary.
    is_waiting: bool,
    /// Set if no further command may be sent until the plan is empty.
    is_closed: bool,
    /// Whether this node has yet to publish a message. A script's message must not overtake it.
    has_message: bool,
}

/// What a command does in its turn.
enum Step {
    /// It needs no records, and runs as usual.
    Local,
    /// It takes the reply of its primary.
    Forwarded(Queued),
    Multi,
    Queue(Queued),
    /// It takes the reply to the whole block.
    Exec,
}

#[derive(Default)]
struct Block {
    queue: Vec<Queued>,
    /// The same commands as the client sent them, if the audit log needs them.
    unaudited: Vec<Queued>,
}

impl Session {
    /// Whether the current command waits for its primary, and [`Session::forward_ahead`] may accept further commands.
    pub fn can_forward_ahead(&self) -> bool {
        let pipeline = self.pipeline.as_deref();
        !pipeline.is_some_and(|pipeline| pipeline.is_closed)
            && (pipeline.is_some_and(|pipeline| pipeline.is_waiting) || self.ends_with_its_reply())
    }

    /// False if the next command for [`Session::forward_ahead`] is the one behind the current command.
    pub fn has_looked_ahead(&self) -> bool {
        self.pipeline.is_some()
    }

    /// Whether the current command was forwarded, and will neither use records nor change the session after the reply.
    fn ends_with_its_reply(&self) -> bool {
        let has_further_steps = self.waiting.is_some()
            || self.flush.is_some()
            || self.caller.barrier.is_some()
            || self.confirmation == Confirmation::Requested;
        self.caller.routing.is_forwarded()
            && !has_further_steps
            && self.queue.iter().flatten().all(|queued| is_of_records(queued) || is_local(queued.command))
    }

    /// Offers the next command of a pipeline. It must still be executed in its turn. If this returns false, neither this
    /// command nor a later one may be offered until [`Session::can_forward_ahead`] is true again.
    pub fn forward_ahead(&mut self, words: Args<'_>, engine: &mut dyn Engine) -> bool {
        let mut pipeline = self.pipeline.take().unwrap_or_else(|| {
            let has_message = self.queue.iter().flatten().any(|queued| publishes(queued.command));
            Box::new(Pipeline { has_message, ..Pipeline::default() })
        });
        let is_accepted = !pipeline.is_closed && self.plan(&mut pipeline, words, engine).is_some();
        pipeline.is_closed = !is_accepted;
        self.pipeline = Some(pipeline);
        is_accepted
    }

    /// `None`: the command has to wait for its turn.
    fn plan(&mut self, pipeline: &mut Pipeline, words: Args<'_>, engine: &mut dyn Engine) -> Option<()> {
        let (name, args) = words.split_first()?;
        let command = find(name).filter(|command| command.arity.allows(args.len()))?;
        let overtakes_message = pipeline.has_message && command.group == Group::Scripts;
        if overtakes_message || !self.may_forward_ahead(command, args, pipeline.block.is_some(), engine.host()) {
            return None;
        }
        match (command.name, &mut pipeline.block) {
            // An open transaction is that of an earlier command, whose EXEC ends all watches.
            ("multi", None) if self.watched.is_empty() || self.queue.is_some() => {
                pipeline.block = Some(Block::default());
            }
            ("exec", Some(_)) => self.plan_block(pipeline, engine)?,
            (_, Some(block)) => {
                block.queue.push(self.translated(command, args)?);
                if self.caller.identity.audited.is_some() {
                    block.unaudited.push(Queued { command, args: owned(args), database: self.database });
                }
            }
            (_, None) if is_local(command) => {
                pipeline.has_message |= publishes(command);
                pipeline.plan.push_back(Step::Local);
            }
            (_, None) => pipeline.plan.push_back(Step::Forwarded(self.send_command(command, args, engine)?)),
        }
        Some(())
    }

    fn send_command(&mut self, command: &'static Command, args: Args<'_>, engine: &mut dyn Engine) -> Option<Queued> {
        // A blocking command is forwarded repeatedly, and the commands after it must wait for it to end.
        if may_block(command, args) && !matches!(block_timeout(command, args), Ok(None)) {
            return None;
        }
        let queued = self.translated(command, args)?;
        let form = if queued.command.run.writes() { forwarded } else { forwarded_read };
        self.send(std::slice::from_ref(&queued), || form(queued.command, &refs(&queued.args)), engine)?;
        self.note_access(command, args, self.database, None);
        Some(queued)
    }

    fn plan_block(&mut self, pipeline: &mut Pipeline, engine: &mut dyn Engine) -> Option<()> {
        let Block { queue, unaudited } = pipeline.block.take()?;
        let write =
            || ForwardedWrite { commands: forwarded_commands(&queue), is_transaction: true, ..Default::default() };
        self.send(&queue, write, engine)?;
        for command in [&MULTI, &EXEC] {
            self.note_access(command, &[], self.database, None);
        }
        self.note_transaction(&unaudited, false);
        pipeline.has_message |= queue.iter().any(|queued| publishes(queued.command));
        pipeline.plan.push_back(Step::Multi);
        pipeline.plan.extend(queue.into_iter().map(Step::Queue));
        pipeline.plan.push_back(Step::Exec);
        Some(())
    }

    /// A command with the keys of tables. `None` unless it names keys, is a script, or [`is_local`].
    fn translated(&self, command: &'static Command, args: Args<'_>) -> Option<Queued> {
        check_subcommand(command, args).ok()?;
        let is_script = Keyless::of(command, args) == Some(Keyless::Script);
        if keys_of(command, args).is_empty() && !is_script && !is_local(command) {
            return None;
        }
        let Named { command, args } = match self.scoped_script(command, args) {
            Some(scoped) => scoped.ok()?,
            None if self.database == 0 && !names_another(command) => Named { command, args: owned(args) },
            None => named(command, args, self.database).ok()?,
        };
        let has_plain_keys = matches!(command.run, Run::Read(_) | Run::Write(_))
            && crate::stored_keys::translated(command, &refs(&args)).is_none();
        (has_plain_keys || is_local(command)).then_some(Queued { command, args, database: self.database })
    }

    /// Sends commands as one request, if they would go to another node in their turn too.
    fn send(&self, commands: &[Queued], write: impl FnOnce() -> ForwardedWrite, engine: &mut dyn Engine) -> Option<()> {
        let (tables, is_keyless) = (engine.tables(), |it: &Queued| Keyless::of(it.command, &refs(&it.args)).is_some());
        let stand_ins = match has_stand_ins(&tables) && commands.iter().any(is_keyless) {
            true => Keyless::Script.stand_ins(&tables, engine.region()).ok()?,
            false => Vec::new(),
        };
        let mut keys: Vec<&[u8]> = commands.iter().flat_map(|it| keys_of(it.command, &refs(&it.args))).collect();
        keys.extend(refs(&stand_ins));
        let is_elsewhere = matches!(primary_of(&tables, &keys), Ok(Primary::Node(node, _)) if node != engine.node());
        let dials = self.caller.dials(engine, &keys).ok()?;
        let needs_primary = dials.read == Read::Strong || commands.iter().any(|it| it.command.run.writes());
        if !is_elsewhere || !needs_primary || !self.are_in_shard(commands) {
            return None;
        }
        let write = ForwardedWrite { ack: self.caller.levels().ack, stand_ins, ..write() };
        let request = forwardable(write, dials.ack_timeout_ms).ok()?.for_client_of(engine);
        engine.forward_ahead(request).then_some(())
    }

    /// Begins a new command. Returns its reply if it was forwarded before its turn, and so must not be dispatched.
    #[cold]
    pub(super) fn take_planned(&mut self, engine: &mut dyn Engine) -> Option<Reply> {
        let mut pipeline = self.pipeline.take()?;
        let step = pipeline.plan.pop_front()?;
        let outcome = match step {
            Step::Forwarded(_) | Step::Exec => self.caller.routing.next_ahead(engine, &mut self.caller.required),
            Step::Multi => self.begin().map(Some),
            Step::Queue(_) => Ok(Some(Reply::Word("QUEUED"))),
            Step::Local => Ok(None),
        };
        (pipeline.is_waiting, self.usual) = (outcome == Err(Error::Later), false);
        let reply = match outcome.transpose() {
            Some(Err(Error::Later)) => {
                pipeline.plan.push_front(step);
                Some(Reply::Error(Error::Later))
            }
            Some(outcome) => Some(self.end_step(step, outcome, engine)),
            None => {
                // If the command is forwarded again, further ones would follow it and overtake the rest of the plan.
                pipeline.is_closed |= !matches!(step, Step::Local);
                None
            }
        };
        self.pipeline = Some(pipeline).filter(|pipeline| !pipeline.plan.is_empty());
        reply
    }

    /// Does what the command's dispatch would have done around its execution.
    fn end_step(&mut self, step: Step, outcome: Result<Reply, Error>, engine: &mut dyn Engine) -> Reply {
        let (command, args) = match &step {
            Step::Forwarded(queued) | Step::Queue(queued) => (queued.command, refs(&queued.args)),
            Step::Exec => (&EXEC, Vec::new()),
            Step::Multi | Step::Local => (&MULTI, Vec::new()),
        };
        self.last = command.name;
        self.tally.begins(command, &args, matches!(step, Step::Queue(_) | Step::Exec));
        self.track_late(command, &args, engine);
        let reply = match step {
            Step::Forwarded(Queued { command, database, .. }) => match outcome {
                Ok(reply) => unnamed(command, if command.run.writes() { reply } else { only(reply) }, database),
                Err(error) => Reply::Error(unnamed_error(error, database)),
            },
            Step::Exec => {
                let queue = self.queue.take().unwrap_or_default();
                self.discard(engine);
                self.joined(engine, &queue, outcome.into())
            }
            Step::Queue(queued) => {
                self.queue.get_or_insert_default().push(queued);
                outcome.into()
            }
            Step::Multi | Step::Local => outcome.into(),
        };
        self.tally.ends(&reply);
        reply
    }
}

/// Whether a command uses no records and leaves the session as it is, so that later commands need not wait for it.
fn is_local(command: &Command) -> bool {
    matches!(command.name, "ping" | "echo" | "time") || publishes(command)
}

fn publishes(command: &Command) -> bool {
    matches!(command.name, "publish" | "spublish")
}
