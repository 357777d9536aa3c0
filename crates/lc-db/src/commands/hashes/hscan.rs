//! `HSCAN`: a page of the fields of a hash with their values.

use lc_crdt::{Cell, Kind};

use crate::arguments::{Args, is};
use crate::commands::element_scan;
use crate::view::text_of;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "hscan",
    arity: Arity::AtLeast(2),
    group: Group::Hashes,
    keys: KeySpec::FIRST,
    syntax: "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
    summary: "Iterates over the fields and values of a hash.",
    concurrent: "",
    run: Run::Read(run),
};

fn run(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let mut others = Vec::with_capacity(args.len());
    for (at, word) in args.iter().enumerate() {
        // The other options are pairs, and a pattern may be this word too.
        if at < 2 || others.len() % 2 == 1 || !is(word, "novalues") {
            others.push(*word);
        }
    }
    match others.len() == args.len() {
        true => element_scan::run(view, args, Kind::Hash, show),
        false => element_scan::run(view, &others, Kind::Hash, |field, _, found| found.push(Reply::bulk(field))),
    }
}

fn show(field: &[u8], cell: &Cell, found: &mut Vec<Reply>) {
    found.extend([Reply::bulk(field), Reply::bulk_or_nil(cell.visible().map(text_of))]);
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn fields_come_with_their_values() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("HSCAN plane 0"), "[0 []]");
        paris.run("HSET plane tail N1");
        paris.run("HINCRBY plane seats 2");
        assert_eq!(paris.run("HSCAN plane 0 MATCH t*"), "[0 [tail N1]]");
        assert_eq!(paris.run("HSCAN plane 0 MATCH s* COUNT 1"), "[0 [seats 2]]");
        assert_eq!(paris.run("HSCAN plane x"), "ERR invalid cursor");
        assert_eq!(paris.run("HSCAN plane 0 COUNT 0"), "ERR syntax error");
        paris.run("SET text 1");
        assert_eq!(paris.run("HSCAN text 0"), "WRONGTYPE Operation against a key holding the wrong kind of value");
    }
}
