//! `FCALL` and `FCALL_RO`: calls a function of a library that `FUNCTION LOAD` has kept.

use super::eval::{read_in, run_writing};
use super::function::{Found, find};
use crate::arguments::Args;
use crate::permissions::ScriptScope;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static FCALL: Command = Command {
    name: "fcall",
    arity: Arity::AtLeast(2),
    group: Group::Scripts,
    keys: KeySpec::NONE,
    syntax: "function numkeys [key [key ...]] [arg [arg ...]]",
    summary: "Calls a function of a library, as one atomic write.",
    concurrent: "Each change merges by its own rule; every region applies the function's changes atomically.",
    run: Run::Write(|txn, args| write(txn, args, &ScriptScope::default())),
};

pub(crate) static FCALL_RO: Command = Command {
    name: "fcall_ro",
    summary: "Calls a function with the flag no-writes.",
    concurrent: "",
    run: Run::Read(|view, args| read(view, args, &ScriptScope::default())),
    ..FCALL
};

/// `FCALL` within a database: the first argument is a [`ScriptScope`]. See `databases.rs`.
pub(crate) static FCALL_IN: Command = Command {
    name: "db:fcall",
    arity: Arity::AtLeast(3),
    syntax: "database function numkeys [key [key ...]] [arg [arg ...]]",
    run: Run::Write(|txn, args| write(txn, &args[1..], &ScriptScope::parse(args[0])?)),
    ..FCALL
};

pub(crate) static FCALL_RO_IN: Command = Command {
    name: "db:fcall_ro",
    run: Run::Read(|view, args| read(view, &args[1..], &ScriptScope::parse(args[0])?)),
    ..FCALL_IN
};

fn write(txn: &mut Txn<'_>, args: Args<'_>, scope: &ScriptScope) -> Result<Reply, Error> {
    let Found { script, only_reads, copies_restricted } = find(&txn.view(), args[0])?;
    match only_reads {
        true => read_in(&txn.view(), args, &|| Ok(script.clone()), scope),
        false => txn.in_script(copies_restricted, |txn| run_writing(txn, args, &|| Ok(script.clone()), scope)),
    }
}

fn read(view: &View<'_>, args: Args<'_>, scope: &ScriptScope) -> Result<Reply, Error> {
    let Found { script, only_reads, .. } = find(view, args[0])?;
    if !only_reads {
        return Err(Error::caller("Can not execute a script with write flag using *_ro command."));
    }
    read_in(view, args, &|| Ok(script.clone()), scope)
}
