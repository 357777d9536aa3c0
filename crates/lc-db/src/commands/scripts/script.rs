//! `SCRIPT`: the scripts that this node knows by name.

use lc_script::{Limits, library};

use super::eval;
use crate::arguments::{Args, is};
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run};

pub(crate) static COMMAND: Command = Command {
    name: "script",
    arity: Arity::AtLeast(1),
    group: Group::Scripts,
    keys: KeySpec::NONE,
    syntax: "LOAD script | EXISTS sha1 [sha1 ...] | FLUSH [ASYNC | SYNC] | KILL | DEBUG NO | HELP",
    summary: "Manages this node's script cache, which is cleared by a restart.",
    concurrent: "",
    run: Run::Session(|_, _, args| run(args)),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "SCRIPT",
    offered: &[
        ("load", Arity::Exactly(1)),
        ("exists", Arity::AtLeast(1)),
        ("flush", Arity::AtLeast(0)),
        ("kill", Arity::Exactly(0)),
        ("debug", Arity::Exactly(1)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[],
};

fn run(args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    match sub.lower().as_str() {
        "load" => {
            let limits = Limits::default();
            lc_script::check(sub.args[0], limits).map_err(|failure| eval::refusal(failure, limits))?;
            Ok(Reply::Bulk(library::load(sub.args[0])))
        }
        "exists" => Ok(Reply::Array(sub.args.iter().map(|name| Reply::flag(library::find(name).is_some())).collect())),
        "flush" if sub.args.len() <= 1 && sub.args.iter().all(|word| is(word, "async") || is(word, "sync")) => {
            library::forget_all();
            Ok(Reply::OK)
        }
        "flush" => Err(Error::caller("SCRIPT FLUSH only support SYNC|ASYNC option")),
        "kill" => kill(),
        "debug" if is(sub.args[0], "no") => Ok(Reply::OK),
        "debug" if is(sub.args[0], "yes") || is(sub.args[0], "sync") => {
            Err(Error::NotOffered("the script debugger is not implemented".to_owned()))
        }
        "debug" => Err(Error::caller("Use SCRIPT DEBUG YES/SYNC/NO")),
        "help" => Ok(help(HELP)),
        _ => Err(sub.unknown()),
    }
}

pub(super) fn kill() -> Result<Reply, Error> {
    if lc_script::kill_all() {
        Ok(Reply::OK)
    } else {
        Err(Error::Raised("NOTBUSY No scripts in execution right now.".to_owned()))
    }
}

const HELP: &[&str] = &[
    "SCRIPT subcommand ...:",
    "LOAD script -- caches a script and returns its SHA-1 for EVALSHA",
    "EXISTS sha1 [sha1 ...] -- checks whether the scripts are in this node's cache",
    "FLUSH [ASYNC|SYNC] -- clears the cache",
    "KILL -- stops the scripts and functions that run on this node, and discards their writes",
    "DEBUG NO -- has no effect: there is no debugger",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn scripts_are_known_by_the_hash_of_their_text() {
        let mut paris = Replica::new(1);
        let sha1 = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
        assert_eq!(paris.run(&format!("EVALSHA {sha1} 0")), "NOSCRIPT No matching script. Please use EVAL.");
        assert_eq!(paris.run("SCRIPT LOAD \"return 1\""), sha1);
        assert_eq!(paris.run(&format!("SCRIPT EXISTS {sha1} x")), "[1 0]");
        assert_eq!(paris.run(&format!("EVALSHA {} 0", sha1.to_uppercase())), "1");
        assert!(paris.run("SCRIPT LOAD \"return (\"").starts_with("ERR Error compiling script"));
        assert_eq!(paris.run("SCRIPT FLUSH ASYNC"), "OK");
        assert_eq!(paris.run(&format!("SCRIPT EXISTS {sha1}")), "[0]");
        assert_eq!(paris.run("SCRIPT FLUSH ASYNC ASYNC"), "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        assert_eq!(paris.run("SCRIPT FLUSH now"), "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        assert_eq!(paris.run("SCRIPT KILL"), "NOTBUSY No scripts in execution right now.");
        assert!(paris.run("SCRIPT DEBUG YES").contains("the script debugger is not implemented"));
    }
}
