//! Finds the keys among a command's arguments.

use crate::arguments::int;
use crate::command_spec::Command;
use crate::commands::geo::geosearch;
use crate::commands::lists::sort;
use crate::commands::streams::xread;
use crate::{Error, Group, KeySpec};

/// Whether a command never has keys.
pub(super) fn none(command: &Command) -> bool {
    command.keys == KeySpec::NONE && counted_at(command).is_none() && !command.reads_streams()
}

/// The keys among a command's arguments.
pub(crate) fn of<'a>(command: &Command, args: &[&'a [u8]]) -> Result<Vec<&'a [u8]>, Error> {
    Ok(positions(command, args)?.into_iter().map(|at| args[at]).collect())
}

/// Where the keys are among a command's arguments.
pub(crate) fn positions(command: &Command, args: &[&[u8]]) -> Result<Vec<usize>, Error> {
    let mut keys: Vec<usize> = command.key_positions(args.len()).collect();
    if command.name == "sort" {
        keys.extend(sort::destination_at(args));
    }
    if command.group == Group::Geo {
        keys.extend(geosearch::destination_at(command, args));
    }
    if command.reads_streams() {
        let (first, count) = xread::parse(command, args)?.keys;
        keys.extend(first..first + count);
    }
    if let Some(at) = counted_at(command) {
        let invalid = || Error::caller("Invalid arguments specified for command");
        let count = args
            .get(at)
            .and_then(|count| int(count).ok())
            .and_then(|count| usize::try_from(count).ok())
            .ok_or_else(invalid)?;
        let step = counted_step(command);
        let counted = at + 1
            ..count.saturating_mul(step).checked_add(at + 1).filter(|end| *end <= args.len()).ok_or_else(invalid)?;
        // Scripts may do without keys.
        if counted.is_empty() && command.group != Group::Scripts {
            return Err(invalid());
        }
        keys.extend(counted.step_by(step));
    }
    Ok(keys)
}

/// The position of the argument that holds the number of keys, according to the syntax.
pub(super) fn counted_at(command: &Command) -> Option<usize> {
    // Most commands begin with a key, and none of these has a number of keys.
    let syntax = Some(command.syntax).filter(|syntax| !syntax.starts_with("key"))?;
    syntax.as_bytes().split(|byte| *byte == b' ').take(COUNTED_WITHIN).position(|word| word == b"numkeys")
}

/// The distance between the keys that follow their number.
pub(super) fn counted_step(command: &Command) -> usize {
    if command.syntax.starts_with("numkeys key value") { 2 } else { 1 }
}

/// Every command is looked at, and none has the number later than this.
const COUNTED_WITHIN: usize = 3;

#[cfg(test)]
mod tests {
    use super::counted_at;
    use crate::COMMANDS;

    #[test]
    fn the_number_of_keys_is_found_wherever_there_is_one() {
        for command in COMMANDS.iter().filter(|command| command.syntax.contains("numkeys")) {
            assert!(counted_at(command).is_some(), "{}", command.name);
        }
    }
}
