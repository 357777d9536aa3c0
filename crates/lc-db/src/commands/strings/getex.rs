//! `GETEX`: answers the value of a string and sets when the key ends.

use crate::arguments::{Args, is};
use crate::expiry_arguments::Ending;
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "getex",
    arity: Arity::AtLeast(1),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]",
    summary: "Returns a string and sets or removes its expiry.",
    concurrent: "As EXPIRE: the latest of the concurrent expiry times wins, and PERSIST wins over all of them.",
    run: Run::Write(run),
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let key = args[0];
    let chosen = chosen(&args[1..], txn.now_ms());
    // As in Redis, an invalid number is reported only if the key exists.
    if chosen == Err(Error::Syntax) {
        return Err(Error::Syntax);
    }
    let Some(value) = txn.look_up(|view| view.string(key))? else { return Ok(Reply::Nil) };
    match chosen? {
        Expiry::Keep => {}
        Expiry::At(at_ms) if at_ms <= txn.now_ms() => {
            txn.evict(key)?;
        }
        Expiry::At(at_ms) => txn.expire(key, Some(at_ms))?,
        Expiry::Never => {
            if txn.view().head(key)?.is_some_and(|head| head.expires_ms().is_some()) {
                txn.expire(key, None)?;
            }
        }
    }
    Ok(Reply::Bulk(value))
}

fn chosen(mut words: Args<'_>, now_ms: u64) -> Result<Expiry, Error> {
    let mut ending = Ending::new("getex", now_ms);
    while let Some((word, rest)) = words.split_first() {
        if is(word, "keepttl") {
            return Err(Error::Syntax);
        }
        words = ending.take(word, rest)?;
    }
    ending.chosen().unwrap_or(Ok(Expiry::Keep))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn expiry_is_chosen_on_the_way() {
        let mut paris = Replica::new(1);
        paris.run("SET a x");
        assert_eq!((paris.run("GETEX a"), paris.run("TTL a")), ("x".into(), "-1".into()));
        assert_eq!((paris.run("GETEX a EX 10"), paris.run("TTL a")), ("x".into(), "10".into()));
        assert_eq!((paris.run("GETEX a PERSIST"), paris.run("TTL a")), ("x".into(), "-1".into()));
        assert_eq!((paris.run("GETEX a PXAT 5"), paris.run("EXISTS a")), ("x".into(), "0".into()));
    }

    #[test]
    fn options_are_checked_as_redis_does() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("GETEX none EX x"), "nil");
        assert_eq!(paris.run("GETEX none KEEPTTL"), "ERR syntax error");
        paris.run("SET a x");
        assert_eq!(paris.run("GETEX a EX x"), "ERR value is not an integer or out of range");
        assert_eq!(paris.run("GETEX a EX 0"), "ERR invalid expire time in 'getex' command");
        assert_eq!(paris.run("GETEX a EX 10 PX 10"), "ERR syntax error");
        assert_eq!(paris.run("GETEX a PERSIST EX 10"), "ERR syntax error");
        assert_eq!((paris.run("GETEX a EX x ex 10"), paris.run("TTL a")), ("x".into(), "10".into()));
        assert_eq!((paris.run("GETEX a PERSIST PERSIST"), paris.run("TTL a")), ("x".into(), "-1".into()));
        assert_eq!(paris.run("GETEX a KEEPTTL 1"), "ERR syntax error");
    }

    #[test]
    fn a_write_that_answers_or_stores_what_a_key_holds_counts_as_a_read_of_it() {
        let mut paris = Replica::new(1);
        for line in ["SET a x", "SADD s 1", "ZADD z 1 m"] {
            assert_eq!(paris.lookups_of(line), (0, 0), "{line}");
        }
        for (line, hits, misses) in [
            ("GETEX a EX 100", 1, 0),
            ("GETEX none", 0, 1),
            ("GETEX s", 1, 0),
            ("SET b 1 GET", 0, 1),
            ("SET b 2 XX GET", 1, 0),
            ("SET b 3 XX", 0, 0),
            ("GETSET b 4", 1, 0),
            ("GETDEL b", 1, 0),
            ("GETDEL b", 0, 1),
            ("COPY a c", 1, 0),
            ("COPY none c", 0, 1),
            ("RENAME c d", 0, 0),
            ("SUNIONSTORE t s none", 1, 1),
            ("SINTERSTORE t s none", 1, 1),
            ("SDIFFSTORE t s none", 1, 1),
            ("ZUNIONSTORE u 2 z none", 1, 1),
            ("ZINTERSTORE u 2 z none", 1, 1),
            ("ZDIFFSTORE u 2 z none", 1, 1),
            ("ZRANGESTORE u z 0 -1", 1, 0),
            ("MULTI", 0, 0),
            ("GETDEL d", 0, 0),
            ("EXEC", 1, 0),
            ("APPEND a y", 0, 0),
        ] {
            assert_eq!(paris.lookups_of(line), (hits, misses), "{line}");
        }
    }

    #[test]
    fn persisting_wins_over_a_concurrent_expiry() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET a x EX 50");
        tokyo.pull(&paris);
        paris.run("GETEX a PERSIST");
        tokyo.run("GETEX a EX 9");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("TTL a"), tokyo.run("TTL a")), ("-1".into(), "-1".into()));
    }
}
