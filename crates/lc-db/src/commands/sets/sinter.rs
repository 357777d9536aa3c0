//! `SINTER`, `SUNION`, `SDIFF` and their variants: intersection, union and difference.

use bytes::Bytes;

use super::set_algebra;
use crate::arguments::Args;
use crate::commands::counted_keys;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static SINTER: Command = Command {
    name: "sinter",
    arity: Arity::AtLeast(1),
    group: Group::Sets,
    keys: KeySpec::ALL,
    syntax: "key [key ...]",
    summary: "Returns the intersection of sets.",
    concurrent: "",
    run: Run::Read(|view, args| Ok(set_algebra::reply(set_algebra::intersection(view, args, usize::MAX)?))),
};

pub(crate) static SINTERSTORE: Command = Command {
    name: "sinterstore",
    arity: Arity::AtLeast(2),
    group: Group::Sets,
    keys: KeySpec::ALL,
    syntax: "destination key [key ...]",
    summary: "Stores the result of SINTER in a key, overwriting it; returns the number of members.",
    concurrent: "The result is computed from local data. Members that another region adds to the destination \
        concurrently survive. If two regions store concurrently, the destination has the members of both results.",
    run: Run::Write(|txn, args| store(txn, args, |view, keys| set_algebra::intersection(view, keys, usize::MAX))),
};

pub(crate) static SUNION: Command = Command {
    name: "sunion",
    summary: "Returns the union of sets.",
    run: Run::Read(|view, args| Ok(set_algebra::reply(set_algebra::union(view, args)?))),
    ..SINTER
};

pub(crate) static SUNIONSTORE: Command = Command {
    name: "sunionstore",
    summary: "Stores the result of SUNION in a key, overwriting it; returns the number of members.",
    run: Run::Write(|txn, args| store(txn, args, set_algebra::union)),
    ..SINTERSTORE
};

pub(crate) static SDIFF: Command = Command {
    name: "sdiff",
    summary: "Returns the members of the first set that are in none of the other sets.",
    run: Run::Read(|view, args| Ok(set_algebra::reply(set_algebra::difference(view, args)?))),
    ..SINTER
};

pub(crate) static SDIFFSTORE: Command = Command {
    name: "sdiffstore",
    summary: "Stores the result of SDIFF in a key, overwriting it; returns the number of members.",
    run: Run::Write(|txn, args| store(txn, args, set_algebra::difference)),
    ..SINTERSTORE
};

pub(crate) static SINTERCARD: Command = Command {
    name: "sintercard",
    arity: Arity::AtLeast(2),
    group: Group::Sets,
    keys: KeySpec::NONE,
    syntax: "numkeys key [key ...] [LIMIT limit]",
    summary: "Returns the size of the intersection of sets, counting up to the limit.",
    concurrent: "",
    run: Run::Read(sintercard),
};

fn sintercard(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let short = Error::caller("Number of keys can't be greater than number of args");
    let (keys, words) = counted_keys::split(args, Error::caller(counted_keys::NUMBER_MISSING), short)?;
    let limit = counted_keys::limit(words)?;
    Ok(Reply::count(set_algebra::intersection_count(view, keys, limit)?))
}

/// Stores in the first key what `combine` computes from the other keys.
fn store(txn: &mut Txn<'_>, args: Args<'_>, combine: Combine) -> Result<Reply, Error> {
    let members = txn.look_up(|view| combine(view, &args[1..]))?;
    set_algebra::store(txn, args[0], members)
}

type Combine = fn(&View<'_>, Args<'_>) -> Result<Vec<Bytes>, Error>;

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn only_members_of_all_sets_are_answered() {
        let mut paris = Replica::new(1);
        paris.run("SADD a 1 2 3");
        paris.run("SADD b 2 3 4");
        assert_eq!(paris.run("SINTER a b"), "{2 3}");
        assert_eq!(paris.run("SINTER a"), "{1 2 3}");
        assert_eq!(paris.run("SINTER a b nothing"), "{}");
        paris.run("SET text 1");
        assert_eq!(
            paris.run("SINTER nothing text"),
            "WRONGTYPE Operation against a key holding the wrong kind of value"
        );
        assert_eq!(paris.run("SINTERSTORE text a b"), "2");
        assert_eq!(paris.run("SMEMBERS text"), "{2 3}");
        assert_eq!(paris.run("SINTERSTORE text a nothing"), "0");
        assert_eq!(paris.run("SCARD text"), "0");
    }

    #[test]
    fn a_member_added_to_the_destination_elsewhere_stays() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SADD a 1 2 3");
        paris.run("SADD b 2 3 4");
        paris.run("SADD both 9");
        tokyo.pull(&paris);
        paris.run("SINTERSTORE both a b");
        tokyo.run("SADD both 5");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(tokyo.run("SMEMBERS both"), "{2 3 5}");
    }

    #[test]
    fn every_member_is_answered_once() {
        let mut paris = Replica::new(1);
        paris.run("SADD a 1 2");
        paris.run("SADD b 2 3");
        assert_eq!(paris.run("SUNION a b nothing"), "{1 2 3}");
        assert_eq!(paris.run("SUNIONSTORE a a b"), "3");
        assert_eq!(paris.run("SMEMBERS a"), "{1 2 3}");
    }

    #[test]
    fn two_regions_that_store_at_once_leave_the_members_of_both() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SADD a 1");
        tokyo.run("SADD b 2");
        paris.run("SUNIONSTORE all a");
        tokyo.run("SUNIONSTORE all b");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("SMEMBERS all"), "{1 2}");
    }

    #[test]
    fn members_of_the_others_are_left_out() {
        let mut paris = Replica::new(1);
        paris.run("SADD a 1 2 3");
        paris.run("SADD b 2");
        assert_eq!(paris.run("SDIFF a b nothing"), "{1 3}");
        assert_eq!(paris.run("SDIFF nothing a"), "{}");
        assert_eq!(paris.run("SDIFFSTORE rest a a"), "0");
        assert_eq!(paris.run("SDIFFSTORE rest a b"), "2");
    }

    #[test]
    fn storing_replaces_what_was_seen() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SADD a 1 2");
        paris.run("SADD rest 7");
        tokyo.pull(&paris);
        tokyo.run("SDIFFSTORE rest a nothing");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("SMEMBERS rest"), "{1 2}");
    }

    #[test]
    fn counting_ends_at_the_limit() {
        let mut paris = Replica::new(1);
        paris.run("SADD a 1 2 3");
        paris.run("SADD b 1 2 3 4");
        assert_eq!(paris.run("SINTERCARD 2 a b"), "3");
        assert_eq!(paris.run("SINTERCARD 2 a b LIMIT 2"), "2");
        assert_eq!(paris.run("SINTERCARD 2 a b LIMIT 0"), "3");
        assert_eq!(paris.run("SINTERCARD 2 a b LIMIT -1"), "ERR LIMIT can't be negative");
        assert_eq!(paris.run("SINTERCARD 0 a b"), "ERR numkeys should be greater than 0");
        assert_eq!(paris.run("SINTERCARD 3 a b"), "ERR Number of keys can't be greater than number of args");
        assert_eq!(paris.run("SINTERCARD 1 a b"), "ERR syntax error");
    }
}
