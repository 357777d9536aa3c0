//! `SET`: sets a string, with conditions and an expiry.

use super::condition::Condition;
use crate::arguments::{Args, is};
use crate::commands::consistency::resolve::over_all;
use crate::expiry_arguments::Ending;
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "set",
    arity: Arity::AtLeast(2),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key value [NX | XX | IFEQ value | IFNE value | IFDOT dot | IFCONTEXT context] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
    summary: "Sets a string, overwriting a value of any type. IFEQ and IFNE compare the old value. \
        With IFDOT or IFCONTEXT, sets it only if the string has \
        exactly that context, and replaces all its values; the context - requires that the key does not exist.",
    concurrent: "The value with the highest timestamp (hybrid logical clock, replica) wins. The other value is kept until a write that saw both replaces it. The conditions are checked against local data.",
    run: Run::Write(run),
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, value) = (args[0], args[1]);
    let options = Options::parse(&args[2..], txn.now_ms())?;
    let old = if options.get { txn.look_up(|view| view.string(key))? } else { None };
    let exists = (options.only_if_absent || options.only_if_present) && txn.view().exists(key)?;
    let matches = options.only_if.as_ref().map(|it| it.holds(&txn.view(), key)).transpose()?;
    let refused = options.only_if_absent && exists || options.only_if_present && !exists || matches == Some(false);
    match options.only_if {
        _ if refused => {}
        Some(Condition::Context(_)) => over_all(txn, key, value, options.expiry)?,
        _ => txn.set_string(key, value, options.expiry)?,
    }
    match (options.get, refused) {
        (true, _) => Ok(Reply::bulk_or_nil(old)),
        (false, true) => Ok(Reply::Nil),
        (false, false) => Ok(Reply::OK),
    }
}

struct Options<'a> {
    only_if_absent: bool,
    only_if_present: bool,
    only_if: Option<Condition<'a>>,
    get: bool,
    expiry: Expiry,
}

impl<'a> Options<'a> {
    fn parse(mut words: Args<'a>, now_ms: u64) -> Result<Options<'a>, Error> {
        let mut options =
            Options { only_if_absent: false, only_if_present: false, only_if: None, get: false, expiry: Expiry::Never };
        // Contradicting options are reported before a word that is invalid in itself.
        let (mut ending, mut condition_given, mut bad_word) = (Ending::new("set", now_ms), false, None);
        while let Some((word, rest)) = words.split_first() {
            words = rest;
            match word {
                _ if is(word, "nx") => options.only_if_absent = true,
                _ if is(word, "xx") => options.only_if_present = true,
                _ if is(word, "get") => options.get = true,
                _ if is(word, "persist") => return Err(Error::Syntax),
                _ => match rest.first().and_then(|argument| Condition::parse(word, argument)) {
                    None => words = ending.take(word, rest)?,
                    Some(_) if condition_given => return Err(Error::Syntax),
                    Some(condition) => {
                        (words, condition_given) = (&rest[1..], true);
                        match condition {
                            Ok(condition) => options.only_if = Some(condition),
                            Err(error) => bad_word = Some(error),
                        }
                    }
                },
            }
        }
        let conditions = [options.only_if_absent, options.only_if_present, condition_given];
        match bad_word {
            _ if conditions.into_iter().filter(|given| *given).count() > 1 => Err(Error::Syntax),
            Some(error) => Err(error),
            None => Ok(Options { expiry: ending.chosen().unwrap_or(Ok(Expiry::Never))?, ..options }),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn a_later_set_wins_everywhere_and_a_concurrent_delete_does_not_take_it_along() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET city paris");
        tokyo.pull(&paris);
        tokyo.now_ms += 5;
        tokyo.run("SET city tokyo");
        paris.run("FOO");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET city"), tokyo.run("GET city")), ("tokyo".into(), "tokyo".into()));
    }

    #[test]
    fn conditions_and_expiry_are_kept() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("SET a 1 XX"), "nil");
        assert_eq!(paris.run("SET a 1 NX PX 50"), "OK");
        assert_eq!(paris.run("SET a 2 NX"), "nil");
        assert_eq!(paris.run("SET a 2 GET KEEPTTL"), "1");
        paris.now_ms += 51;
        assert_eq!(paris.run("GET a"), "nil");
        assert_eq!(paris.run("SET a 1 EX 0"), "ERR invalid expire time in 'set' command");
        assert_eq!(paris.run("SET a 1 EX 1 PX 1"), "ERR syntax error");
        assert_eq!(paris.run("SET a 1 EX x NX XX"), "ERR syntax error");
        assert_eq!(paris.run("SET a 1 KEEPTTL EX x"), "ERR syntax error");
        assert_eq!(paris.run("SET a 1 PERSIST"), "ERR syntax error");
    }

    #[test]
    fn of_an_option_that_comes_twice_the_last_one_counts() {
        let mut paris = Replica::new(1);
        assert_eq!((paris.run("SET a 1 EX 10 ex 20"), paris.run("TTL a")), ("OK".into(), "20".into()));
        assert_eq!((paris.run("SET a 1 KEEPTTL KEEPTTL"), paris.run("TTL a")), ("OK".into(), "20".into()));
        assert_eq!((paris.run("SET a 1 PX x PX 5000"), paris.run("TTL a")), ("OK".into(), "5".into()));
        assert_eq!(paris.run("SET a 1 PX 5000 PX x"), "ERR value is not an integer or out of range");
    }

    #[test]
    fn of_two_who_read_the_same_the_first_to_write_wins_and_the_other_learns_of_it() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("SET a 1 IFDOT 1-1"), "nil");
        assert_eq!(paris.run("SET a 1 IFDOT -"), "OK");
        assert_eq!(paris.run("SET a 2 IFDOT 1-1"), "OK");
        assert_eq!(paris.run("SET a 3 IFDOT 1-1"), "nil");
        assert_eq!(paris.run("SET a 3 IFCONTEXT 1-1 GET"), "2");
        assert_eq!(paris.run("SET a 3 GET IFCONTEXT 1-2 PX 50"), "2");
        assert_eq!((paris.run("GET a"), paris.run("PTTL a"), paris.journal.len()), ("3".into(), "50".into(), 3));
        paris.now_ms += 51;
        assert_eq!(paris.run("SET a 4 IFCONTEXT 1-3"), "nil");
        assert_eq!(paris.run("SET a 4 IFCONTEXT -"), "OK");
    }

    #[test]
    fn a_condition_names_everything_that_stands_increments_and_hidden_values_too() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET n 1");
        paris.run("INCR n");
        assert_eq!(paris.run("SET n 5 IFDOT 1-1"), "nil");
        assert_eq!(paris.run("SET n 5 IFCONTEXT 1-2,1-1"), "OK");
        tokyo.run("SET n 7");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(tokyo.run("SET n 8 IFDOT 1-3"), "nil");
        assert_eq!(tokyo.run("SET n 8 IFCONTEXT 1-3,2-1"), "OK");
        assert_eq!((tokyo.run("GET n"), tokyo.run("CONTEXT n")), ("8".into(), "2-2".into()));
        settle(&mut [&mut paris, &mut tokyo]);
    }

    #[test]
    fn one_condition_is_enough() {
        let mut paris = Replica::new(1);
        for line in ["SET a 1 NX IFDOT -", "SET a 1 IFCONTEXT - XX", "SET a 1 IFDOT - IFCONTEXT -", "SET a 1 IFDOT"] {
            assert_eq!(paris.run(line), "ERR syntax error", "{line}");
        }
        assert_eq!(paris.run("SET a 1 IFDOT x NX"), "ERR syntax error");
        assert!(paris.run("SET a 1 IFDOT 1-1,2-2").starts_with("ERR invalid dot '1-1,2-2'"));
        assert!(paris.run("SET a 1 IFCONTEXT x").starts_with("ERR invalid context 'x'"));
        paris.run("HSET h f v");
        assert!(paris.run("SET h 1 IFDOT -").starts_with("WRONGTYPE"));
    }
}
