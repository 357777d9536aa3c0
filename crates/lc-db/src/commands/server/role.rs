//! `ROLE`, `LASTSAVE`, `MODULE` and `LOLWUT`: questions that tools ask of any Redis server.

use super::info::fields;
use crate::arguments::{int, is};
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Group, Host, KeySpec, Reply, Run};

pub(crate) static ROLE: Command = Command {
    name: "role",
    arity: Arity::Exactly(0),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "",
    summary: "Returns master, because every node accepts writes, and the position of this node's journal.",
    concurrent: "",
    run: Run::Session(|_, host, _| {
        let offset = number(host, "replication", "master_repl_offset");
        Ok(Reply::Array(vec![Reply::bulk("master"), offset, Reply::Array(Vec::new())]))
    }),
};

pub(crate) static LASTSAVE: Command = Command {
    name: "lastsave",
    summary: "Returns the Unix time of the last journal sync, or of the node's start if there was none since.",
    run: Run::Session(|_, host, _| Ok(number(host, "persistence", "rdb_last_save_time"))),
    ..ROLE
};

pub(crate) static LOLWUT: Command = Command {
    name: "lolwut",
    arity: Arity::AtLeast(0),
    syntax: "[VERSION version]",
    summary: "Returns the versions of Lightcone and of the Redis commands that it follows.",
    run: Run::Session(|_, _, args| {
        if args.len() >= 2 && is(args[0], "version") {
            int(args[1])?;
        }
        Ok(Reply::Text(format!("Lightcone {}, compatible with Redis ver. 7.0.15\n", env!("CARGO_PKG_VERSION"))))
    }),
    ..ROLE
};

pub(crate) static MODULE: Command = Command {
    name: "module",
    arity: Arity::AtLeast(1),
    syntax: "LIST | HELP",
    summary: "Returns an empty list: there are no modules. The JSON commands are built in.",
    run: Run::Session(|_, _, args| match MODULE_SUBCOMMANDS.find(args)?.lower().as_str() {
        "list" => Ok(Reply::Array(Vec::new())),
        _ => Ok(help(&["MODULE subcommand:", "LIST -- returns an empty list", "HELP -- this text"])),
    }),
    ..ROLE
};

pub(crate) static MODULE_SUBCOMMANDS: Subcommands = Subcommands {
    of: "MODULE",
    offered: &[("list", Arity::Exactly(0)), ("help", Arity::Exactly(0))],
    left_out: &[(&["load", "loadex", "unload"], "the data types of modules have no merge rules")],
};

/// A number from `INFO`; nil if the node does not report it.
fn number(host: &dyn Host, section: &str, name: &str) -> Reply {
    let info = host.info(Some(section));
    let value = fields(&info).find(|(field, _)| *field == name).and_then(|(_, value)| value.parse().ok());
    value.map_or(Reply::Nil, Reply::Int)
}
