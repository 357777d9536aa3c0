//! `ZSCORE`, `ZMSCORE`: the scores of members.

use lc_crdt::Kind;

use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static ZSCORE: Command = Command {
    name: "zscore",
    arity: Arity::Exactly(2),
    group: Group::SortedSets,
    keys: KeySpec::FIRST,
    syntax: "key member",
    summary: "Returns the score of a member, or nil if it does not exist.",
    concurrent: "",
    run: Run::Read(|view, args| Ok(view.score(args[0], args[1])?.map_or(Reply::Nil, Reply::Double))),
};

pub(crate) static ZMSCORE: Command = Command {
    name: "zmscore",
    arity: Arity::AtLeast(2),
    syntax: "key member [member ...]",
    summary: "Returns the scores of members, with nil for each missing member.",
    run: Run::Read(zmscore),
    ..ZSCORE
};

fn zmscore(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, members) = (args[0], &args[1..]);
    if view.head_of_kind(key, Kind::Sorted)?.is_none() {
        return Ok(Reply::Array(vec![Reply::Nil; members.len()]));
    }
    let score = |member: &&[u8]| {
        let cell = view.element_unchecked(key, Kind::Sorted, member)?;
        Ok(cell.and_then(|cell| cell.score()).map_or(Reply::Nil, Reply::Double))
    };
    Ok(Reply::Array(members.iter().map(score).collect::<Result<_, Error>>()?))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_member_that_is_not_there_has_no_score() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 2.5 JFK inf LGA");
        assert_eq!(paris.run("ZSCORE busy JFK"), "2.5");
        assert_eq!(paris.run("ZSCORE busy LGA"), "inf");
        assert_eq!(paris.run("ZSCORE busy EWR"), "nil");
        assert_eq!(paris.run("ZSCORE quiet EWR"), "nil");
    }

    #[test]
    fn scores_stand_in_the_order_of_the_members() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 2.5 JFK 1 LGA");
        assert_eq!(paris.run("ZMSCORE busy LGA EWR JFK"), "[1 nil 2.5]");
        assert_eq!(paris.run("ZMSCORE quiet LGA"), "[nil]");
    }
}
