//! `FLUSHALL`, `FLUSHDB`: remove every key, of all databases or of one. Clients' `FLUSHDB` is carried out in `databases.rs`.

use crate::arguments::{Args, is};
use crate::databases::flush_all;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static FLUSHALL: Command = Command {
    name: "flushall",
    arity: Arity::AtLeast(0),
    group: Group::Keys,
    keys: KeySpec::NONE,
    syntax: "[ASYNC | SYNC]",
    summary: "Removes every key, in all regions. While a table has a home it takes several writes, so it is not atomic, except on a single server without SQL databases. In a transaction or script it is one write, which needs tables with one primary, placement and ack, and deletes about 11 MiB of key names at most. ASYNC and SYNC are accepted and ignored.",
    concurrent: "As DEL of every key: concurrent writes from other regions survive. Function libraries stay, as if they were loaded again.",
    run: Run::Write(run),
};

pub(crate) static FLUSHDB: Command = Command {
    name: "flushdb",
    summary: "Removes every key of the selected database, in all regions.",
    concurrent: "As FLUSHALL.",
    ..FLUSHALL
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    if args.len() > 1 || args.iter().any(|word| !is(word, "async") && !is(word, "sync")) {
        return Err(Error::Syntax);
    }
    flush_all(txn)
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn nothing_is_left_but_what_was_not_seen() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("MSET a 1 b 2");
        paris.run("INCR n");
        paris.run("SADD s x");
        tokyo.pull(&paris);
        tokyo.run("INCR n");
        tokyo.run("SET c 3");
        assert_eq!(paris.run("FLUSHALL ASYNC"), "OK");
        assert_eq!(paris.run("DBSIZE"), "0");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("MGET a c n"), tokyo.run("MGET a c n")), ("[nil 3 1]".into(), "[nil 3 1]".into()));
        assert_eq!(paris.run("FLUSHDB"), "OK");
        assert!(paris.rows.is_empty());
    }

    #[test]
    fn other_words_are_refused() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("FLUSHALL NOW"), "ERR syntax error");
    }
}
