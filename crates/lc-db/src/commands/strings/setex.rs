//! `SETEX`, `PSETEX`: set a string and its time to live.

use crate::arguments::{Args, int};
use crate::expiry_arguments::moment;
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static SETEX: Command = Command {
    name: "setex",
    arity: Arity::Exactly(3),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key seconds value",
    summary: "Sets a string that expires after the given seconds.",
    concurrent: "As SET: the value with the highest timestamp (hybrid logical clock, replica) wins. The key expires at the latest of the concurrent expiries.",
    run: Run::Write(|txn, args| run(txn, args, 1000, "setex")),
};

pub(crate) static PSETEX: Command = Command {
    name: "psetex",
    syntax: "key milliseconds value",
    summary: "Sets a string that expires after the given milliseconds.",
    concurrent: "As SETEX.",
    run: Run::Write(|txn, args| run(txn, args, 1, "psetex")),
    ..SETEX
};

fn run(txn: &mut Txn<'_>, args: Args<'_>, scale: i64, command: &'static str) -> Result<Reply, Error> {
    let ends_ms = moment(int(args[1])?, scale, txn.now_ms(), command)?;
    txn.set_string(args[0], args[2], Expiry::At(ends_ms))?;
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn the_value_ends_in_time() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("SETEX a 2 x"), "OK");
        assert_eq!(paris.run("PSETEX b 500 x"), "OK");
        assert_eq!(paris.run("MGET a b"), "[x x]");
        paris.now_ms += 500;
        assert_eq!(paris.run("MGET a b"), "[x nil]");
        assert_eq!(paris.run("SETEX a 0 x"), "ERR invalid expire time in 'setex' command");
        assert_eq!(paris.run("PSETEX a y x"), "ERR value is not an integer or out of range");
    }

    #[test]
    fn of_two_concurrent_values_the_key_ends_at_the_later_expiry() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SETEX a 100 paris");
        tokyo.run("SETEX a 10 tokyo");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("TTL a"), tokyo.run("TTL a")), ("100".into(), "100".into()));
        assert_eq!(paris.run("GET a"), tokyo.run("GET a"));
    }
}
