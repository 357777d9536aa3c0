//! `HINCRBY`, `HINCRBYFLOAT`: add to a field.

use lc_crdt::{Kind, Number};

use crate::arguments::{Args, float, int};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static HINCRBY: Command = Command {
    name: "hincrby",
    arity: Arity::Exactly(3),
    group: Group::Hashes,
    keys: KeySpec::FIRST,
    syntax: "key field increment",
    summary: "Adds to a hash field; a missing field counts as 0.",
    concurrent: "Concurrent increments add up. With a concurrent HSET, the result is the new value plus the increments \
        that the HSET did not see. With a concurrent HDEL or DEL, the increments that it did not see remain.",
    run: Run::Write(hincrby),
};

pub(crate) static HINCRBYFLOAT: Command = Command {
    name: "hincrbyfloat",
    summary: "Adds a decimal to a hash field and returns the exact sum, as INCRBYFLOAT; a missing field counts as 0.",
    concurrent: "As HINCRBY: concurrent increments add up, and survive a write that did not see them.",
    run: Run::Write(hincrbyfloat),
    ..HINCRBY
};

fn hincrby(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, field, by) = (args[0], args[1], int(args[2])?);
    let current = match txn.view().field(key, field)? {
        Some(text) => Number::parse_int(&text).ok_or(Error::caller("hash value is not an integer"))?,
        None => 0,
    };
    let sum = current.checked_add(by).ok_or(Error::caller("increment or decrement would overflow"))?;
    txn.add_element(key, Kind::Hash, field, Number::Int(by))?;
    Ok(Reply::Int(sum))
}

fn hincrbyfloat(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, field, by) = (args[0], args[1], float(args[2])?);
    if !by.is_finite() {
        return Err(Error::caller("value is NaN or Infinity"));
    }
    let current = match txn.view().field(key, field)? {
        Some(text) => float(&text).map_err(|_| Error::caller("hash value is not a float"))?,
        None => 0.0,
    };
    if !(current + by).is_finite() {
        return Err(Error::caller("increment would produce NaN or Infinity"));
    }
    txn.add_element(key, Kind::Hash, field, txn.fraction(args[2])?)?;
    // Read the field back: the answer must be the text that HGET gives.
    Ok(Reply::bulk_or_nil(txn.view().field(key, field)?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn increments_in_two_regions_add_up_on_top_of_a_value() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("HSET plane flights 10");
        tokyo.pull(&paris);
        assert_eq!(paris.run("HINCRBY plane flights 1"), "11");
        assert_eq!(tokyo.run("HINCRBY plane flights -3"), "7");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("HGET plane flights"), "8");
        assert_eq!(paris.run("HINCRBY plane flights 2"), "10");
    }

    #[test]
    fn what_is_no_whole_number_is_refused() {
        let mut paris = Replica::new(1);
        paris.run("HSET plane tail N1 big 9223372036854775807");
        assert_eq!(paris.run("HINCRBY plane tail 1"), "ERR hash value is not an integer");
        assert_eq!(paris.run("HINCRBY plane big 1"), "ERR increment or decrement would overflow");
        assert_eq!(paris.run("HINCRBY plane seats 1.5"), "ERR value is not an integer or out of range");
        assert_eq!(paris.run("HLEN plane"), "2");
    }

    #[test]
    fn decimals_add_up_and_read_as_a_person_would_write_them() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        assert_eq!(paris.run("HINCRBYFLOAT plane fuel 0.1"), "0.1");
        assert_eq!(tokyo.run("HINCRBYFLOAT plane fuel 0.2"), "0.2");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("HGET plane fuel"), "0.3");
        paris.run("HSET plane fuel 5.0e3");
        assert_eq!(paris.run("HINCRBYFLOAT plane fuel 200"), "5200");
    }

    #[test]
    fn sums_are_exact() {
        let mut paris = Replica::new(1);
        paris.run("HSET bank rent 12345678901234.56 large 36028797018963971");
        assert_eq!(paris.run("HINCRBYFLOAT bank rent 0.01"), "12345678901234.57");
        assert_eq!(paris.run("HINCRBYFLOAT bank large 2"), "36028797018963973");
        assert_eq!(paris.run("HINCRBY bank large 1"), "36028797018963974");
        paris.run("HINCRBYFLOAT bank tenths 0.3");
        assert_eq!(paris.run("HINCRBYFLOAT bank tenths -0.3"), "0");
        assert_eq!(paris.run("HINCRBY bank tenths 1"), "1");
    }

    #[test]
    fn what_is_no_float_is_refused() {
        let mut paris = Replica::new(1);
        paris.run("HSET plane tail N1 big 1e308 endless inf");
        assert_eq!(paris.run("HINCRBYFLOAT plane endless 1"), "ERR increment would produce NaN or Infinity");
        assert_eq!(paris.run("HINCRBYFLOAT plane tail 1"), "ERR hash value is not a float");
        assert_eq!(paris.run("HINCRBYFLOAT plane big 1.7e308"), "ERR increment would produce NaN or Infinity");
        assert_eq!(paris.run("HINCRBYFLOAT plane big inf"), "ERR value is NaN or Infinity");
        assert_eq!(paris.run("HINCRBYFLOAT plane big x"), "ERR value is not a valid float");
    }
}
