//! `ZINTER`, `ZUNION`, `ZDIFF` and their variants: intersection, union and difference.

use super::score_algebra::{self, Form, Request};
use super::score_range;
use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static ZINTER: Command = Command {
    name: "zinter",
    arity: Arity::AtLeast(2),
    group: Group::SortedSets,
    keys: KeySpec::NONE,
    syntax: "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]",
    summary: "Returns the intersection of sorted sets, with the scores combined.",
    concurrent: "",
    run: Run::Read(zinter),
};

pub(crate) static ZINTERSTORE: Command = Command {
    name: "zinterstore",
    arity: Arity::AtLeast(3),
    group: Group::SortedSets,
    keys: KeySpec::FIRST,
    syntax: "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX]",
    summary: "Stores the result of ZINTER in a key, overwriting it; returns the number of members.",
    concurrent: "The result is computed from local data. Members that another region adds to the destination \
        concurrently survive. If two regions store concurrently, the destination has the members of both results.",
    run: Run::Write(zinterstore),
};

pub(crate) static ZUNION: Command = Command {
    name: "zunion",
    summary: "Returns the union of sorted sets, with the scores combined.",
    run: Run::Read(zunion),
    ..ZINTER
};

pub(crate) static ZUNIONSTORE: Command = Command {
    name: "zunionstore",
    summary: "Stores the result of ZUNION in a key, overwriting it; returns the number of members.",
    run: Run::Write(zunionstore),
    ..ZINTERSTORE
};

pub(crate) static ZDIFF: Command = Command {
    name: "zdiff",
    syntax: "numkeys key [key ...] [WITHSCORES]",
    summary: "Returns the members of the first sorted set that are in none of the other sets.",
    run: Run::Read(zdiff),
    ..ZINTER
};

pub(crate) static ZDIFFSTORE: Command = Command {
    name: "zdiffstore",
    syntax: "destination numkeys key [key ...]",
    summary: "Stores the result of ZDIFF in a key, overwriting it; returns the number of members.",
    run: Run::Write(zdiffstore),
    ..ZINTERSTORE
};

pub(crate) static ZINTERCARD: Command = Command {
    name: "zintercard",
    syntax: "numkeys key [key ...] [LIMIT limit]",
    summary: "Returns the size of the intersection of sorted sets, counting up to the limit.",
    run: Run::Read(zintercard),
    ..ZINTER
};

fn zinter(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let request = Request::parse(args, Form { name: "zinter", weighted: true, scores: true, limited: false })?;
    Ok(score_range::reply(request.intersection(view)?, request.scores))
}

fn zinterstore(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let request =
        Request::parse(&args[1..], Form { name: "zinterstore", weighted: true, scores: false, limited: false })?;
    let scored = txn.look_up(|view| request.intersection(view))?;
    score_algebra::store(txn, args[0], scored)
}

fn zunion(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let request = Request::parse(args, Form { name: "zunion", weighted: true, scores: true, limited: false })?;
    Ok(score_range::reply(request.union(view)?, request.scores))
}

fn zunionstore(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let request =
        Request::parse(&args[1..], Form { name: "zunionstore", weighted: true, scores: false, limited: false })?;
    let scored = txn.look_up(|view| request.union(view))?;
    score_algebra::store(txn, args[0], scored)
}

fn zdiff(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let request = Request::parse(args, Form { name: "zdiff", weighted: false, scores: true, limited: false })?;
    Ok(score_range::reply(request.difference(view)?, request.scores))
}

fn zdiffstore(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let request =
        Request::parse(&args[1..], Form { name: "zdiffstore", weighted: false, scores: false, limited: false })?;
    let scored = txn.look_up(|view| request.difference(view))?;
    score_algebra::store(txn, args[0], scored)
}

fn zintercard(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let request = Request::parse(args, Form { name: "zintercard", weighted: false, scores: false, limited: true })?;
    Ok(Reply::count(request.intersection_count(view)?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn only_members_of_all_are_answered() {
        let mut paris = Replica::new(1);
        paris.run("ZADD a 1 x 2 y inf i");
        paris.run("ZADD b 10 y 20 z -inf i");
        paris.run("SET text 1");
        for (line, reply) in [
            ("ZINTER 2 a b WITHSCORES", "[[i 0] [y 12]]"),
            ("ZINTER 2 a b WEIGHTS 0 1 AGGREGATE MAX WITHSCORES", "[[i 0] [y 10]]"),
            ("ZINTER 2 a nothing", "[]"),
            ("ZINTER 2 nothing text", "WRONGTYPE Operation against a key holding the wrong kind of value"),
            ("ZINTERSTORE text 2 a b AGGREGATE MIN", "2"),
            ("ZRANGE text 0 -1 WITHSCORES", "[[i -inf] [y 2]]"),
            ("ZINTERSTORE text 2 a nothing", "0"),
            ("ZCARD text", "0"),
        ] {
            assert_eq!(paris.run(line), reply, "{line}");
        }
    }

    #[test]
    fn an_increment_of_the_destination_elsewhere_stays() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD a 1 x");
        paris.run("ZADD both 7 x");
        tokyo.pull(&paris);
        paris.run("ZINTERSTORE both 1 a");
        tokyo.run("ZINCRBY both 100 x");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(tokyo.run("ZSCORE both x"), "101");
    }

    #[test]
    fn scores_are_weighted_and_combined() {
        let mut paris = Replica::new(1);
        paris.run("ZADD a 1 x 2 y");
        paris.run("ZADD b 10 y 20 z");
        paris.run("SADD plain x");
        for (line, reply) in [
            ("ZUNION 2 a b", "[x y z]"),
            ("ZUNION 2 a b WITHSCORES", "[[x 1] [y 12] [z 20]]"),
            ("ZUNION 2 a b WEIGHTS 10 1 AGGREGATE MAX WITHSCORES", "[[x 10] [y 20] [z 20]]"),
            ("ZUNION 2 a b AGGREGATE min WITHSCORES", "[[x 1] [y 2] [z 20]]"),
            ("ZUNION 2 plain a WEIGHTS 5 1 WITHSCORES", "[[y 2] [x 6]]"),
            ("ZUNION 1 nothing", "[]"),
            ("ZUNION 0 a", "ERR at least 1 input key is needed for 'zunion' command"),
            ("ZUNION x a", "ERR value is not an integer or out of range"),
            ("ZUNION 3 a b", "ERR syntax error"),
            ("ZUNION 2 a b WEIGHTS 1", "ERR syntax error"),
            ("ZUNION 2 a b WEIGHTS 1 x", "ERR weight value is not a float"),
            ("ZUNION 2 a b AGGREGATE avg", "ERR syntax error"),
            ("ZUNIONSTORE c 2 a b WITHSCORES", "ERR syntax error"),
            ("ZUNIONSTORE c 0 a", "ERR at least 1 input key is needed for 'zunionstore' command"),
            ("ZUNIONSTORE a 2 a b", "3"),
            ("ZRANGE a 0 -1 WITHSCORES", "[[x 1] [y 12] [z 20]]"),
        ] {
            assert_eq!(paris.run(line), reply, "{line}");
        }
    }

    #[test]
    fn two_regions_that_store_at_once_leave_the_members_of_both() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD a 1 x");
        tokyo.run("ZADD b 2 y");
        paris.run("ZUNIONSTORE all 1 a");
        tokyo.run("ZUNIONSTORE all 1 b");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("ZRANGE all 0 -1"), "[x y]");
    }

    #[test]
    fn members_of_the_others_are_left_out() {
        let mut paris = Replica::new(1);
        paris.run("ZADD a 1 x 2 y 3 z");
        paris.run("SADD plain y");
        assert_eq!(paris.run("ZDIFF 2 a plain WITHSCORES"), "[[x 1] [z 3]]");
        assert_eq!(paris.run("ZDIFF 1 nothing"), "[]");
        assert_eq!(paris.run("ZDIFF 1 a WEIGHTS 1"), "ERR syntax error");
        assert_eq!(paris.run("ZDIFF 0 a"), "ERR at least 1 input key is needed for 'zdiff' command");
        assert_eq!(paris.run("ZDIFFSTORE rest 2 a a"), "0");
        assert_eq!(paris.run("ZDIFFSTORE rest 2 a plain"), "2");
    }

    #[test]
    fn storing_replaces_what_was_seen() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD a 1 x");
        paris.run("ZADD rest 1 old");
        tokyo.pull(&paris);
        tokyo.run("ZDIFFSTORE rest 2 a nothing");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("ZRANGE rest 0 -1"), "[x]");
    }

    #[test]
    fn counting_ends_at_the_limit() {
        let mut paris = Replica::new(1);
        paris.run("ZADD a 1 x 2 y 3 z");
        paris.run("ZADD limit 1 x 2 y");
        assert_eq!(paris.run("ZINTERCARD 2 a limit"), "2");
        assert_eq!(paris.run("ZINTERCARD 2 limit a"), "2");
        assert_eq!(paris.run("ZINTERCARD 2 a limit LIMIT 1"), "1");
        assert_eq!(paris.run("ZINTERCARD 1 a LIMIT 0"), "3");
        assert_eq!(paris.run("ZINTERCARD 1 a LIMIT -1"), "ERR LIMIT can't be negative");
        assert_eq!(paris.run("ZINTERCARD 1 a LIMIT"), "ERR syntax error");
        assert_eq!(paris.run("ZINTERCARD 0 a"), "ERR at least 1 input key is needed for 'zintercard' command");
    }
}
