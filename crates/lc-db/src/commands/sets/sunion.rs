//! `SUNION`, `SUNIONSTORE`: members that are in at least one set.

use super::set_algebra;
use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static SUNION: Command = Command {
    name: "sunion",
    arity: Arity::AtLeast(1),
    group: Group::Sets,
    keys: KeySpec::ALL,
    syntax: "key [key ...]",
    summary: "Returns the union of sets.",
    concurrent: "",
    run: Run::Read(read),
};

pub(crate) static SUNIONSTORE: Command = Command {
    name: "sunionstore",
    arity: Arity::AtLeast(2),
    group: Group::Sets,
    keys: KeySpec::ALL,
    syntax: "destination key [key ...]",
    summary: "Stores the result of SUNION in a key, overwriting it; returns the number of members.",
    concurrent: "The result is computed from local data. Members that another region adds to the destination \
        concurrently survive. If two regions store concurrently, the destination has the members of both results.",
    run: Run::Write(store),
};

fn read(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    Ok(set_algebra::reply(set_algebra::union(view, args)?))
}

fn store(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let members = txn.look_up(|view| set_algebra::union(view, &args[1..]))?;
    set_algebra::store(txn, args[0], members)
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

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
}
