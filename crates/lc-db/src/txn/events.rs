//! Names the changes of each command for keyspace notifications, while any node may need them.

use super::Txn;
use crate::arguments::Args;
use crate::notices::{Event, events_of_command, events_of_ops, ops_of_events};
use crate::{Command, Error, Reply};

/// The events so far.
#[derive(Default)]
pub(super) struct Events {
    all: Vec<Event>,
    /// The number of ops that they cover. A script's commands cover its ops before the script ends.
    covered: usize,
}

type Write = fn(&mut Txn<'_>, Args<'_>) -> Result<Reply, Error>;

impl Txn<'_> {
    /// Chooses whether the events of commands are collected.
    #[inline]
    pub fn with_events(mut self, is_wanted: bool) -> Self {
        self.events = is_wanted.then(Box::default);
        self
    }

    /// Adds the events of the commands to the entry, if other nodes could not tell them from its ops. Call this last.
    #[inline]
    pub fn store_events(&mut self) {
        let events = self.events.as_ref().filter(|events| events.covered > 0 && self.next_part().is_none());
        let (Some(events), Some(tables)) = (events, self.tables) else { return };
        let exists = |key: &[u8]| self.view().exists(key).unwrap_or(true);
        let ops = ops_of_events(&events.all, (&self.ops, self.stamp.hlc), tables, &exists);
        self.ops.extend(ops);
    }

    /// The events of the commands; `None` if no command has made the ops, or if these show the events.
    pub fn take_events(&mut self) -> Option<Vec<Event>> {
        self.events.take().filter(|events| events.covered > 0).map(|events| events.all)
    }

    /// Runs the function of a command that writes.
    #[inline]
    pub(crate) fn execute(&mut self, command: &Command, args: Args<'_>, run: Write) -> Result<Reply, Error> {
        self.check_copies(command, args)?;
        let before = self.ops.len();
        let outcome = run(self, args);
        self.note_key_uses(command, args, self.ops.len() > before);
        let reply = outcome?;
        if self.events.is_some() {
            self.collect_events(command, args);
        }
        Ok(reply)
    }

    /// Reports a new consumer. Its op looks the same as that for a known one.
    pub(super) fn note_new_consumer(&mut self, key: &[u8]) {
        if let Some(events) = &mut self.events {
            events.all.push(Event::of_new_consumer(key));
        }
    }

    #[inline(never)]
    fn collect_events(&mut self, command: &Command, args: Args<'_>) {
        let Some(mut events) = self.events.take() else { return };
        let ops = &self.ops[events.covered.min(self.ops.len())..];
        // A row that cannot be read is no reason to say that the key is gone.
        let exists = |key: &[u8]| self.view().exists(key).unwrap_or(true);
        let named = events_of_command((command, args), ops, &exists);
        // Most writes are one such command, and cost nothing more.
        if named.is_some() || !self.runs_alone() || !events.all.is_empty() {
            events.all.extend(named.unwrap_or_else(|| events_of_ops(ops, self.stamp.hlc, &exists)));
            events.covered = self.ops.len();
        }
        self.events = Some(events);
    }
}
