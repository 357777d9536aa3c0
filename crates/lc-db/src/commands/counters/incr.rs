//! `INCR`, `INCRBY`, `DECR`, `DECRBY`: add an integer to a counter.

use lc_crdt::Number;

use crate::arguments::{Args, int};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static INCR: Command = Command {
    name: "incr",
    arity: Arity::Exactly(1),
    group: Group::Counters,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Adds one to a counter; a missing key counts as 0.",
    concurrent: "Concurrent increments add up. With a concurrent SET, the result is the new value plus the increments \
        that the SET did not see. With a concurrent DEL, the increments that the DEL did not see remain.",
    run: Run::Write(|txn, args| increment(txn, args[0], 1)),
};

pub(crate) static INCRBY: Command = Command {
    name: "incrby",
    arity: Arity::Exactly(2),
    group: Group::Counters,
    keys: KeySpec::FIRST,
    syntax: "key increment",
    summary: "Adds an integer to a counter.",
    concurrent: "As INCR: concurrent increments add up.",
    run: Run::Write(|txn, args| increment(txn, args[0], int(args[1])?)),
};

pub(crate) static DECR: Command = Command {
    name: "decr",
    summary: "Subtracts one from a counter; a missing key counts as 0.",
    concurrent: "As INCR: concurrent increments add up.",
    run: Run::Write(|txn, args| increment(txn, args[0], -1)),
    ..INCR
};

pub(crate) static DECRBY: Command = Command {
    name: "decrby",
    syntax: "key decrement",
    summary: "Subtracts an integer from a counter.",
    run: Run::Write(decrby),
    ..INCRBY
};

/// Adds to a counter and answers the sum; used by the whole `INCR` family.
fn increment(txn: &mut Txn<'_>, key: &[u8], by: i64) -> Result<Reply, Error> {
    let current = match txn.view().string(key)? {
        Some(text) => Number::parse_int(&text).ok_or(Error::NotInteger)?,
        None => 0,
    };
    let sum = current.checked_add(by).ok_or(Error::caller("increment or decrement would overflow"))?;
    txn.add_string(key, Number::Int(by))?;
    Ok(Reply::Int(sum))
}

fn decrby(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let by = int(args[1])?.checked_neg().ok_or(Error::caller("decrement would overflow"))?;
    increment(txn, args[0], by)
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn increments_in_two_regions_add_up() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        assert_eq!(paris.run("INCR visits"), "1");
        assert_eq!(tokyo.run("INCR visits"), "1");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET visits"), tokyo.run("GET visits")), ("2".into(), "2".into()));
    }

    #[test]
    fn a_value_that_is_no_number_is_refused() {
        let mut paris = Replica::new(1);
        paris.run("SET name ada");
        assert_eq!(paris.run("INCR name"), "ERR value is not an integer or out of range");
        paris.run("SET big 9223372036854775807");
        assert_eq!(paris.run("INCR big"), "ERR increment or decrement would overflow");
        assert_eq!(paris.run("GET big"), "9223372036854775807");
    }

    #[test]
    fn increments_that_a_delete_did_not_see_remain() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("INCRBY visits 10");
        tokyo.pull(&paris);
        tokyo.run("INCRBY visits 5");
        paris.run("DEL visits");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET visits"), tokyo.run("GET visits")), ("5".into(), "5".into()));
    }

    #[test]
    fn decrements_and_increments_in_two_regions_add_up() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        assert_eq!(paris.run("DECR stock"), "-1");
        assert_eq!(paris.run("DECRBY stock 9"), "-10");
        assert_eq!(tokyo.run("INCR stock"), "1");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET stock"), tokyo.run("GET stock")), ("-9".into(), "-9".into()));
    }

    #[test]
    fn what_cannot_be_negated_is_refused() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("DECRBY a -9223372036854775808"), "ERR decrement would overflow");
        assert_eq!(paris.run("DECRBY a 1.5"), "ERR value is not an integer or out of range");
    }
}
