//! A conditional transaction: comparisons, then one of two lists of commands, as a single write.
//!
//! It is one internal command that declares the keys of the comparisons and of both lists. So it is forwarded, locked
//! and deduplicated like any other write, and the comparisons are evaluated where the write is executed.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_crdt::Number;

use crate::arguments::{Args, shown};
use crate::session::run_one;
use crate::{
    Arity, Capacity, Command, Error, Group, KeySpec, Lookups, Reply, Run, Txn, commands, databases, read_command,
};

pub(crate) static COMMAND: Command = Command {
    name: "db:if",
    arity: Arity::AtLeast(2),
    group: Group::Transactions,
    keys: KeySpec { first: 2, last: -1, step: 1 },
    syntax: "transaction key [key ...]",
    summary: "",
    concurrent: "",
    run: Run::Write(run),
};

/// Runs `then` if all comparisons hold, and `otherwise` if not. An error in any command undoes all of them.
///
/// The reply is a list of two: whether the comparisons held, and the list of the commands' replies.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Conditional {
    /// The conditions.
    pub compare: Vec<Comparison>,
    /// Commands, each as its name and arguments.
    pub then: Vec<Vec<Bytes>>,
    /// Likewise.
    pub otherwise: Vec<Vec<Bytes>>,
}

/// A condition on a key, or on a field of a hash.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Comparison {
    /// The key.
    pub key: Bytes,
    /// The field, if the key holds a hash.
    pub field: Option<Bytes>,
    /// The kind of condition.
    pub test: Test,
    /// The value, number or context to compare with; empty for `Exists` and `Missing`.
    pub operand: Bytes,
}

/// The kind of a comparison. The four orderings compare numbers, and a missing value counts as 0, as for `INCRBY`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub enum Test {
    Exists,
    Missing,
    Equals,
    NotEquals,
    LessThan,
    AtMost,
    GreaterThan,
    AtLeast,
    Context,
}

impl Test {
    /// In the order of their codes.
    const ALL: [Test; 9] = [
        Test::Exists,
        Test::Missing,
        Test::Equals,
        Test::NotEquals,
        Test::LessThan,
        Test::AtMost,
        Test::GreaterThan,
        Test::AtLeast,
        Test::Context,
    ];

    fn is_numeric(self) -> bool {
        matches!(self, Test::LessThan | Test::AtMost | Test::GreaterThan | Test::AtLeast)
    }
}

impl Conditional {
    /// The most comparisons, and the most commands in each list.
    pub const ITEMS_MAX: usize = 1000;

    /// The command that runs the transaction: name and arguments.
    ///
    /// # Errors
    /// A comparison or a command of either list is invalid.
    pub fn words(&self) -> Result<Vec<Bytes>, Error> {
        let stored = self.with_stored_keys();
        let keys = stored.checked_keys()?;
        let head = [Bytes::from_static(COMMAND.name.as_bytes()), stored.encode()];
        Ok(head.into_iter().chain(keys.into_iter().map(Bytes::copy_from_slice)).collect())
    }

    /// A session cannot translate the keys inside the encoded transaction. Invalid commands stay as they are.
    fn with_stored_keys(&self) -> Conditional {
        let mut stored = self.clone();
        for comparison in &mut stored.compare {
            comparison.key = lc_policy::stored_key(&comparison.key).into_owned().into();
        }
        for words in stored.then.iter_mut().chain(&mut stored.otherwise) {
            let args = allowed(words).ok().and_then(|(command, args)| crate::stored_keys::translated(command, &args));
            if let Some(args) = args {
                words.truncate(1);
                words.extend(args);
            }
        }
        stored
    }

    /// Visits the commands that an encoded transaction may run, including the reads of its comparisons.
    pub(crate) fn each_command(
        args: Args<'_>,
        visit: &mut dyn FnMut(&Command, Args<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Conditional { compare, then, otherwise } = declared(args)?;
        let reads = compare.into_iter().map(|Comparison { key, field, .. }| match field {
            Some(field) => vec![Bytes::from_static(b"hget"), key, field],
            None => vec![Bytes::from_static(b"get"), key],
        });
        for words in reads.chain(then).chain(otherwise) {
            let (command, args) = allowed(&words)?;
            visit(command, &args)?;
        }
        Ok(())
    }

    /// Checks all that does not depend on records, and returns each key once.
    fn checked_keys(&self) -> Result<Vec<&[u8]>, Error> {
        if [self.compare.len(), self.then.len(), self.otherwise.len()].iter().any(|&count| count > Self::ITEMS_MAX) {
            return Err(Error::caller(format!("compare, then and else can have {} items each", Self::ITEMS_MAX)));
        }
        let mut keys = Vec::new();
        for (index, comparison) in self.compare.iter().enumerate() {
            comparison.check().map_err(|error| located("compare", index, error))?;
            keys.push(comparison.key.as_ref());
        }
        for (list, commands) in [("then", &self.then), ("else", &self.otherwise)] {
            for (index, words) in commands.iter().enumerate() {
                let (command, args) = allowed(words).map_err(|error| located(list, index, error))?;
                keys.extend(commands::keys_of(command, &args));
            }
        }
        let mut seen = BTreeSet::new();
        keys.retain(|key| seen.insert(*key));
        if keys.is_empty() { Err(Error::caller("the transaction has no comparison and no command")) } else { Ok(keys) }
    }

    fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_varint(&mut out, self.compare.len() as u64);
        for Comparison { key, field, test, operand } in &self.compare {
            out.extend([*test as u8, u8::from(field.is_some())]);
            [key, operand].into_iter().chain(field).for_each(|bytes| put_bytes(&mut out, bytes));
        }
        for commands in [&self.then, &self.otherwise] {
            put_varint(&mut out, commands.len() as u64);
            for words in commands {
                put_varint(&mut out, words.len() as u64);
                words.iter().for_each(|word| put_bytes(&mut out, word));
            }
        }
        out.into()
    }

    fn decode(bytes: &[u8]) -> Result<Conditional, Malformed> {
        let mut reader = Reader::new(Bytes::copy_from_slice(bytes));
        reader.version(VERSION, "version of a transaction")?;
        let word = |reader: &mut Reader| reader.bytes(bytes.len(), "word of a transaction");
        let count = |reader: &mut Reader| reader.bounded(Self::ITEMS_MAX as u64, "items of a transaction");
        let mut compare = Vec::new();
        for _ in 0..count(&mut reader)? {
            let test = *Test::ALL.get(usize::from(reader.byte("test")?)).ok_or(Malformed::OutOfBounds("test"))?;
            let (has_field, key, operand) = (reader.byte("field")? != 0, word(&mut reader)?, word(&mut reader)?);
            compare.push(Comparison { key, test, operand, field: has_field.then(|| word(&mut reader)).transpose()? });
        }
        let mut lists = [Vec::new(), Vec::new()];
        for commands in &mut lists {
            for _ in 0..count(&mut reader)? {
                let words = reader.bounded(WORDS_MAX as u64, "words of a command")?;
                commands.push((0..words).map(|_| word(&mut reader)).collect::<Result<_, _>>()?);
            }
        }
        reader.end("transaction")?;
        let [then, otherwise] = lists;
        Ok(Conditional { compare, then, otherwise })
    }
}

impl Comparison {
    fn check(&self) -> Result<(), Error> {
        match self.test {
            Test::Context if self.field.is_some() => {
                Err(Error::caller("only a string has a context, a field has none"))
            }
            Test::Context => crate::Context::parse(&self.operand).map(drop),
            test if test.is_numeric() => number(&self.operand).map(drop),
            _ => Ok(()),
        }
    }

    fn holds(&self, txn: &Txn<'_>) -> Result<bool, Error> {
        let view = txn.view();
        let read = |of_key: &str, of_field: &str| match &self.field {
            None => read_command(&[of_key.as_bytes(), &self.key], &view),
            Some(field) => read_command(&[of_field.as_bytes(), &self.key, field], &view),
        };
        let value = || read("get", "hget").map(|reply| if let Reply::Bulk(value) = reply { Some(value) } else { None });
        let order = || -> Result<Ordering, Error> {
            let stored = Number::parse_exact(value()?.as_deref().unwrap_or(b"0"));
            let stored = stored.ok_or(Error::caller("the stored value is not a number"))?;
            Ok(compare(stored, number(&self.operand)?))
        };
        Ok(match self.test {
            Test::Exists => read("exists", "hexists")? != Reply::Int(0),
            Test::Missing => read("exists", "hexists")? == Reply::Int(0),
            Test::Equals => value()?.as_ref() == Some(&self.operand),
            Test::NotEquals => value()?.as_ref() != Some(&self.operand),
            Test::LessThan => order()?.is_lt(),
            Test::AtMost => order()?.is_le(),
            Test::GreaterThan => order()?.is_gt(),
            Test::AtLeast => order()?.is_ge(),
            Test::Context => crate::Context::of_key(&view, &self.key)? == crate::Context::parse(&self.operand)?,
        })
    }
}

/// The transaction in a command's arguments.
fn declared(args: Args<'_>) -> Result<Conditional, Error> {
    let transaction = Conditional::decode(args[0]).map_err(|_| Error::Syntax)?;
    if transaction.checked_keys()? != args[1..] {
        return Err(Error::caller("the declared keys are not those of the transaction"));
    }
    Ok(transaction)
}

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let transaction = declared(args)?;
    txn.run_together();
    let mut holds = true;
    for (index, comparison) in transaction.compare.iter().enumerate() {
        holds = holds && comparison.holds(txn).map_err(|error| located("compare", index, error))?;
    }
    let (list, commands) = if holds { ("then", &transaction.then) } else { ("else", &transaction.otherwise) };
    let (capacity, written) = (Capacity::for_reply(*txn.bounds()), Capacity::for_entry());
    let (mut replies, mut lookups) = (Vec::new(), Lookups::default());
    for (index, words) in commands.iter().enumerate() {
        let ((command, args), before) = (allowed(words)?, txn.extent());
        let reply = match run_one(txn, command, &args, &mut lookups) {
            Err(error) | Ok(Some(Reply::Error(error))) => return Err(located(list, index, error)),
            Ok(reply) => reply.unwrap_or(Reply::Nil),
        };
        capacity.take_reply(&reply)?;
        written.take(txn.bytes_since(before))?;
        replies.push(reply);
    }
    txn.add_lookups(lookups);
    Ok(Reply::Array(vec![Reply::flag(holds), Reply::Array(replies)]))
}

/// The command and its arguments, if it names all the keys that it uses and never waits.
fn allowed(words: &[Bytes]) -> Result<(&'static Command, Vec<&[u8]>), Error> {
    let (name, args) = words.split_first().ok_or(Error::caller("the command is empty"))?;
    if words.len() > WORDS_MAX {
        return Err(Error::caller(format!("a command can have {WORDS_MAX} words")));
    }
    let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    let command = commands::offered(name, &args)?;
    if !command.arity.allows(args.len()) {
        return Err(Error::Arity(command.name.into()));
    }
    let has_patterns = command.name.starts_with("sort") && args[1..].iter().any(|arg| arg.contains(&b'*'));
    let is_allowed = matches!(command.run, Run::Read(_) | Run::Write(_))
        && !matches!(command.group, Group::Blocking | Group::Scripts)
        && !command.name.contains(':')
        && !databases::names_another(command)
        && !has_patterns
        && !commands::keys_of(command, &args).is_empty();
    if !is_allowed {
        return Err(Error::caller(format!(
            "'{}' cannot be used here: a command must name its keys, and cannot block, run a script or name a database",
            command.name
        )));
    }
    Ok((command, args))
}

/// Names the failed item in an error about the request or a value. Other errors keep their kind.
fn located(list: &str, index: usize, error: Error) -> Error {
    match error.code() {
        "ERR" => Error::caller(format!("{list}[{index}]: {error}; nothing was written")),
        _ => error,
    }
}

fn number(text: &[u8]) -> Result<Number, Error> {
    Number::parse_exact(text).ok_or_else(|| Error::caller(format!("'{}' is not a number", shown(text))))
}

fn compare(one: Number, other: Number) -> Ordering {
    match (one.as_decimal(), other.as_decimal()) {
        (Some(one), Some(other)) => one.cmp(&other),
        _ => one.as_f64().total_cmp(&other.as_f64()),
    }
}

const VERSION: u8 = 1;
/// Bounds the memory of a decoded command, which is 32 bytes per word.
const WORDS_MAX: usize = 100_000;

#[cfg(test)]
mod tests;
