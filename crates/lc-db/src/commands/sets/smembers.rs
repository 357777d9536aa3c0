//! `SMEMBERS`, `SCARD`, `SISMEMBER`, `SMISMEMBER`: read the members of a set.

use lc_crdt::Kind;

use crate::arguments::Args;
use crate::commands::small_collections::sort_integers;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static SMEMBERS: Command = Command {
    name: "smembers",
    arity: Arity::Exactly(1),
    group: Group::Sets,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns all members of a set.",
    concurrent: "",
    run: Run::Read(smembers),
};

pub(crate) static SCARD: Command = Command {
    name: "scard",
    summary: "Returns the number of members of a set.",
    run: Run::Read(|view, args| Ok(Reply::Int(view.length(args[0], Kind::Set)? as i64))),
    ..SMEMBERS
};

pub(crate) static SISMEMBER: Command = Command {
    name: "sismember",
    arity: Arity::Exactly(2),
    syntax: "key member",
    summary: "Returns 1 if a set has the member, otherwise 0.",
    run: Run::Read(|view, args| Ok(Reply::flag(view.is_member(args[0], args[1])?))),
    ..SMEMBERS
};

pub(crate) static SMISMEMBER: Command = Command {
    name: "smismember",
    arity: Arity::AtLeast(2),
    syntax: "key member [member ...]",
    summary: "Returns, for each given member, whether the set has it.",
    run: Run::Read(smismember),
    ..SMEMBERS
};

fn smembers(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let mut members: Vec<Reply> = view.fields(args[0], Kind::Set)?.into_iter().map(Reply::Bulk).collect();
    sort_integers(&mut members);
    Ok(Reply::Set(members))
}

fn smismember(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, members) = (args[0], &args[1..]);
    if view.head_of_kind(key, Kind::Set)?.is_none() {
        return Ok(Reply::Array(vec![Reply::flag(false); members.len()]));
    }
    let has = |member: &&[u8]| Ok(Reply::flag(view.element_unchecked(key, Kind::Set, member)?.is_some()));
    Ok(Reply::Array(members.iter().map(has).collect::<Result<_, Error>>()?))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_set_that_is_not_there_is_empty() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("SMEMBERS carriers"), "{}");
        paris.run("SADD carriers AF LH");
        assert_eq!(paris.run("SMEMBERS carriers"), "{AF LH}");
    }

    #[test]
    fn a_member_counts_once() {
        let mut paris = Replica::new(1);
        paris.run("SADD carriers AF AF LH");
        assert_eq!(paris.run("SCARD carriers"), "2");
        assert_eq!(paris.run("SCARD trains"), "0");
    }

    #[test]
    fn only_members_are_members() {
        let mut paris = Replica::new(1);
        paris.run("SADD carriers AF");
        assert_eq!(paris.run("SISMEMBER carriers AF"), "1");
        assert_eq!(paris.run("SISMEMBER carriers LH"), "0");
        assert_eq!(paris.run("SISMEMBER trains AF"), "0");
    }

    #[test]
    fn answers_stand_in_the_order_of_the_members() {
        let mut paris = Replica::new(1);
        paris.run("SADD carriers AF");
        assert_eq!(paris.run("SMISMEMBER carriers LH AF"), "[0 1]");
        assert_eq!(paris.run("SMISMEMBER trains LH AF"), "[0 0]");
    }
}
