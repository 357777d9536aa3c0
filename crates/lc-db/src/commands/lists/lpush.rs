//! `LPUSH`, `RPUSH`, `LPUSHX`, `RPUSHX`: elements at an end of a list.

use lc_crdt::Kind;

use crate::arguments::Args;
use crate::lists::End;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static LPUSH: Command = Command {
    name: "lpush",
    arity: Arity::AtLeast(2),
    group: Group::Lists,
    keys: KeySpec::FIRST,
    syntax: "key element [element ...]",
    summary: "Prepends elements to a list, one after the other; returns the list's length.",
    concurrent: "All elements are kept. Elements of one command stay together and in order; separate pushes are interleaved by time.",
    run: Run::Write(|txn, args| push(txn, args, End::Left)),
};

pub(crate) static RPUSH: Command = Command {
    name: "rpush",
    summary: "Appends elements to a list; returns the list's length.",
    run: Run::Write(|txn, args| push(txn, args, End::Right)),
    ..LPUSH
};

pub(crate) static LPUSHX: Command = Command {
    name: "lpushx",
    summary: "Like LPUSH, but only if the list exists.",
    concurrent: "As LPUSH. Whether the list exists is determined from local data.",
    run: Run::Write(|txn, args| push_if_there(txn, args, End::Left)),
    ..LPUSH
};

pub(crate) static RPUSHX: Command = Command {
    name: "rpushx",
    summary: "Like RPUSH, but only if the list exists.",
    run: Run::Write(|txn, args| push_if_there(txn, args, End::Right)),
    ..LPUSHX
};

fn push_if_there(txn: &mut Txn<'_>, args: Args<'_>, end: End) -> Result<Reply, Error> {
    if txn.view().length(args[0], Kind::List)? == 0 { Ok(Reply::Int(0)) } else { push(txn, args, end) }
}

fn push(txn: &mut Txn<'_>, args: Args<'_>, end: End) -> Result<Reply, Error> {
    let length = txn.push_all(args[0], end, &args[1..])?;
    // A cache table counts this as a use of the key.
    txn.view().note_lookup(args[0], true);
    Ok(Reply::count(length as usize))
}

#[cfg(test)]
mod tests {
    use lc_core::Level;

    use crate::testing::{Replica, settle};

    #[test]
    fn elements_stand_at_their_ends() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("LPUSHX jobs a"), "0");
        assert_eq!((paris.run("RPUSH jobs c d"), paris.run("LPUSH jobs b a")), ("2".into(), "4".into()));
        assert_eq!((paris.run("RPUSHX jobs e"), paris.run("LRANGE jobs 0 -1")), ("5".into(), "[a b c d e]".into()));
        assert_eq!((paris.run("TYPE jobs"), paris.run("OBJECT ENCODING jobs")), ("list".into(), "quicklist".into()));
        paris.run("SET text x");
        assert!(paris.run("RPUSH text x").starts_with("WRONGTYPE") && paris.run("GET jobs").starts_with("WRONGTYPE"));
    }

    #[test]
    fn an_expired_value_is_neither_popped_nor_counted_nor_of_the_wrong_type() {
        for first in ["RPUSH jobs a b c", "SET jobs text"] {
            let mut paris = Replica::new(1);
            paris.run(first);
            paris.run("PEXPIRE jobs 10");
            paris.now_ms += 20;
            assert_eq!((paris.run("RPOP jobs"), paris.run("RPUSH jobs d e")), ("nil".into(), "2".into()));
            assert_eq!((paris.run("LRANGE jobs 0 -1"), paris.run("TTL jobs")), ("[d e]".into(), "-1".into()));
        }
    }

    #[test]
    fn what_two_regions_push_at_once_stays_in_the_order_of_each() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("RPUSH jobs a1 a2");
        tokyo.now_ms += 5;
        tokyo.run("RPUSH jobs b1 b2");
        paris.now_ms += 9;
        paris.run("RPUSH jobs a3");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(tokyo.run("LRANGE jobs 0 -1"), "[a1 a2 b1 b2 a3]");
    }

    #[test]
    fn a_cluster_with_a_node_of_an_earlier_release_takes_no_lists() {
        let mut paris = Replica::new(1).at_level(Level::FAILOVER);
        assert!(paris.run("RPUSH jobs a").starts_with("NOTYET lists and streams can be written"));
        assert_eq!((paris.run("LRANGE jobs 0 -1"), paris.rows.is_empty()), ("[]".into(), true));
    }
}
