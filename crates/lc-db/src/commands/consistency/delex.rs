//! `DELEX`, `DELIFEQ`: remove a key if its value is still the one that the client has read.

use crate::arguments::Args;
use crate::commands::strings::condition::Condition;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "delex",
    arity: Arity::Between(1, 3),
    group: Group::Consistency,
    keys: KeySpec::FIRST,
    syntax: "key [IFEQ value | IFNE value | IFDOT dot | IFCONTEXT context]",
    summary: "Deletes a key. With a condition, deletes only a string whose value or context meets it. Returns 1 if \
        the key was deleted, otherwise 0.",
    concurrent: "As DEL: concurrent writes from other regions survive. The condition is checked against local data.",
    run: Run::Write(run),
};

pub(crate) static DELIFEQ: Command = Command {
    name: "delifeq",
    arity: Arity::Exactly(2),
    group: Group::Strings,
    syntax: "key value",
    summary: "Deletes a string that has this value, as in Valkey. Returns 1 if the key was deleted, otherwise 0.",
    run: Run::Write(|txn, args| delete_if(txn, args[0], &Condition::Equal(args[1]))),
    ..COMMAND
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    match args {
        [key] => txn.evict(key).map(Reply::flag),
        [key, option, argument] => delete_if(txn, key, &Condition::parse(option, argument).ok_or(Error::Syntax)??),
        _ => Err(Error::Syntax),
    }
}

fn delete_if(txn: &mut Txn<'_>, key: &[u8], condition: &Condition<'_>) -> Result<Reply, Error> {
    Ok(Reply::flag(condition.holds(&txn.view(), key)? && txn.evict(key)?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn only_what_was_read_is_removed() {
        let mut paris = Replica::new(1);
        paris.run("SET a 1");
        paris.run("SET a 2");
        assert_eq!(paris.run("DELEX a IFCONTEXT 1-1"), "0");
        assert_eq!(paris.run("DELEX a IFDOT -"), "0");
        assert_eq!(paris.run("GET a"), "2");
        assert_eq!(paris.run("DELEX a IFCONTEXT 1-2"), "1");
        assert_eq!((paris.run("EXISTS a"), paris.run("DELEX a IFCONTEXT -")), ("0".into(), "0".into()));
        assert_eq!(paris.journal.len(), 3);
        paris.run("SADD s x");
        assert!(paris.run("DELEX s IFDOT 1-4").starts_with("WRONGTYPE"));
        assert_eq!((paris.run("DELEX s"), paris.run("DELEX s")), ("1".into(), "0".into()));
        assert_eq!(paris.run("DELEX a IFDOT"), "ERR syntax error");
        assert_eq!(paris.run("DELEX a IFSO 1"), "ERR syntax error");
    }

    #[test]
    fn a_value_written_at_the_same_time_survives() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SET a old");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("DELEX a IFDOT 1-1"), "1");
        tokyo.run("SET a new");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("GET a"), tokyo.run("GET a")), ("new".into(), "new".into()));
    }
}
