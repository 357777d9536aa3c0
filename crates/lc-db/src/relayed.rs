//! Placement check for a command that an operator sends to another region through the node that they are connected to.

use lc_policy::Tables;

use crate::arguments::{Args, is};
use crate::channel_scope::literal_prefix;
use crate::command_spec::{Command, Group, Run};
use crate::commands;
use crate::commands::consistency::with;
use crate::{Error, held_here};

/// Checks that a command may travel from region `from` to region `to`, and its reply back. Returns the keys and channels
/// that it names.
///
/// # Errors
/// One of the regions does not hold a table that the command names, or `to` holds a table that `from` does not and the
/// command could reveal it. A command that cannot be parsed is refused too, because its keys are unknown.
pub fn check_relayed<'a>(tables: &Tables, words: Args<'a>, from: &str, to: &str) -> Result<Vec<&'a [u8]>, Error> {
    if tables.restricted().is_empty() {
        return Ok(Vec::new());
    }
    let (command, args) = parse(words)?;
    let mut named = commands::keys_of(command, args);
    let listed = listed_prefix(command, args).filter(|prefix| !tables.spans_partitions(prefix));
    named.extend(listed);
    match command.group {
        Group::Messages if command.name.ends_with("publish") => named.push(args[0]),
        Group::Messages if command.name == "pubsub" => named.extend(&args[1..]),
        Group::Messages => named.extend(args),
        _ if command.name == "watch" => named.extend(args),
        _ => {}
    }
    held_here(tables, from, &named)?;
    held_here(tables, to, &named)?;
    let may_list_any_key = match command.run {
        Run::Read(_) | Run::Write(_) if command.group == Group::Scripts => true,
        Run::Read(_) => named.is_empty() || command.name == "db:randomkey",
        // A slow command may be on a table that was restricted later.
        _ => matches!(command.name, "pubsub" | "slowlog"),
    };
    match tables.withheld_from(from).find(|table| may_list_any_key && table.receives(to)) {
        Some(table) => Err(Error::elsewhere(table, from)),
        None => Ok(named),
    }
}

/// The command behind any `WITH`, and its arguments.
fn parse(mut words: Args<'_>) -> Result<(&'static Command, Args<'_>), Error> {
    loop {
        let (name, args) = words.split_first().ok_or(Error::Syntax)?;
        let command = commands::offered(name, args)?;
        if !command.arity.allows(args.len()) {
            return Err(Error::Arity(command.name.into()));
        }
        if command.name != "with" {
            return Ok((command, args));
        }
        words = with::command_of(args)?;
    }
}

/// The start of the pattern of `KEYS` or `SCAN`, if all keys that match belong to one table.
fn listed_prefix<'a>(command: &Command, args: Args<'a>) -> Option<&'a [u8]> {
    let pattern = match command.name {
        "keys" => args[0],
        // The last MATCH counts.
        "scan" => args[1..].as_chunks::<2>().0.iter().rfind(|option| is(option[0], "match"))?[1],
        _ => return None,
    };
    Some(literal_prefix(pattern)).filter(|prefix| prefix.contains(&b':'))
}

#[cfg(test)]
mod tests {
    use super::check_relayed;
    use crate::testing::{placed, words};

    fn outcome(line: &str, from: &str, to: &str) -> &'static str {
        let words = words(line);
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        check_relayed(&placed(&[("papers", "oslo,rome")]), &words, from, to).map_or_else(|error| error.code(), |_| "OK")
    }

    #[test]
    fn a_command_that_names_a_restricted_table_travels_only_between_its_regions() {
        for line in [
            "GET papers:1",
            "MSET open:1 a papers:1 b",
            "WITH ID 7 WITH ACK local SET papers:1 a",
            "PUBLISH papers:1 a",
            "WATCH papers:1",
            "KEYS papers:a*",
            "EVAL x 1 papers:1",
        ] {
            let outcomes =
                [("kyiv", "oslo"), ("oslo", "kyiv"), ("rome", "oslo")].map(|(from, to)| outcome(line, from, to));
            assert_eq!(outcomes, ["ELSEWHERE", "ELSEWHERE", "OK"], "{line}");
        }
    }

    #[test]
    fn a_command_that_can_list_keys_is_not_sent_to_a_region_with_more_tables() {
        for line in [
            "KEYS *",
            "KEYS pap*:1",
            "SCAN 0",
            "SCAN 0 MATCH open:* MATCH *",
            "RANDOMKEY",
            "WITH READ eventual KEYS *",
            "EVAL x 1 open:1",
            "FCALL_RO f 0",
            "PUBSUB CHANNELS",
        ] {
            let outcomes =
                [("kyiv", "oslo"), ("oslo", "kyiv"), ("rome", "oslo")].map(|(from, to)| outcome(line, from, to));
            assert_eq!(outcomes, ["ELSEWHERE", "OK", "OK"], "{line}");
        }
    }

    #[test]
    fn other_commands_travel_anywhere_unless_they_are_malformed() {
        for line in ["PING", "INFO", "DBSIZE", "SET open:1 papers:1", "KEYS open:*", "SCAN 0 COUNT 5 MATCH open:*"] {
            assert_eq!(outcome(line, "kyiv", "oslo"), "OK", "{line}");
        }
        for line in ["SETT papers:1 a", "GET open:1 papers:1", "WITH ID 7"] {
            assert_eq!(outcome(line, "oslo", "kyiv"), "ERR", "{line}");
        }
    }
}
