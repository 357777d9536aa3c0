//! `ZRANGE` and its variants: members by rank, score or name.

use super::score_algebra;
use super::score_range::{self, By, Form, Selection};
use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static ZRANGE: Command = Command {
    name: "zrange",
    arity: Arity::AtLeast(3),
    group: Group::SortedSets,
    keys: KeySpec::FIRST,
    syntax: "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
    summary: "Returns the members in a range of ranks, scores or names, in either direction.",
    concurrent: "",
    run: Run::Read(|view, args| score_range::run(view, args, Form { by: None, reverse: None, scores: true })),
};

pub(crate) static ZREVRANGE: Command = Command {
    name: "zrevrange",
    syntax: "key start stop [WITHSCORES]",
    summary: "Returns the members in a range of ranks, starting from the highest score.",
    run: Run::Read(|view, args| {
        score_range::run(view, args, Form { by: Some(By::Rank), reverse: Some(true), scores: true })
    }),
    ..ZRANGE
};

pub(crate) static ZRANGEBYSCORE: Command = Command {
    name: "zrangebyscore",
    syntax: "key min max [WITHSCORES] [LIMIT offset count]",
    summary: "Returns the members with scores in a range, ascending.",
    run: Run::Read(|view, args| {
        score_range::run(view, args, Form { by: Some(By::Score), reverse: Some(false), scores: true })
    }),
    ..ZRANGE
};

pub(crate) static ZREVRANGEBYSCORE: Command = Command {
    name: "zrevrangebyscore",
    syntax: "key max min [WITHSCORES] [LIMIT offset count]",
    summary: "Returns the members with scores in a range, descending.",
    run: Run::Read(|view, args| {
        score_range::run(view, args, Form { by: Some(By::Score), reverse: Some(true), scores: true })
    }),
    ..ZRANGE
};

pub(crate) static ZRANGEBYLEX: Command = Command {
    name: "zrangebylex",
    syntax: "key min max [LIMIT offset count]",
    summary: "Returns the members in a lexicographical range, ascending. All members must have the same score.",
    run: Run::Read(|view, args| {
        score_range::run(view, args, Form { by: Some(By::Member), reverse: Some(false), scores: true })
    }),
    ..ZRANGE
};

pub(crate) static ZREVRANGEBYLEX: Command = Command {
    name: "zrevrangebylex",
    syntax: "key max min [LIMIT offset count]",
    summary: "Returns the members in a lexicographical range, descending. All members must have the same score.",
    run: Run::Read(|view, args| {
        score_range::run(view, args, Form { by: Some(By::Member), reverse: Some(true), scores: true })
    }),
    ..ZRANGE
};

pub(crate) static ZRANGESTORE: Command = Command {
    name: "zrangestore",
    arity: Arity::AtLeast(4),
    group: Group::SortedSets,
    keys: KeySpec::TWO,
    syntax: "destination source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]",
    summary: "Stores the result of ZRANGE in a key, overwriting it; returns the number of members.",
    concurrent: "The result is computed from local data. Members that another region adds to the destination \
        concurrently survive. If two regions store concurrently, the destination has the members of both results.",
    run: Run::Write(zrangestore),
};

fn zrangestore(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (destination, source) = (args[0], args[1]);
    let (selection, _) = Selection::parse(&args[2..], Form { by: None, reverse: None, scores: false })?;
    let scored = txn.look_up(|view| selection.read(view, source))?;
    score_algebra::store(txn, destination, scored)
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn ranks_count_from_either_end() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 a 2 b 3 c 4 d 5 e");
        for (line, reply) in [
            ("ZRANGE busy 0 -1", "[a b c d e]"),
            ("ZRANGE busy 0 1 WITHSCORES", "[[a 1] [b 2]]"),
            ("ZRANGE busy -2 -1", "[d e]"),
            ("ZRANGE busy 1 3", "[b c d]"),
            ("ZRANGE busy 0 1 REV", "[e d]"),
            ("ZRANGE busy -2 9 REV", "[b a]"),
            ("ZRANGE busy 3 1", "[]"),
            ("ZRANGE busy 5 9", "[]"),
            ("ZRANGE busy -99 0", "[a]"),
            ("ZRANGE quiet 0 -1", "[]"),
            ("ZRANGE busy 9223372036854775807 -9223372036854775808", "[]"),
        ] {
            assert_eq!(paris.run(line), reply, "{line}");
        }
    }

    #[test]
    fn scores_and_members_bound_a_range() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 a 2 b 2 bb 3 c inf d");
        paris.run("ZADD names 0 a 0 b 0 ba 0 c");
        for (line, reply) in [
            ("ZRANGE busy 2 3 BYSCORE", "[b bb c]"),
            ("ZRANGE busy (2 +inf BYSCORE WITHSCORES", "[[c 3] [d inf]]"),
            ("ZRANGE busy 3 (1 BYSCORE REV", "[c bb b]"),
            ("ZRANGE busy -inf inf BYSCORE LIMIT 1 2", "[b bb]"),
            ("ZRANGE busy inf -inf BYSCORE REV LIMIT 1 -1", "[c bb b a]"),
            ("ZRANGE busy -inf inf BYSCORE LIMIT -1 2", "[]"),
            ("ZRANGE busy -inf inf BYSCORE LIMIT 0 0", "[]"),
            ("ZRANGE names [b + BYLEX", "[b ba c]"),
            ("ZRANGE names (b [c BYLEX", "[ba c]"),
            ("ZRANGE names [c (a BYLEX REV LIMIT 1 2", "[ba b]"),
            ("ZRANGE names - (ba BYLEX", "[a b]"),
            ("ZRANGE names + - BYLEX", "[]"),
            ("ZRANGE busy - [bb BYLEX", "[a b bb]"),
            ("ZRANGE busy [c [b BYLEX REV", "[c bb b]"),
        ] {
            assert_eq!(paris.run(line), reply, "{line}");
        }
    }

    #[test]
    fn options_are_checked() {
        let mut paris = Replica::new(1);
        paris.run("SET text 1");
        for (line, reply) in [
            (
                "ZRANGE busy 0 1 LIMIT 0 1",
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ),
            (
                "ZRANGE busy - + BYLEX WITHSCORES",
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX",
            ),
            ("ZRANGE busy 0 1 BYLEX BYSCORE", "ERR syntax error"),
            ("ZRANGE busy a 1", "ERR value is not an integer or out of range"),
            ("ZRANGE busy a 1 BYSCORE", "ERR min or max is not a float"),
            ("ZRANGE busy a + BYLEX", "ERR min or max not valid string range item"),
            ("ZRANGE busy 0 1 BYSCORE LIMIT 0", "ERR syntax error"),
            ("ZRANGE text 0 1 BYSCORE LIMIT 0 0", "WRONGTYPE Operation against a key holding the wrong kind of value"),
            ("ZRANGE text 2 1", "WRONGTYPE Operation against a key holding the wrong kind of value"),
        ] {
            assert_eq!(paris.run(line), reply, "{line}");
        }
    }

    #[test]
    fn rank_zero_is_the_highest() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 a 2 b 3 c");
        assert_eq!(paris.run("ZREVRANGE busy 0 1 WITHSCORES"), "[[c 3] [b 2]]");
        assert_eq!(paris.run("ZREVRANGE busy -1 -1"), "[a]");
        assert_eq!(paris.run("ZREVRANGE busy 0 1 BYSCORE"), "ERR syntax error");
    }

    #[test]
    fn the_bounds_stand_in_the_direction_of_the_walk() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 a 2 b 3 c");
        assert_eq!(paris.run("ZRANGEBYSCORE busy (1 3"), "[b c]");
        assert_eq!(paris.run("ZREVRANGEBYSCORE busy 3 (1 WITHSCORES"), "[[c 3] [b 2]]");
        assert_eq!(paris.run("ZREVRANGEBYSCORE busy 1 3"), "[]");
        assert_eq!(paris.run("ZRANGEBYSCORE busy -inf +inf WITHSCORES LIMIT 1 1"), "[[b 2]]");
    }

    #[test]
    fn members_of_one_score_are_ordered_by_bytes() {
        let mut paris = Replica::new(1);
        paris.run("ZADD names 0 a 0 b 0 c 0 d");
        assert_eq!(paris.run("ZRANGEBYLEX names [b (d"), "[b c]");
        assert_eq!(paris.run("ZREVRANGEBYLEX names + [b LIMIT 1 9"), "[c b]");
        assert_eq!(paris.run("ZRANGEBYLEX names - [c"), "[a b c]");
        assert_eq!(paris.run("ZRANGEBYLEX names b c"), "ERR min or max not valid string range item");
    }

    #[test]
    fn a_range_becomes_a_sorted_set() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 a 2 b 3 c");
        paris.run("SET top text");
        assert_eq!(paris.run("ZRANGESTORE top busy 0 1 REV"), "2");
        assert_eq!(paris.run("ZRANGE top 0 -1 WITHSCORES"), "[[b 2] [c 3]]");
        assert_eq!(paris.run("ZRANGESTORE top busy 1 (3 BYSCORE LIMIT 1 1"), "1");
        assert_eq!(paris.run("ZRANGE top 0 -1"), "[b]");
        assert_eq!(paris.run("ZRANGESTORE top busy 5 9"), "0");
        assert_eq!(paris.run("ZCARD top"), "0");
        assert_eq!(paris.run("ZRANGESTORE top busy 0 1 WITHSCORES"), "ERR syntax error");
    }

    #[test]
    fn a_score_set_elsewhere_at_the_same_time_stays() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD busy 1 a 2 b");
        paris.run("ZADD top 9 old");
        tokyo.pull(&paris);
        paris.run("ZRANGESTORE top busy 0 -1");
        tokyo.run("ZADD top 5 new");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("ZRANGE top 0 -1"), "[a b new]");
    }
}
