//! How the commands of a batch ended, by the table of their first key: the input of metrics, alarms and traces.

use lc_core::Fault;
use lc_policy::table_of;

use super::TraceParent;
use super::sampler::{Sampler, TracedCommand};
use crate::arguments::is;
use crate::commands::argument_keys;
use crate::commands::consistency::with::command_of;
use crate::{Command, Error, Group, KeySpec, Reply, Run, Words, databases, find};

/// How a command ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It was carried out.
    Done,
    /// It was refused because of what its client asked for.
    Refused,
    /// It failed without its client's fault.
    Failed,
}

/// Counts of commands since they were last taken.
#[derive(Debug, Default)]
pub struct Tally {
    counts: Vec<Count>,
    current: Option<usize>,
    /// The name of the current command.
    name: &'static str,
    reads: bool,
    writes: bool,
    writes_failed: u64,
    /// The table prefix of the first key in the open transaction.
    transaction: Option<Box<[u8]>>,
    /// `None` while tracing is off.
    sampler: Option<Box<Sampler>>,
}

/// The commands on keys with the same text before their first `:`.
#[derive(Debug)]
struct Count {
    prefix: Box<[u8]>,
    by_outcome: [u32; Outcome::ALL.len()],
}

impl Outcome {
    /// Every outcome.
    pub const ALL: [Outcome; 3] = [Outcome::Done, Outcome::Refused, Outcome::Failed];

    /// The outcome's name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Done => "done",
            Outcome::Refused => "refused",
            Outcome::Failed => "failed",
        }
    }

    fn of(reply: &Reply) -> Outcome {
        if let Reply::Error(error) = reply { Outcome::of_error(error) } else { Outcome::Done }
    }

    pub(super) fn of_error(error: &Error) -> Outcome {
        match error.fault() {
            Fault::Unavailable | Fault::Retry | Fault::Stop => Outcome::Failed,
            Fault::Caller | Fault::Conflict => Outcome::Refused,
        }
    }
}

impl Tally {
    /// Counts a command or a transaction that did not reach its shard, or got no reply from it.
    pub fn of_unanswered(commands: &[Words], database: u8, writes: bool) -> Tally {
        let first_key = commands.iter().find_map(|words| {
            let words = super::refs(words);
            let mut inner = &words[..];
            while is(inner.first()?, "with") {
                inner = command_of(&inner[1..]).ok()?;
            }
            Some([databases::prefix(database), *argument_keys(find(inner[0])?, &inner[1..]).first()?].concat())
        });
        let mut tally = Tally { writes_failed: u64::from(writes), ..Tally::default() };
        if let Some(place) = first_key.map(|key| tally.place_of(table_of(&key))) {
            tally.counts[place].by_outcome[Outcome::Failed as usize] = 1;
        }
        tally
    }

    /// A command begins, or begins again.
    pub(super) fn begins(&mut self, command: &Command, args: &[&[u8]], is_queued: bool) {
        self.writes = matches!(command.run, Run::Write(_) | Run::Transaction(_));
        (self.name, self.reads) = (command.name, matches!(command.run, Run::Read(_)));
        if is_queued {
            return self.begins_in_transaction(command, args);
        }
        self.transaction = None;
        // Commands that wait for an element take as long as their clients want.
        let is_timed = command.group != Group::Blocking && !command.reads_streams();
        let key = match command.keys {
            _ if !is_timed => None,
            KeySpec { first: 1, .. } => args.first().copied(),
            _ => argument_keys(command, args).first().copied(),
        };
        self.current = key.map(|key| self.place_of(table_of(key)));
    }

    /// The command is not executed in this shard, so it counts for no table here.
    pub(super) fn leaves_shard(&mut self) {
        (self.current, self.writes, self.reads) = (None, false, false);
    }

    /// A transaction counts as one command, for the table of its first key.
    fn begins_in_transaction(&mut self, command: &Command, args: &[&[u8]]) {
        let first_key = || argument_keys(command, args).first().map(|key| table_of(key).into());
        let prefix = self.transaction.take().or_else(first_key);
        self.current = prefix.as_deref().filter(|_| command.name == "exec").map(|prefix| self.place_of(prefix));
        self.transaction = prefix;
    }

    fn place_of(&mut self, prefix: &[u8]) -> usize {
        // Most batches are about one table.
        let known = self.counts.iter().position(|count| *count.prefix == *prefix);
        known.unwrap_or_else(|| {
            let is_full = self.counts.len() >= PREFIXES_MAX;
            let prefix = if is_full { Box::default() } else { prefix.into() };
            self.counts.push(Count { prefix, by_outcome: [0; Outcome::ALL.len()] });
            self.counts.len() - 1
        })
    }

    /// The command that began last has its reply, unless it will run again.
    pub(super) fn ends(&mut self, reply: &Reply) {
        if matches!(reply, Reply::Error(Error::Later)) {
            return;
        }
        // A split has moved the key while the command waited. The command runs again in its new shard.
        if matches!(reply, Reply::Error(Error::Moved(_))) {
            self.leaves_shard();
        }
        let outcome = Outcome::of(reply);
        if let Some(current) = self.current {
            self.counts[current].by_outcome[outcome as usize] += 1;
        }
        self.writes_failed += u64::from(self.writes && outcome == Outcome::Failed);
        if self.sampler.is_some() {
            self.sample(reply);
        }
    }

    #[cold]
    fn sample(&mut self, reply: &Reply) {
        let Some(sampler) = &mut self.sampler else { return };
        let (parent, is_read) = (sampler.parent.take(), std::mem::take(&mut self.reads) && self.current.is_some());
        if sampler.chooses(parent, is_read) {
            let name = self.name;
            let prefix = self.current.map(|place| self.counts[place].prefix.clone());
            let mut traced = TracedCommand { name, prefix, outcome: Outcome::Done, error: None, parent };
            if let Reply::Error(error) = reply {
                traced.fail(error);
            }
            sampler.traced.push(traced);
        }
    }

    /// Turns tracing on, if it is not on yet: for the commands that callers trace, and one in `one_in` other reads.
    pub fn enable_tracing(&mut self, one_in: u64, random: impl FnOnce() -> u64) {
        self.sampler.get_or_insert_with(|| Box::new(Sampler::new(one_in, random())));
    }

    /// Makes the next command that ends a part of the trace that a `traceparent` value names. An invalid value is
    /// ignored, as W3C Trace Context requires.
    pub fn set_trace_parent(&mut self, value: &[u8]) {
        if let Some(sampler) = &mut self.sampler {
            sampler.parent = TraceParent::parse(value);
        }
    }

    /// Takes the traced commands since the last call, and the number of all commands since then.
    pub fn take_traced(&mut self) -> (Vec<TracedCommand>, usize) {
        let Some(sampler) = &mut self.sampler else { return (Vec::new(), 0) };
        (std::mem::take(&mut sampler.traced), std::mem::take(&mut sampler.commands))
    }

    fn traced(&mut self) -> impl Iterator<Item = &mut TracedCommand> {
        self.sampler.iter_mut().flat_map(|sampler| &mut sampler.traced)
    }

    /// Every reply of the batch is replaced by this error, because the batch did not become durable.
    pub fn retract(&mut self, error: &Error) {
        for count in &mut self.counts {
            let done = std::mem::take(&mut count.by_outcome[Outcome::Done as usize]);
            count.by_outcome[Outcome::of_error(error) as usize] += done;
        }
        self.traced().for_each(|traced| traced.fail(error));
    }

    /// The place of the command that ended last, for [`Tally::fails`].
    pub fn current(&self) -> Option<usize> {
        self.current
    }

    /// A write that had its reply is answered with an error after all, because too few regions took it in time.
    pub fn fails(&mut self, place: Option<usize>, error: &Error) {
        self.writes_failed += 1;
        if let Some(count) = place.and_then(|place| self.counts.get_mut(place)) {
            let [done, outcome] = [Outcome::Done, Outcome::of_error(error)].map(|one| one as usize);
            count.by_outcome[done] = count.by_outcome[done].saturating_sub(1);
            count.by_outcome[outcome] += 1;
            let prefix = Some(count.prefix.clone());
            // Among the pipelined writes of one table, this may be another one than the write that failed.
            if let Some(traced) = self.traced().find(|it| it.prefix == prefix && it.error.is_none()) {
                traced.fail(error);
            }
        }
    }

    /// Passes on every count that is not 0, with the text that its keys begin with, and resets the counts; returns how many writes failed without their clients'
    /// fault.
    pub fn take(&mut self, mut each: impl FnMut(&[u8], Outcome, u32)) -> u64 {
        for count in &mut self.counts {
            for outcome in Outcome::ALL {
                match std::mem::take(&mut count.by_outcome[outcome as usize]) {
                    0 => {}
                    commands => each(&count.prefix, outcome, commands),
                }
            }
        }
        if self.counts.len() > PREFIXES_KEPT {
            self.counts.clear();
        }
        self.current = None;
        std::mem::take(&mut self.writes_failed)
    }
}

/// Keys of a batch that begin with more different texts count for the default table.
const PREFIXES_MAX: usize = 256;
/// A connection keeps so many between batches.
const PREFIXES_KEPT: usize = 8;

#[cfg(test)]
mod tests {
    use super::{Outcome, Tally};
    use crate::{Error, Reply, find};

    fn run(tally: &mut Tally, words: &[&str], reply: Reply) {
        let args: Vec<&[u8]> = words[1..].iter().map(|word| word.as_bytes()).collect();
        tally.begins(find(words[0].as_bytes()).expect("a command"), &args, false);
        tally.ends(&reply);
    }

    fn taken(tally: &mut Tally) -> (Vec<(String, &'static str, u32)>, u64) {
        let mut counts = Vec::new();
        let failed = tally.take(|prefix, outcome, commands| {
            counts.push((String::from_utf8_lossy(prefix).into_owned(), outcome.name(), commands));
        });
        (counts, failed)
    }

    #[test]
    fn commands_count_for_the_table_of_their_first_key() {
        let mut tally = Tally::default();
        run(&mut tally, &["GET", "users:1"], Reply::Nil);
        run(&mut tally, &["SET", "users:2", "x"], Reply::Error(Error::Unavailable(String::new())));
        run(&mut tally, &["EVAL", "return 1", "1", "orders:1"], Reply::Error(Error::WrongType));
        run(&mut tally, &["PING"], Reply::OK);
        run(&mut tally, &["BLPOP", "jobs:1", "0"], Reply::Nil);
        let users = |outcome, count| ("users".to_owned(), outcome, count);
        let counts = vec![users("done", 1), users("failed", 1), ("orders".to_owned(), "refused", 1)];
        assert_eq!(taken(&mut tally), (counts, 1));
        assert_eq!(taken(&mut tally), (vec![], 0));
    }

    #[test]
    fn a_write_that_follows_its_key_to_another_shard_has_not_failed() {
        let mut tally = Tally::default();
        run(&mut tally, &["SET", "users:1", "x"], Reply::Error(Error::Moved(9000)));
        assert_eq!(taken(&mut tally), (vec![], 0));
    }

    #[test]
    fn a_transaction_counts_once_for_the_table_of_its_first_key() {
        let mut tally = Tally::default();
        run(&mut tally, &["MULTI"], Reply::OK);
        for (name, args) in [("PING", &[][..]), ("INCR", &[&b"orders:1"[..]]), ("INCR", &[b"users:1"]), ("EXEC", &[])] {
            assert_eq!(taken(&mut tally), (vec![], 0));
            tally.begins(find(name.as_bytes()).expect("a command"), args, true);
            tally.ends(&Reply::OK);
        }
        tally.retract(&Error::Unavailable(String::new()));
        assert_eq!(taken(&mut tally).0, [("orders".to_owned(), "failed", 1)]);
    }

    #[test]
    fn reads_are_sampled_unless_their_caller_chooses() {
        let mut tally = Tally::default();
        tally.enable_tracing(3, || 1);
        for words in [&["GET", "a"][..], &["SET", "a", "1"], &["PING"]].repeat(6) {
            run(&mut tally, words, Reply::OK);
        }
        let (traced, commands) = tally.take_traced();
        assert_eq!((traced.iter().map(|it| it.name).collect::<Vec<_>>(), commands), (vec!["get", "get"], 18));
        let parent = |flags| format!("00-{}-{}-{flags}", "1".repeat(32), "2".repeat(16)).into_bytes();
        for _ in 0..6 {
            tally.set_trace_parent(&parent("00"));
            run(&mut tally, &["GET", "a"], Reply::OK);
        }
        tally.set_trace_parent(&parent("01"));
        run(&mut tally, &["SET", "a", "1"], Reply::Error(Error::Later));
        run(&mut tally, &["SET", "a", "1"], Reply::OK);
        tally.fails(tally.current(), &Error::Unavailable(String::new()));
        let traced = tally.take_traced().0;
        assert_eq!(traced.iter().map(|it| (it.name, it.outcome)).collect::<Vec<_>>(), [("set", Outcome::Failed)]);
    }

    #[test]
    fn a_write_that_too_few_regions_took_has_failed() {
        let mut tally = Tally::default();
        run(&mut tally, &["SET", "a", "x"], Reply::OK);
        let place = tally.current();
        run(&mut tally, &["GET", "users:1"], Reply::Nil);
        tally.fails(place, &Error::Unavailable(String::new()));
        let counts = vec![(String::new(), "failed", 1), ("users".to_owned(), "done", 1)];
        assert_eq!(taken(&mut tally), (counts, 1));
        assert_eq!(Outcome::ALL.map(|outcome| outcome as usize), [0, 1, 2]);
    }
}
