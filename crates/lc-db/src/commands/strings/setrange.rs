//! `SETRANGE`, `APPEND`: change a part of a string.

use crate::arguments::{Args, int};
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static SETRANGE: Command = Command {
    name: "setrange",
    arity: Arity::Exactly(3),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key offset value",
    summary: "Overwrites bytes of a string from an offset, padding it with zero bytes; returns the new length.",
    concurrent: "Replicates as a SET of the whole string. Of two concurrent calls, the one with the highest timestamp \
        (hybrid logical clock, replica) wins, and the result lacks the other's bytes.",
    run: Run::Write(setrange),
};

pub(crate) static APPEND: Command = Command {
    name: "append",
    arity: Arity::Exactly(2),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key value",
    summary: "Appends bytes to a string, creating it if needed; returns the new length.",
    concurrent: "Replicates as a SET of the whole string. Of two concurrent appends, the one with the highest \
        timestamp (hybrid logical clock, replica) wins, and the result lacks the other's bytes.",
    run: Run::Write(append),
};

fn setrange(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, part) = (args[0], args[2]);
    let offset = usize::try_from(int(args[1])?).map_err(|_| Error::caller("offset is out of range"))?;
    let old = txn.view().string(key)?;
    let old_length = old.as_ref().map_or(0, |value| value.len());
    if part.is_empty() {
        return Ok(Reply::count(old_length));
    }
    let end = offset.saturating_add(part.len());
    if end > txn.bounds().value_bytes_max {
        return Err(Error::caller("string exceeds maximum allowed size (proto-max-bulk-len)"));
    }
    let expiry = if old.is_some() { Expiry::Keep } else { Expiry::Never };
    let mut value = old.unwrap_or_default().to_vec();
    value.resize(old_length.max(end), 0);
    value[offset..end].copy_from_slice(part);
    txn.set_string(key, &value, expiry)?;
    Ok(Reply::count(value.len()))
}

fn append(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, more) = (args[0], args[1]);
    let (value, expiry) = match txn.view().string(key)? {
        Some(old) => ([old.as_ref(), more].concat(), Expiry::Keep),
        None => (more.to_vec(), Expiry::Never),
    };
    txn.set_string(key, &value, expiry)?;
    Ok(Reply::count(value.len()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn a_part_is_overwritten_and_gaps_are_zero() {
        let mut paris = Replica::new(1);
        paris.run("SET a \"Hello World\" EX 9");
        assert_eq!(paris.run("SETRANGE a 6 Redis"), "11");
        assert_eq!((paris.run("GET a"), paris.run("TTL a")), ("Hello Redis".into(), "9".into()));
        assert_eq!(paris.run("SETRANGE b 2 x"), "3");
        assert_eq!(paris.run("GET b"), "\\x00\\x00x");
        assert_eq!(paris.run("SETRANGE none 5 \"\""), "0");
        assert_eq!(paris.run("EXISTS none"), "0");
    }

    #[test]
    fn offsets_are_checked_before_memory_is_taken() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("SETRANGE a -1 x"), "ERR offset is out of range");
        assert_eq!(
            paris.run("SETRANGE a 9223372036854775807 x"),
            "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
        );
        assert_eq!(paris.run("SETRANGE a x x"), "ERR value is not an integer or out of range");
    }

    #[test]
    fn of_two_concurrent_parts_the_later_text_is_shown() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET a ----");
        tokyo.pull(&paris);
        tokyo.now_ms += 1;
        paris.run("SETRANGE a 0 P");
        tokyo.run("SETRANGE a 3 T");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET a"), tokyo.run("GET a")), ("---T".into(), "---T".into()));
    }

    #[test]
    fn bytes_are_added_and_the_expiry_stays() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("APPEND a foo"), "3");
        paris.run("EXPIRE a 10");
        assert_eq!(paris.run("APPEND a bar"), "6");
        assert_eq!((paris.run("GET a"), paris.run("TTL a")), ("foobar".into(), "10".into()));
        paris.run("SADD s x");
        assert_eq!(paris.run("APPEND s x"), "WRONGTYPE Operation against a key holding the wrong kind of value");
    }

    #[test]
    fn a_string_does_not_grow_beyond_its_limit() {
        let mut paris = Replica::new(1);
        let half = "x".repeat(5 * 1024 * 1024);
        paris.run(&format!("SET a {half}"));
        assert_eq!(
            paris.run(&format!("APPEND a {half}")),
            "TOOLARGE value of 10485760 bytes is above the limit of 8388608 bytes"
        );
        assert_eq!(paris.run("STRLEN a"), "5242880");
    }

    #[test]
    fn of_two_concurrent_appends_the_later_text_is_shown() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET a x");
        tokyo.pull(&paris);
        tokyo.now_ms += 1;
        paris.run("APPEND a p");
        tokyo.run("APPEND a t");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET a"), tokyo.run("GET a")), ("xt".into(), "xt".into()));
    }
}
