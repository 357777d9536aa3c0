//! `EVAL` and its kind: a script runs as one write or one read, and other regions get what it did, not its text.

use std::time::Duration;

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::RowError;
use lc_script::{Failure, Limits, Script, library};

use super::fcall::{FCALL_IN, FCALL_RO_IN};
use super::values::{check_depth, reply_of, value_of};
use crate::access_notes::ScriptNotes;
use crate::arguments::{Args, database, int, shown};
use crate::commands::keyspace::dbsize;
use crate::commands::pubsub::publish;
use crate::commands::server::time;
use crate::coordination::{check_undeclared, is_covered_by};
use crate::databases::{self, Named};
use crate::keyless::check_scope_in_script;
use crate::permissions::ScriptScope;
use crate::session::{read_within, run_one};
use crate::slots::check_in_script;
use crate::{Arity, Capacity, Command, Error, Group, KeySpec, Lookups, Reply, Run, Txn, View, commands};

pub(crate) static EVAL: Command = Command {
    name: "eval",
    arity: Arity::AtLeast(2),
    group: Group::Scripts,
    keys: KeySpec::NONE,
    syntax: "script numkeys [key [key ...]] [arg [arg ...]]",
    summary: "Runs a Lua script as one atomic write. An uncaught error rolls back all of the script's writes.",
    concurrent: "Each change merges by its own rule; every region applies the script's changes atomically.",
    run: Run::Write(|txn, args| write(txn, args, &|| Ok(Bytes::copy_from_slice(args[0])))),
};

pub(crate) static EVALSHA: Command = Command {
    name: "evalsha",
    syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]",
    summary: "Runs a script from this node's cache by its SHA-1. Returns NOSCRIPT if the script is not cached.",
    run: Run::Write(|txn, args| check_name(args[0]).and_then(|()| write(txn, args, &|| known(args)))),
    ..EVAL
};

pub(crate) static EVAL_RO: Command = Command {
    name: "eval_ro",
    summary: "Runs a read-only Lua script.",
    concurrent: "",
    run: Run::Read(|view, args| read(view, args, &|| Ok(Bytes::copy_from_slice(args[0])))),
    ..EVAL
};

pub(crate) static EVALSHA_RO: Command = Command {
    name: "evalsha_ro",
    summary: "Runs a read-only script from this node's cache by its SHA-1.",
    concurrent: "",
    run: Run::Read(|view, args| check_name(args[0]).and_then(|()| read(view, args, &|| known(args)))),
    ..EVALSHA
};

/// `EVAL` within a database: the first argument is a [`ScriptScope`]. See `databases.rs`.
pub(crate) static EVAL_IN: Command = Command {
    name: "db:eval",
    arity: Arity::AtLeast(3),
    syntax: "database script numkeys [key [key ...]] [arg [arg ...]]",
    run: Run::Write(|txn, args| {
        write_in(txn, &args[1..], &|| Ok(Bytes::copy_from_slice(args[1])), &ScriptScope::parse(args[0])?)
    }),
    ..EVAL
};

pub(crate) static EVAL_RO_IN: Command = Command {
    name: "db:eval_ro",
    run: Run::Read(|view, args| {
        read_in(view, &args[1..], &|| Ok(Bytes::copy_from_slice(args[1])), &ScriptScope::parse(args[0])?)
    }),
    ..EVAL_IN
};

/// The command that runs a script or a function within a database, and the script's text or the function's name.
pub(crate) fn within_database(command: &Command, args: Args<'_>) -> Result<(&'static Command, Bytes), Error> {
    let within = match command.name {
        "fcall" => &FCALL_IN,
        "fcall_ro" => &FCALL_RO_IN,
        name if name.ends_with("_ro") => &EVAL_RO_IN,
        _ => &EVAL_IN,
    };
    let text = match command.name.starts_with("evalsha") {
        true => check_name(args[0]).and_then(|()| split(args)).and_then(|_| known(args))?,
        false => Bytes::copy_from_slice(args[0]),
    };
    Ok((within, text))
}

fn known(args: Args<'_>) -> Result<Bytes, Error> {
    library::find(args[0]).ok_or_else(no_script)
}

/// Refuses a name that can be none before anything else is looked at.
fn check_name(name: &[u8]) -> Result<(), Error> {
    if name.len() == SHA1_DIGITS { Ok(()) } else { Err(no_script()) }
}

pub(crate) fn no_script() -> Error {
    Error::Raised("NOSCRIPT No matching script. Please use EVAL.".to_owned())
}

const SHA1_DIGITS: usize = 40;

/// Splits `script numkeys key ... arg ...` into keys and arguments.
fn split<'a>(args: Args<'a>) -> Result<(Args<'a>, Args<'a>), Error> {
    let count = int(args[1])?;
    let count = usize::try_from(count).map_err(|_| Error::caller("Number of keys can't be negative"))?;
    args[2..].split_at_checked(count).ok_or(Error::caller("Number of keys can't be greater than number of args"))
}

/// Finds the text of a script, once its keys are known to be right.
pub(crate) type Text<'a> = dyn Fn() -> Result<Bytes, Error> + 'a;

fn write(txn: &mut Txn<'_>, args: Args<'_>, text: &Text<'_>) -> Result<Reply, Error> {
    write_in(txn, args, text, &ScriptScope::default())
}

fn write_in(txn: &mut Txn<'_>, args: Args<'_>, text: &Text<'_>, scope: &ScriptScope) -> Result<Reply, Error> {
    let text = split(args).and_then(|_| text())?;
    txn.in_script(lc_script::copies_restricted(&text), |txn| run_writing(txn, args, &|| Ok(text.clone()), scope))
}

/// Runs a script or a function that may write. Call it within [`Txn::in_script`].
pub(crate) fn run_writing(
    txn: &mut Txn<'_>,
    args: Args<'_>,
    text: &Text<'_>,
    scope: &ScriptScope,
) -> Result<Reply, Error> {
    let ((keys, arguments), text, database) = (split(args)?, text()?, scope.database);
    if lc_script::only_reads(&text) {
        txn.reply_scope.has_undeclared_keys = true;
        return read_in(&txn.view(), args, &|| Ok(text.clone()), scope);
    }
    let (named, mut selected) = (named_keys(keys, database), database);
    let stand_ins = txn.stand_ins.clone();
    let routed = routing_keys(&named, &stand_ins);
    // The entry's own bound is checked at its end, and by then a loop could have filled the node's memory.
    let written = Capacity::for_entry();
    txn.run_together();
    // After such an error the records are half changed, so the script must not go on, whatever it catches.
    let (mut fatal, mut lookups) = (None, Lookups::default());
    let mode = RunMode::of(&txn.view());
    let mut notes = ScriptNotes::new(scope, txn.tables(), keys);
    let outcome = run(&text, (&shown_keys(keys, database), arguments), mode, &mut |words| {
        if let Some(error) = &fatal {
            return Err(Error::clone(error));
        }
        // A script cannot widen the placement of its messages by selecting database 0.
        let published_in = if selected > 0 { selected } else { database };
        let before = txn.extent();
        let reply = call_in(words, scope, &mut selected, &mut |command, args| {
            let used = keys_to_check(&txn.view(), command, args);
            check_in_script(&txn.view(), command, args, &named)?;
            check_unnamed(&txn.view(), &used, &routed)
                .inspect_err(|error| fatal = error.is_temporary().then(|| error.clone()))?;
            check_scope_in_script(&txn.view(), command, args, &routed)?;
            check_undeclared(&txn.view(), &used, &routed, command.run.writes())
                .inspect_err(|error| fatal = Some(error.clone()))?;
            notes.note(command, args);
            if txn.reply_scope.is_stored && !txn.reply_scope.has_undeclared_keys {
                let all = commands::keys_of(command, args);
                txn.reply_scope.has_undeclared_keys = all.iter().any(|key| !named.contains(key));
            }
            match command.run {
                Run::Session(_) if command.name == "time" => Ok(time::reply(txn.now_ms())),
                // It is published once the script's writes are kept, so nobody can be counted yet.
                Run::Session(_) if command.name == "publish" || command.name == "spublish" => {
                    txn.check_channel(if published_in == 0 { args[0] } else { databases::prefix(published_in) })?;
                    txn.publish(publish::message(command.name == "spublish", args, published_in));
                    Ok(Reply::Int(0))
                }
                Run::Write(_) if command.group == Group::Scripts => Err(not_from_script(command.name)),
                Run::Read(_) | Run::Write(_) | Run::Session(_) => match run_one(txn, command, args, &mut lookups) {
                    Ok(reply) => reply.ok_or_else(|| not_from_script(command.name)),
                    Err(error) => {
                        fatal = Some(error.clone());
                        Err(error)
                    }
                },
                Run::Transaction(_) => Err(not_from_script(command.name)),
            }
        });
        written.take(txn.bytes_since(before)).inspect_err(|error| fatal = Some(error.clone()))?;
        reply
    });
    txn.add_lookups(lookups);
    notes.finish(fatal.as_ref().or(outcome.as_ref().err()));
    fatal.map_or(outcome, Err).and_then(|reply| check_depth(reply, txn.level()))
}

fn read(view: &View<'_>, args: Args<'_>, text: &Text<'_>) -> Result<Reply, Error> {
    read_in(view, args, text, &ScriptScope::default())
}

pub(crate) fn read_in(view: &View<'_>, args: Args<'_>, text: &Text<'_>, scope: &ScriptScope) -> Result<Reply, Error> {
    let ((keys, arguments), text, database) = (split(args)?, text()?, scope.database);
    let (named, mut selected) = (named_keys(keys, database), database);
    let (routed, bounds) = (routing_keys(&named, view.stand_ins()), view.reply_bounds().unwrap_or_default());
    // A script that catches a temporary failure would answer as if the record were something else.
    let mut fatal = None;
    let mut notes = ScriptNotes::new(scope, view.tables(), keys);
    let outcome = run(&text, (&shown_keys(keys, database), arguments), RunMode::of(view), &mut |words| {
        let reply = call_in(words, scope, &mut selected, &mut |command, args| {
            let used = keys_to_check(view, command, args);
            check_in_script(view, command, args, &named)?;
            check_unnamed(view, &used, &routed)?;
            check_scope_in_script(view, command, args, &routed)?;
            check_undeclared(view, &used, &routed, false)?;
            notes.note(command, args);
            match dbsize::as_read(command).run {
                Run::Session(_) if command.name == "time" => Ok(time::reply(view.now_ms())),
                Run::Read(_) if command.group != Group::Scripts => read_within(command, args, view, bounds),
                Run::Write(_) => Err(Error::caller("Write commands are not allowed from read-only scripts.")),
                _ => Err(not_from_script(command.name)),
            }
        });
        if let Err(error) = &reply
            && error.is_temporary()
        {
            fatal.get_or_insert_with(|| error.clone());
        }
        reply
    });
    notes.finish(fatal.as_ref().or(outcome.as_ref().err()));
    let level = view.tables().map_or(Level::NEWEST, lc_policy::Tables::level);
    fatal.map_or(outcome, Err).and_then(|reply| check_depth(reply, level))
}

/// The keys by whose tables' dials a script runs. A database is one table, so a script within one need not name any.
pub(crate) fn named_keys<'a>(keys: &[&'a [u8]], database: u8) -> Vec<&'a [u8]> {
    if keys.is_empty() && database > 0 { vec![databases::prefix(database)] } else { keys.to_vec() }
}

/// The keys by which a script has come to this node.
fn routing_keys<'a>(named: &[&'a [u8]], stand_ins: &'a [Bytes]) -> Vec<&'a [u8]> {
    if named.is_empty() { stand_ins.iter().map(AsRef::as_ref).collect() } else { named.to_vec() }
}

/// The database of a command that runs a script or a function within one.
pub(crate) fn database_of(command: &Command, args: Args<'_>) -> Option<u8> {
    let is_within = command.group == Group::Scripts && command.name.starts_with("db:");
    ScriptScope::database_in(args.first().filter(|_| is_within)?).ok()
}

/// The keys as the script knows them: without the prefix of its database.
fn shown_keys<'a>(keys: Args<'a>, database: u8) -> Vec<&'a [u8]> {
    let prefix = databases::prefix(database);
    keys.iter().map(|key| key.strip_prefix(prefix).unwrap_or(key)).collect()
}

/// Runs the command that a script calls, on the keys of its database.
fn call_in(
    words: &[&[u8]],
    scope: &ScriptScope,
    selected: &mut u8,
    run: &mut dyn FnMut(&'static Command, Args<'_>) -> Result<Reply, Error>,
) -> Result<Reply, Error> {
    let (command, args) = callable(words)?;
    scope.check(command, args, *selected)?;
    match (command.name, args) {
        ("ping", []) => return Ok(Reply::Word("PONG")),
        ("ping" | "echo", [message]) => return Ok(Reply::bulk(message)),
        ("info", _) => return Ok(Reply::Text(INFO_IN_SCRIPTS.to_owned())),
        ("select", [number]) => {
            *selected = database(number)?;
            return Ok(Reply::OK);
        }
        _ => {}
    }
    let database = *selected;
    let stored = crate::stored_keys::translated(command, args);
    if database == 0 && !databases::names_another(command) && stored.is_none() {
        return run(command, args);
    }
    let stored: Option<Vec<&[u8]>> = stored.as_ref().map(|args| args.iter().map(AsRef::as_ref).collect());
    let Named { command, args } = databases::named(command, stored.as_deref().unwrap_or(args), database)?;
    let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    let reply = run(command, &args).map_err(|error| databases::unnamed_error(error, database))?;
    Ok(databases::unnamed(command, reply, database))
}

/// The command that a script calls.
fn callable<'a, 'b>(words: &'a [&'b [u8]]) -> Result<(&'static Command, Args<'a>), Error>
where
    'b: 'a,
{
    let (name, args) = words.split_first().ok_or(Error::Syntax)?;
    let command = commands::offered(name, args)?;
    if !command.arity.allows(args.len()) {
        return Err(Error::caller("Wrong number of args calling Redis command from script"));
    }
    Ok((command, args))
}

/// The keys of a command in a script. While all tables have the default dials, there is nothing to check.
fn keys_to_check<'a>(view: &View<'_>, command: &Command, args: Args<'a>) -> Vec<&'a [u8]> {
    if view.tables().is_some() { commands::keys_of(command, args) } else { Vec::new() }
}

/// Refuses a key that a script uses and has not named, if the key's table has dials that nobody has looked at for it.
fn check_unnamed(view: &View<'_>, keys: &[&[u8]], named: &[&[u8]]) -> Result<(), Error> {
    let unnamed = keys.iter().find_map(|key| Some((key, view.table_beyond(&[key], named)?)));
    unnamed.map_or(Ok(()), |(key, table)| {
        // Tables of one home return from a failover one by one.
        if view.tables().is_some_and(|tables| named.iter().any(|named| is_covered_by(tables, key, named))) {
            let why = format!("the primary of table {table} is changing; the script was not executed, retry");
            return Err(Error::Unavailable(why));
        }
        Err(Error::caller(format!(
            "the script accesses {} in table {table}, which has its own dials; declare one of that table's keys in KEYS",
            shown(key)
        )))
    })
}

fn not_from_script(name: &str) -> Error {
    Error::caller(format!("This Redis command is not allowed from script: {name}"))
}

/// Runs one command for a script.
type Call<'a> = dyn FnMut(&[&[u8]]) -> Result<Reply, Error> + 'a;

/// The processor time after which a script that holds the node's lock is stopped, and repeated on a snapshot.
const BUDGET: Duration = Duration::from_millis(15);
/// The same for the memory that it has allocated. `table.concat` takes up to 30 ms for so much.
const BUDGET_BYTES: usize = 4 << 20;

/// How a node runs a script.
#[derive(Clone, Copy)]
struct RunMode {
    has_budget: bool,
    /// The client's node caches such a script. If this node did too, the client's `SCRIPT FLUSH` would miss it.
    is_forwarded: bool,
}

impl RunMode {
    fn of(view: &View<'_>) -> RunMode {
        RunMode { has_budget: view.has_budget(), is_forwarded: view.is_forwarded() }
    }
}

fn run(
    text: &[u8],
    (keys, arguments): (Args<'_>, Args<'_>),
    RunMode { has_budget, is_forwarded }: RunMode,
    call: &mut Call<'_>,
) -> Result<Reply, Error> {
    let mut limits = Limits::default();
    let has_budget = has_budget && limits.time > BUDGET;
    if has_budget {
        (limits.time, limits.growth_bytes) = (BUDGET, BUDGET_BYTES);
    }
    let names: Vec<_> = keys.iter().map(|key| lc_policy::client_key(key)).collect();
    let keys: Vec<&[u8]> = names.iter().map(|name| &**name).collect();
    let killable = (!has_budget).then(lc_script::Killable::begin);
    let outcome =
        lc_script::run(&Script { text, keys: &keys, arguments }, limits, &mut |words| value_of(call(words).into()));
    if killable.is_some_and(lc_script::Killable::was_killed) {
        return Err(Error::script_killed());
    }
    if has_budget && matches!(outcome, Err(Failure::TimeUp)) {
        return Err(RowError::OverBudget.into());
    }
    if !is_forwarded && !matches!(outcome, Err(Failure::Compile(_))) {
        library::remember(text);
    }
    outcome.map(reply_of).map_err(|failure| refusal(failure, limits))
}

/// The error for a script that returned nothing.
pub(crate) fn refusal(failure: Failure, limits: Limits) -> Error {
    match failure {
        Failure::Compile(why) => Error::caller(format!("Error compiling script (new function): {why}")),
        Failure::Raised(text) => Error::Raised(String::from_utf8_lossy(&text).into_owned()),
        Failure::TimeUp => Error::caller(format!(
            "script stopped after {} ms of processor time (limits.script_time_ms); its writes were not applied",
            limits.time.as_millis()
        )),
        Failure::MemoryFull => Error::caller(format!(
            "script stopped: it needs more than {} MiB of memory; its writes were not applied",
            limits.memory_bytes >> 20
        )),
    }
}

/// A script may run on any node, and holds its lock. So `INFO` has only the fields that are the same on all of them.
const INFO_IN_SCRIPTS: &str = "# Server\r\nredis_version:7.0.15\r\n\r\n# Replication\r\nrole:master\r\n";

#[cfg(test)]
mod tests;
