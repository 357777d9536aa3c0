//! `ZCOUNT`, `ZLEXCOUNT`, `ZCARD`: count members. Counting a range visits each member in it.

use lc_crdt::Kind;

use super::score_bounds::{self, MemberEnd};
use super::score_range::{Range, Selection};
use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, ScoreSpan, View};

pub(crate) static ZCOUNT: Command = Command {
    name: "zcount",
    arity: Arity::Exactly(3),
    group: Group::SortedSets,
    keys: KeySpec::FIRST,
    syntax: "key min max",
    summary: "Returns the number of members with scores in a range.",
    concurrent: "",
    run: Run::Read(zcount),
};

pub(crate) static ZLEXCOUNT: Command = Command {
    name: "zlexcount",
    summary: "Returns the number of members in a lexicographical range. All members must have the same score.",
    run: Run::Read(zlexcount),
    ..ZCOUNT
};

pub(crate) static ZCARD: Command = Command {
    name: "zcard",
    arity: Arity::Exactly(1),
    syntax: "key",
    summary: "Returns the number of members of a sorted set.",
    run: Run::Read(|view, args| Ok(Reply::Int(view.length(args[0], Kind::Sorted)? as i64))),
    ..ZCOUNT
};

fn zcount(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let span = score_bounds::scores(args[1], args[2])?;
    if span == Some(ScoreSpan::ALL) {
        return Ok(Reply::Int(view.length(args[0], Kind::Sorted)? as i64));
    }
    Ok(Reply::count(Selection::all(Range::Scores(span)).count(view, args[0])?))
}

fn zlexcount(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let range = Range::Members(MemberEnd::parse(args[1])?, MemberEnd::parse(args[2])?);
    Ok(Reply::count(Selection::all(range).count(view, args[0])?))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn both_scores_count_unless_excluded() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 a 2 b 3 c");
        assert_eq!(paris.run("ZCOUNT busy 1 3"), "3");
        assert_eq!(paris.run("ZCOUNT busy (1 (3"), "1");
        assert_eq!(paris.run("ZCOUNT busy -inf +inf"), "3");
        assert_eq!(paris.run("ZCOUNT busy 3 1"), "0");
        assert_eq!(paris.run("ZCOUNT busy a 1"), "ERR min or max is not a float");
        paris.run("SET text 1");
        assert_eq!(paris.run("ZCOUNT text 3 1"), "WRONGTYPE Operation against a key holding the wrong kind of value");
    }

    #[test]
    fn both_ends_count_unless_excluded() {
        let mut paris = Replica::new(1);
        paris.run("ZADD names 0 a 0 b 0 c");
        assert_eq!(paris.run("ZLEXCOUNT names - +"), "3");
        assert_eq!(paris.run("ZLEXCOUNT names (a [b"), "1");
        assert_eq!(paris.run("ZLEXCOUNT names [b -"), "0");
        assert_eq!(paris.run("ZLEXCOUNT names a b"), "ERR min or max not valid string range item");
    }

    #[test]
    fn a_member_counts_once() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 JFK 2 JFK 3 LGA");
        assert_eq!(paris.run("ZCARD busy"), "2");
        assert_eq!(paris.run("ZCARD quiet"), "0");
    }
}
