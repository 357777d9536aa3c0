//! `CONFIG`: settings of the node.

use crate::arguments::{Args, shown};
use crate::commands::subcommand::{Subcommand, Subcommands, help};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run, Session, glob};

pub(crate) static COMMAND: Command = Command {
    name: "config",
    arity: Arity::AtLeast(1),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "GET pattern [pattern ...] | SET name value [name value ...] | RESETSTAT | HELP",
    summary: "Reads settings, and changes those that can be changed at runtime. REWRITE is not supported: a node never \
        writes its configuration file.",
    concurrent: "",
    run: Run::Session(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "CONFIG",
    offered: &[
        ("get", Arity::AtLeast(1)),
        ("set", Arity::AtLeast(2)),
        ("resetstat", Arity::Exactly(0)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[(&["rewrite"], "a node never writes its own configuration file")],
};

fn run(_session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    match sub.lower().as_str() {
        "get" => Ok(get(host, sub.args)),
        "set" => set(host, &sub),
        "resetstat" => {
            host.reset_statistics();
            Ok(Reply::OK)
        }
        "help" => Ok(help(HELP)),
        _ => Err(sub.unknown()),
    }
}

fn get(host: &dyn Host, patterns: Args<'_>) -> Reply {
    let patterns: Vec<Vec<u8>> = patterns.iter().map(|pattern| pattern.to_ascii_lowercase()).collect();
    let mut settings = host.config();
    settings.retain(|(name, _)| patterns.iter().any(|pattern| glob::matches(pattern, name.as_bytes())));
    Reply::Map(settings.into_iter().map(|(name, value)| (Reply::bulk(name), Reply::bulk(value))).collect())
}

fn set(host: &dyn Host, sub: &Subcommand<'_>) -> Result<Reply, Error> {
    let (pairs, []) = sub.args.as_chunks() else { return Err(Error::Syntax) };
    let before = host.config();
    let mut wanted: Vec<(String, String)> = Vec::new();
    for [name, value] in pairs {
        let name = shown(name).to_ascii_lowercase();
        if !before.iter().any(|(known, _)| *known == name) {
            return Err(Error::caller(format!("Unknown option or number of arguments for CONFIG SET - '{name}'")));
        }
        if wanted.iter().any(|(other, _)| *other == name) {
            return Err(Error::caller(format!(
                "CONFIG SET failed (possibly related to argument '{name}') - duplicate parameter"
            )));
        }
        wanted.push((name, String::from_utf8_lossy(value).into_owned()));
    }
    for (at, (name, value)) in wanted.iter().enumerate() {
        if let Err(refused) = host.set_config(name, value) {
            restore(host, &before, &wanted[..at]);
            return Err(refused);
        }
    }
    Ok(Reply::OK)
}

/// Restores settings that were changed before another one was refused: either all settings change or none.
fn restore(host: &dyn Host, before: &[(String, String)], changed: &[(String, String)]) {
    for (name, old) in before.iter().filter(|(name, _)| changed.iter().any(|(other, _)| other == name)) {
        // The client gets the first refusal. A setting that accepted the new value accepts its old one again, so the
        // result can be ignored.
        let _ = host.set_config(name, old);
    }
}

const HELP: &[&str] = &[
    "CONFIG subcommand ...:",
    "GET pattern [pattern ...] -- settings whose names match",
    "SET name value [name value ...] -- changes settings, all or none",
    "RESETSTAT -- resets the counters of INFO",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn settings_are_found_by_pattern() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("CONFIG GET MAX*"), "{maxclients=100}");
        assert_eq!(paris.run("CONFIG GET timeout maxclients time*"), "{maxclients=100 timeout=0}");
        assert_eq!(paris.run("CONFIG GET nothing"), "{}");
        assert_eq!(paris.run("CONFIG GET"), "ERR wrong number of arguments for 'config|get' command");
    }

    #[test]
    fn all_settings_change_or_none() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("CONFIG SET Timeout 7"), "OK");
        assert_eq!(paris.run("CONFIG GET timeout"), "{timeout=7}");
        assert_eq!(
            paris.run("CONFIG SET timeout 9 maxclients 5"),
            "ERR CONFIG SET failed - 'maxclients' can not be changed in a test"
        );
        assert_eq!(paris.run("CONFIG GET timeout"), "{timeout=7}");
    }

    #[test]
    fn what_may_not_change_is_refused() {
        let mut paris = Replica::new(1);
        assert_eq!(
            paris.run("CONFIG SET timeout 1 TIMEOUT 2"),
            "ERR CONFIG SET failed (possibly related to argument 'timeout') - duplicate parameter"
        );
        assert_eq!(paris.run("CONFIG SET timeout"), "ERR wrong number of arguments for 'config|set' command");
        assert_eq!(paris.run("CONFIG RESETSTAT"), "OK");
        assert_eq!(
            paris.run("CONFIG REWRITE"),
            "ERR command 'CONFIG REWRITE' is not supported: a node never writes its own configuration file"
        );
        assert_eq!(paris.run("CONFIG FOO"), "ERR unknown subcommand 'FOO'. Try CONFIG HELP.");
    }
}
