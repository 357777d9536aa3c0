//! `HGETALL`, `HKEYS`, `HVALS`, `HLEN`: all fields or values of a hash, O(n), and their number.

use lc_crdt::Kind;

use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static HGETALL: Command = Command {
    name: "hgetall",
    arity: Arity::Exactly(1),
    group: Group::Hashes,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns all fields of a hash with their values.",
    concurrent: "",
    run: Run::Read(hgetall),
};

pub(crate) static HKEYS: Command =
    Command { name: "hkeys", summary: "Returns all field names of a hash.", run: Run::Read(hkeys), ..HGETALL };

pub(crate) static HVALS: Command =
    Command { name: "hvals", summary: "Returns all values of a hash.", run: Run::Read(hvals), ..HGETALL };

pub(crate) static HLEN: Command = Command {
    name: "hlen",
    summary: "Returns the number of fields of a hash.",
    run: Run::Read(|view, args| Ok(Reply::Int(view.length(args[0], Kind::Hash)? as i64))),
    ..HGETALL
};

fn hgetall(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let pairs = view.pairs(args[0])?;
    Ok(Reply::Map(pairs.into_iter().map(|(field, value)| (Reply::Bulk(field), Reply::Bulk(value))).collect()))
}

fn hkeys(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let fields = view.fields(args[0], Kind::Hash)?;
    Ok(Reply::Array(fields.into_iter().map(Reply::Bulk).collect()))
}

fn hvals(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let pairs = view.pairs(args[0])?;
    Ok(Reply::Array(pairs.into_iter().map(|(_, value)| Reply::Bulk(value)).collect()))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_hash_that_is_not_there_is_empty() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("HGETALL plane"), "{}");
        paris.run("HSET plane tail N1 seats 2");
        paris.run("HINCRBY plane seats 3");
        assert_eq!(paris.run("HGETALL plane"), "{seats=5 tail=N1}");
    }

    #[test]
    fn fields_stand_in_the_order_in_which_hscan_gives_them() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("HKEYS plane"), "[]");
        paris.run("HSET plane tail N1");
        assert_eq!(paris.run("HKEYS plane"), "[tail]");
    }

    #[test]
    fn values_come_without_their_fields() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("HVALS plane"), "[]");
        paris.run("HSET plane tail N1");
        assert_eq!(paris.run("HVALS plane"), "[N1]");
    }

    #[test]
    fn a_field_counts_once() {
        let mut paris = Replica::new(1);
        paris.run("HSET plane tail N1 tail N2 seats 2");
        assert_eq!(paris.run("HLEN plane"), "2");
        assert_eq!(paris.run("HLEN train"), "0");
    }
}
