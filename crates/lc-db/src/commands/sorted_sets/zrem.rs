//! `ZREM`, `ZREMRANGEBYRANK`, `ZREMRANGEBYSCORE`, `ZREMRANGEBYLEX`: remove members.

use lc_crdt::Kind;

use super::score_bounds::{self, MemberEnd};
use super::score_range::{self, Range};
use crate::arguments::{Args, int};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static ZREM: Command = Command {
    name: "zrem",
    arity: Arity::AtLeast(2),
    group: Group::SortedSets,
    keys: KeySpec::FIRST,
    syntax: "key member [member ...]",
    summary: "Removes members of a sorted set; returns the number of members removed.",
    concurrent: "Removes only the scores that it saw: a concurrent ZADD or increment in another region survives.",
    run: Run::Write(|txn, args| txn.remove_counting(args[0], Kind::Sorted, &args[1..]).map(Reply::count)),
};

pub(crate) static ZREMRANGEBYRANK: Command = Command {
    name: "zremrangebyrank",
    arity: Arity::Exactly(3),
    syntax: "key start stop",
    summary: "Removes the members in a range of ranks; returns the number of members removed.",
    run: Run::Write(|txn, args| score_range::remove(txn, args[0], Range::Ranks(int(args[1])?, int(args[2])?))),
    ..ZREM
};

pub(crate) static ZREMRANGEBYSCORE: Command = Command {
    name: "zremrangebyscore",
    syntax: "key min max",
    summary: "Removes the members in a range of scores; returns the number of members removed.",
    run: Run::Write(zremrangebyscore),
    ..ZREMRANGEBYRANK
};

pub(crate) static ZREMRANGEBYLEX: Command = Command {
    name: "zremrangebylex",
    summary: "Removes the members in a lexicographical range; returns the number of members removed.",
    run: Run::Write(zremrangebylex),
    ..ZREMRANGEBYSCORE
};

fn zremrangebyscore(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    score_range::remove(txn, args[0], Range::Scores(score_bounds::scores(args[1], args[2])?))
}

fn zremrangebylex(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    score_range::remove(txn, args[0], Range::Members(MemberEnd::parse(args[1])?, MemberEnd::parse(args[2])?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn the_last_member_takes_the_key_along() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 1 JFK 2 LGA");
        assert_eq!(paris.run("ZREM busy JFK EWR JFK"), "1");
        assert_eq!(paris.run("ZREM busy LGA"), "1");
        assert!(paris.rows.is_empty(), "the index by score too");
    }

    #[test]
    fn a_concurrent_increment_starts_from_nothing() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD busy 10 JFK");
        tokyo.pull(&paris);
        paris.run("ZREM busy JFK");
        tokyo.run("ZINCRBY busy 2 JFK");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("ZRANGE busy 0 -1 WITHSCORES"), "[[JFK 2]]");
    }

    #[test]
    fn ranks_are_judged_by_what_this_region_sees() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD busy 1 a 2 b 3 c");
        tokyo.pull(&paris);
        assert_eq!(paris.run("ZREMRANGEBYRANK busy 0 -2"), "2");
        tokyo.run("ZADD busy 0 z 9 a");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(tokyo.run("ZRANGE busy 0 -1"), "[z c a]");
        assert_eq!(tokyo.run("ZREMRANGEBYRANK busy 0 -1"), "3");
        assert!(tokyo.rows.is_empty());
        assert_eq!(tokyo.run("ZREMRANGEBYRANK busy x 1"), "ERR value is not an integer or out of range");
    }

    #[test]
    fn a_member_that_moved_elsewhere_meanwhile_stays() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD busy 1 a 2 b 3 c");
        tokyo.pull(&paris);
        assert_eq!(paris.run("ZREMRANGEBYSCORE busy -inf (3"), "2");
        tokyo.run("ZADD busy 9 a");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(tokyo.run("ZRANGE busy 0 -1 WITHSCORES"), "[[c 3] [a 9]]");
        assert_eq!(paris.run("ZREMRANGEBYSCORE busy 5 1"), "0");
    }

    #[test]
    fn members_between_two_leave() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("ZADD names 0 a 0 b 0 c 0 d");
        tokyo.pull(&paris);
        assert_eq!(paris.run("ZREMRANGEBYLEX names [b (d"), "2");
        tokyo.run("ZADD names 0 bb");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(tokyo.run("ZRANGE names 0 -1"), "[a bb d]");
    }
}
