//! `GETSET`, `GETDEL`: return a string's value, and replace or remove it.

use crate::arguments::Args;
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static GETSET: Command = Command {
    name: "getset",
    arity: Arity::Exactly(2),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key value",
    summary: "Sets a string without expiry and returns its previous value.",
    concurrent: "As SET. The previous value comes from local data, so two regions may return the same value.",
    run: Run::Write(getset),
};

pub(crate) static GETDEL: Command = Command {
    name: "getdel",
    arity: Arity::Exactly(1),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns a string and removes it.",
    concurrent: "As DEL: concurrent writes from other regions survive. Two regions may return the same value.",
    run: Run::Write(getdel),
};

fn getset(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let old = txn.look_up(|view| view.string(args[0]))?;
    txn.set_string(args[0], args[1], Expiry::Never)?;
    Ok(Reply::bulk_or_nil(old))
}

fn getdel(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let old = txn.look_up(|view| view.string(args[0]))?;
    if old.is_some() {
        txn.evict(args[0])?;
    }
    Ok(Reply::bulk_or_nil(old))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn the_old_value_is_answered_and_a_counter_is_replaced_with_what_was_seen_of_it() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        assert_eq!(paris.run("GETSET a 1"), "nil");
        assert_eq!(paris.run("INCRBY a 4"), "5");
        assert_eq!(paris.run("GETSET a 0"), "5");
        tokyo.run("INCR a");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET a"), tokyo.run("GET a")), ("1".into(), "1".into()));
    }

    #[test]
    fn a_concurrent_write_survives_being_taken() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET a old");
        tokyo.pull(&paris);
        assert_eq!(paris.run("GETDEL a"), "old");
        assert_eq!(paris.run("GETDEL a"), "nil");
        tokyo.run("SET a new");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET a"), tokyo.run("GET a")), ("new".into(), "new".into()));
    }
}
