//! `ZREMRANGEBYLEX`: removes the members between two ends.

use super::score_bounds::MemberEnd;
use super::score_range::{self, Range};
use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "zremrangebylex",
    arity: Arity::Exactly(3),
    group: Group::SortedSets,
    keys: KeySpec::FIRST,
    syntax: "key min max",
    summary: "Removes the members in a lexicographical range; returns the number of members removed.",
    concurrent: "Removes only the scores that it saw: a concurrent ZADD or increment in another region survives.",
    run: Run::Write(run),
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    score_range::remove(txn, args[0], Range::Members(MemberEnd::parse(args[1])?, MemberEnd::parse(args[2])?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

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
