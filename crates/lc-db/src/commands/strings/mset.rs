//! `MSET`, `MSETNX`, `MSETEX`: set several strings in one entry.

use crate::arguments::{Args, int, is};
use crate::expiry_arguments::Ending;
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static MSET: Command = Command {
    name: "mset",
    arity: Arity::AtLeast(2),
    group: Group::Strings,
    keys: KeySpec::PAIRS,
    syntax: "key value [key value ...]",
    summary: "Sets several strings in one entry, which every region applies atomically.",
    concurrent: "As SET, for each key: after two concurrent MSETs, each key has its own winner.",
    run: Run::Write(|txn, args| {
        set_all(txn, pairs(args, "mset")?, Expiry::Never)?;
        Ok(Reply::OK)
    }),
};

pub(crate) static MSETNX: Command = Command {
    name: "msetnx",
    summary: "Sets several strings if none of the keys exists; returns 1 if it did.",
    concurrent: "Each region checks its local data, so two regions may both return 1. The values then merge as for MSET.",
    run: Run::Write(msetnx),
    ..MSET
};

pub(crate) static MSETEX: Command = Command {
    name: "msetex",
    arity: Arity::AtLeast(3),
    keys: KeySpec::NONE,
    syntax: "numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
    summary: "Sets several strings with one expiry; returns 1 if it did. With NX none of the keys may exist, with XX all must.",
    run: Run::Write(msetex),
    ..MSETNX
};

fn msetex(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let count = int(args[0]).ok().and_then(|count| usize::try_from(count).ok()).filter(|count| *count > 0);
    let count = count.ok_or(Error::caller("invalid numkeys value"))?;
    let pairs = args[1..].as_chunks().0.get(..count).ok_or(Error::caller("wrong number of key-value pairs"))?;
    let (mut words, mut ending, mut must_exist) = (&args[1 + 2 * count..], Ending::new("msetex", txn.now_ms()), None);
    while let Some((word, rest)) = words.split_first() {
        words = match word {
            _ if is(word, "persist") => return Err(Error::Syntax),
            _ if !is(word, "nx") && !is(word, "xx") => ending.take(word, rest)?,
            _ if *must_exist.get_or_insert(is(word, "xx")) == is(word, "xx") => rest,
            _ => return Err(Error::Syntax),
        };
    }
    let expiry = ending.chosen().unwrap_or(Ok(Expiry::Never))?;
    for [key, _] in pairs {
        if must_exist.is_some() && must_exist != Some(txn.view().exists(key)?) {
            return Ok(Reply::flag(false));
        }
    }
    set_all(txn, pairs, expiry).map(|()| Reply::flag(true))
}

fn msetnx(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    for pair in args.chunks(2) {
        if txn.view().exists(pair[0])? {
            return pairs(args, "msetnx").map(|_| Reply::flag(false));
        }
    }
    set_all(txn, pairs(args, "msetnx")?, Expiry::Never)?;
    Ok(Reply::flag(true))
}

fn set_all(txn: &mut Txn<'_>, pairs: &[[&[u8]; 2]], expiry: Expiry) -> Result<(), Error> {
    pairs.iter().try_for_each(|[key, value]| txn.check_string(key, value))?;
    pairs.iter().try_for_each(|[key, value]| txn.set_string(key, value, expiry))
}

fn pairs<'a>(args: Args<'a>, command: &'static str) -> Result<&'a [[&'a [u8]; 2]], Error> {
    match args.as_chunks() {
        (pairs, []) => Ok(pairs),
        _ => Err(Error::Arity(command.into())),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn all_are_set_or_none() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("MSET a 1 b 2 a 3"), "OK");
        assert_eq!(paris.journal.len(), 1);
        assert_eq!(paris.run("MGET a b"), "[3 2]");
        assert_eq!(paris.run("MSETNX c 1 a 9"), "0");
        assert_eq!(paris.run("MSETNX c 1 d 2"), "1");
        assert_eq!(paris.run("MGET a c d"), "[3 1 2]");
        assert_eq!(paris.run("MSET a 1 b"), "ERR wrong number of arguments for 'mset' command");
        assert_eq!(paris.run("MSETNX a 1 b"), "ERR wrong number of arguments for 'msetnx' command");
        let long = "k".repeat(70_000);
        assert_eq!(
            paris.run(&format!("MSET x 1 {long} 2")),
            "TOOLARGE key of 70000 bytes is above the limit of 16384 bytes"
        );
        assert_eq!(paris.run("EXISTS x"), "0");
    }

    #[test]
    fn two_regions_each_win_the_key_that_they_set_last() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("MSET a paris b paris");
        tokyo.now_ms += 1;
        tokyo.run("MSET b tokyo c tokyo");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("MGET a b c"), "[paris tokyo tokyo]");
    }
}
