//! `LPOP`, `RPOP`: elements from an end of a list.

use lc_crdt::Kind;

use crate::arguments::{Args, int};
use crate::lists::End;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static LPOP: Command = Command {
    name: "lpop",
    arity: Arity::Between(1, 2),
    group: Group::Lists,
    keys: KeySpec::FIRST,
    syntax: "key [count]",
    summary: "Removes and returns the first elements of a list.",
    concurrent: "Two regions may both return the same element before they receive each other's writes; it is removed once. In a table with a home each is returned once.",
    run: Run::Write(|txn, args| pop(txn, args, End::Left)),
};

pub(crate) static RPOP: Command = Command {
    name: "rpop",
    summary: "Removes and returns the last elements of a list.",
    concurrent: "As LPOP.",
    run: Run::Write(|txn, args| pop(txn, args, End::Right)),
    ..LPOP
};

fn pop(txn: &mut Txn<'_>, args: Args<'_>, end: End) -> Result<Reply, Error> {
    let Some(count) = args.get(1) else {
        return Ok(Reply::bulk_or_nil(txn.pop(args[0], end, 1)?.pop()));
    };
    let count = int(count).ok().and_then(|count| usize::try_from(count).ok());
    let count = count.ok_or(Error::caller("value is out of range, must be positive"))?;
    if txn.view().length(args[0], Kind::List)? == 0 {
        return Ok(Reply::NilArray);
    }
    Ok(Reply::Array(txn.pop(args[0], end, count)?.into_iter().map(Reply::Bulk).collect()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn elements_leave_from_either_end() {
        let mut paris = Replica::new(1);
        paris.run("RPUSH jobs a b c d e f");
        assert_eq!((paris.run("LPOP jobs"), paris.run("RPOP jobs")), ("a".into(), "f".into()));
        assert_eq!((paris.run("LPOP jobs 2"), paris.run("RPOP jobs 9")), ("[b c]".into(), "[e d]".into()));
        assert_eq!((paris.run("LPOP jobs"), paris.run("LPOP jobs 0")), ("nil".into(), "nil".into()));
        assert!(paris.rows.is_empty());
        assert_eq!(paris.run("LPOP jobs -1"), "ERR value is out of range, must be positive");
        assert_eq!(paris.run("LPOP jobs 1 2"), "ERR wrong number of arguments for 'lpop' command");
    }

    #[test]
    fn an_element_that_two_regions_pop_is_answered_twice_and_what_comes_meanwhile_stays() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("RPUSH jobs a b c");
        tokyo.pull(&paris);
        assert_eq!((paris.run("LPOP jobs 3"), tokyo.run("LPOP jobs")), ("[a b c]".into(), "a".into()));
        tokyo.run("LPUSH jobs new");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("LRANGE jobs 0 -1"), "[new]");
    }

    #[test]
    fn many_elements_leave_by_one_op() {
        let mut paris = Replica::new(1);
        paris.run(&(0..402).fold("RPUSH jobs".to_owned(), |line, number| format!("{line} {number}")));
        for line in ["LPOP jobs 200", "RPOP jobs 200"] {
            paris.run(line);
            assert_eq!(paris.journal.last().map(|entry| entry.ops.len()), Some(1));
        }
        assert_eq!(paris.run("LRANGE jobs 0 -1"), "[200 201]");
    }
}
