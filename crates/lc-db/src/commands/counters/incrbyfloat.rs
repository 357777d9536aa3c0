//! `INCRBYFLOAT`: adds a decimal number to a counter.

use lc_crdt::Number;

use crate::arguments::{Args, float};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "incrbyfloat",
    arity: Arity::Exactly(2),
    group: Group::Counters,
    keys: KeySpec::FIRST,
    syntax: "key increment",
    summary: "Adds a decimal number to a counter and returns the exact sum: -18347651377.69 where Redis, which rounds, \
        returns -18347651377.68999999947845936.",
    concurrent: "As INCR: concurrent increments add up. The sum is not rounded, so all regions return the same digits.",
    run: Run::Write(run),
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, by) = (args[0], args[1]);
    let current = txn.view().string(key)?;
    let current = current.as_deref().unwrap_or(b"0");
    let sum = float(current)? + float(by)?;
    if !sum.is_finite() {
        return Err(Error::caller("increment would produce NaN or Infinity"));
    }
    txn.add_string(key, amount(txn, current, by)?)?;
    Ok(Reply::bulk_or_nil(txn.view().string(key)?))
}

/// Returns the increment as a number: a whole number if both arguments are whole and the sum fits.
fn amount(txn: &Txn<'_>, current: &[u8], by: &[u8]) -> Result<Number, Error> {
    match (Number::parse_int(current), Number::parse_int(by)) {
        (Some(before), Some(by)) if before.checked_add(by).is_some() => Ok(Number::Int(by)),
        _ => txn.fraction(by),
    }
}

#[cfg(test)]
mod tests {
    use lc_core::Level;

    use crate::testing::{Replica, merging, settle};

    #[test]
    fn sums_read_as_decimals() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("INCRBYFLOAT a 0.1"), "0.1");
        assert_eq!(paris.run("INCRBYFLOAT a 0.2"), "0.3");
        assert_eq!(paris.run("INCRBYFLOAT a -1.3"), "-1");
        paris.run("SET a 5.0e3");
        assert_eq!(paris.run("INCRBYFLOAT a 2.0e2"), "5200");
        assert_eq!(paris.run("INCR a"), "5201");
        paris.run("SET whole 9007199254740993");
        assert_eq!(paris.run("INCRBYFLOAT whole 1"), "9007199254740994");
    }

    #[test]
    fn sums_are_exact() {
        let mut paris = Replica::new(1);
        paris.run("SET rent 12345678901234.56");
        assert_eq!(paris.run("INCRBYFLOAT rent 0.01"), "12345678901234.57");
        paris.run("SET large 36028797018963971");
        assert_eq!(paris.run("INCRBYFLOAT large 0.5"), "36028797018963971.5");
        assert_eq!(paris.run("INCRBYFLOAT large 0.5"), "36028797018963972");
        assert_eq!(paris.run("INCR large"), "36028797018963973");
        paris.run("INCRBYFLOAT tenths 0.1");
        assert_eq!(paris.run("INCRBYFLOAT tenths 0.2"), "0.3");
        assert_eq!(paris.run("INCRBYFLOAT tenths -0.3"), "0");
        assert_eq!(paris.run("INCR tenths"), "1");
        paris.run("SET most 9223372036854775807");
        assert_eq!(paris.run("INCRBYFLOAT most 1"), "9223372036854775808");
        assert_eq!(paris.run("INCR most"), "ERR value is not an integer or out of range");
        // The increment is smaller than any decimal, so it is added as a float.
        assert_eq!(paris.run("INCRBYFLOAT charge 1.5e-19"), "0.00000000000000000015");
    }

    #[test]
    fn before_every_node_reads_decimals_it_counts_as_releases_do_that_have_none() {
        let mut paris = Replica::new(1).at_level(Level::FIRST);
        let mut tokyo = Replica::new(2);
        assert_eq!(paris.run("INCRBYFLOAT large 36028797018963971.5"), "36028797018963970");
        assert_eq!(paris.run("INCRBYFLOAT rent 12345678901234.56"), "12345678901234.6");
        tokyo.pull(&paris);
        // Tokyo knows already that the level has risen. The existing value counts as the decimal that readers see.
        assert_eq!(tokyo.run("GET rent"), "12345678901234.6");
        assert_eq!(tokyo.run("INCRBYFLOAT rent 0.01"), "12345678901234.61");
        assert_eq!(tokyo.run("INCR large"), "36028797018963971");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("GET rent"), "12345678901234.61");
        assert_eq!(paris.run("GET large"), "36028797018963971");
    }

    #[test]
    fn a_table_that_keeps_values_writes_exact_sums() {
        let mut paris = Replica::new(1).under(merging(&[("bids", "max"), ("last", "lww")]));
        for key in ["bids:1", "last:1"] {
            paris.run(&format!("SET {key} 36028797018963971"));
            assert_eq!(paris.run(&format!("INCRBYFLOAT {key} 0.25")), "36028797018963971.25");
        }
        // A lower sum loses, however small the difference is.
        assert_eq!(paris.run("INCRBYFLOAT bids:1 -0.05"), "36028797018963971.25");
        assert_eq!(paris.run("INCRBYFLOAT last:1 -0.05"), "36028797018963971.2");
    }

    #[test]
    fn what_is_no_finite_number_is_refused() {
        let mut paris = Replica::new(1);
        paris.run("SET name ada");
        assert_eq!(paris.run("INCRBYFLOAT name 1"), "ERR value is not a valid float");
        assert_eq!(paris.run("INCRBYFLOAT a x"), "ERR value is not a valid float");
        assert_eq!(paris.run("INCRBYFLOAT a nan"), "ERR value is not a valid float");
        assert_eq!(paris.run("INCRBYFLOAT a inf"), "ERR increment would produce NaN or Infinity");
        paris.run("SET big 1e308");
        assert_eq!(paris.run("INCRBYFLOAT big 1e308"), "ERR increment would produce NaN or Infinity");
        assert_eq!(paris.run("EXISTS a"), "0");
    }

    #[test]
    fn fractions_and_whole_numbers_of_two_regions_add_up() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET rain 10.5");
        tokyo.pull(&paris);
        paris.run("INCRBYFLOAT rain 0.25");
        tokyo.run("INCRBYFLOAT rain 3");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET rain"), tokyo.run("GET rain")), ("13.75".into(), "13.75".into()));
    }
}
