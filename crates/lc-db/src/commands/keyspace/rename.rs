//! `RENAME`, `RENAMENX`: give a key another name.

use super::copy::{Outcome, Transfer};
use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static RENAME: Command = Command {
    name: "rename",
    arity: Arity::Exactly(2),
    group: Group::Keys,
    keys: KeySpec::TWO,
    syntax: "key newkey",
    summary: "Renames a key, keeps its expiry, and overwrites the destination. Limited to 64 MiB, like COPY.",
    concurrent: "Replicates as a COPY with REPLACE and a DEL, which other regions apply atomically. Concurrent writes \
        to the old name in other regions stay under that name. Increments become plain values.",
    run: Run::Write(|txn, args| {
        rename(txn, args, true)?;
        Ok(Reply::OK)
    }),
};

pub(crate) static RENAMENX: Command = Command {
    name: "renamenx",
    summary: "Renames a key if the new name is free; returns 1 if it did.",
    concurrent: "As RENAME. Whether the name is free is determined from local data.",
    run: Run::Write(|txn, args| rename(txn, args, false).map(Reply::flag)),
    ..RENAME
};

pub(crate) static MOVE: Command = Command {
    name: "move",
    arity: Arity::Exactly(2),
    group: Group::Keys,
    keys: KeySpec::FIRST,
    syntax: "key db",
    summary: "Moves a key to another database, unless the key exists there; returns 1 if it was moved.",
    concurrent: "As RENAMENX.",
    run: Run::Write(|_, _| Err(Error::Syntax)),
};

/// `MOVE` as it runs: both keys are named in full. See `databases.rs`.
pub(crate) static MOVE_KEY: Command = Command {
    name: "db:move",
    keys: KeySpec::TWO,
    syntax: "key newkey",
    run: Run::Write(|txn, args| {
        let transfer = Transfer { source: args[0], destination: args[1], replace: false, removes_source: true };
        Ok(Reply::flag(transfer.run(txn)? == Outcome::Done))
    }),
    ..MOVE
};

fn rename(txn: &mut Txn<'_>, args: Args<'_>, replace: bool) -> Result<bool, Error> {
    let (source, destination) = (args[0], args[1]);
    let missing = || Error::caller("no such key");
    if source == destination {
        return if txn.view().exists(source)? { Ok(false) } else { Err(missing()) };
    }
    match (Transfer { source, destination, replace, removes_source: true }).run(txn)? {
        Outcome::Done => Ok(true),
        Outcome::DestinationTaken => Ok(false),
        Outcome::NoSource => Err(missing()),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn the_value_moves_with_its_expiry() {
        let mut paris = Replica::new(1);
        paris.run("HSET h f v");
        paris.run("EXPIRE h 7");
        paris.run("SET other 1");
        assert_eq!(paris.run("RENAME h other"), "OK");
        assert_eq!([paris.run("EXISTS h"), paris.run("HGET other f"), paris.run("TTL other")], ["0", "v", "7"]);
        assert_eq!(paris.run("RENAME none x"), "ERR no such key");
        assert_eq!(paris.run("RENAME other other"), "OK");
        assert_eq!(paris.run("HGET other f"), "v");
    }

    #[test]
    fn a_taken_name_is_left_alone_with_nx() {
        let mut paris = Replica::new(1);
        paris.run("MSET a 1 b 2");
        assert_eq!([paris.run("RENAMENX a b"), paris.run("RENAMENX a a"), paris.run("RENAMENX a c")], ["0", "0", "1"]);
        assert_eq!(paris.run("MGET a b c"), "[nil 2 1]");
        assert_eq!(paris.run("RENAMENX none b"), "ERR no such key");
    }

    #[test]
    fn an_element_added_meanwhile_stays_under_the_old_name() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("SADD a x");
        tokyo.pull(&paris);
        paris.run("RENAME a b");
        tokyo.run("SADD a y");
        paris.pull(&tokyo);
        tokyo.pull(&paris);
        for replica in [&mut paris, &mut tokyo] {
            assert_eq!((replica.run("SMEMBERS a"), replica.run("SMEMBERS b")), ("{y}".into(), "{x}".into()));
        }
        assert_eq!(paris.rows.digest(), tokyo.rows.digest());
    }
}
