//! `LMOVE`, `RPOPLPUSH`: an element from one list to another.

use bytes::Bytes;
use lc_crdt::Kind;

use crate::arguments::{Args, is};
use crate::lists::End;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static LMOVE: Command = Command {
    name: "lmove",
    arity: Arity::Exactly(4),
    group: Group::Lists,
    keys: KeySpec::TWO,
    syntax: "source destination LEFT | RIGHT LEFT | RIGHT",
    summary: "Pops an element from one end of a list and pushes it to one end of another list, or of the same list.",
    concurrent: "Two regions may both move the same element; then it is at both destinations, or twice at one.",
    run: Run::Write(|txn, args| Ok(Reply::bulk_or_nil(shift(txn, args[0], args[1], ends(&args[2..])?)?))),
};

pub(crate) static RPOPLPUSH: Command = Command {
    name: "rpoplpush",
    arity: Arity::Exactly(2),
    syntax: "source destination",
    summary: "LMOVE source destination RIGHT LEFT.",
    run: Run::Write(|txn, args| Ok(Reply::bulk_or_nil(shift(txn, args[0], args[1], (End::Right, End::Left))?))),
    ..LMOVE
};

/// Reads the end of the source and that of the destination.
pub(crate) fn ends(words: Args<'_>) -> Result<(End, End), Error> {
    Ok((end(words[0])?, end(words[1])?))
}

pub(crate) fn end(word: &[u8]) -> Result<End, Error> {
    match word {
        _ if is(word, "left") => Ok(End::Left),
        _ if is(word, "right") => Ok(End::Right),
        _ => Err(Error::Syntax),
    }
}

/// Moves an element; `None`: there is none.
pub(crate) fn shift(
    txn: &mut Txn<'_>,
    source: &[u8],
    destination: &[u8],
    (from, to): (End, End),
) -> Result<Option<Bytes>, Error> {
    let length = txn.view().length(source, Kind::List)?;
    if length == 0 {
        return Ok(None);
    }
    txn.check_elements(destination, Kind::List, [])?;
    if length == 1 && source == destination {
        // Popping first would delete the key, and its expiry with it.
        let Some((place, value)) = txn.view().listed(source, 0)? else { return Ok(None) };
        txn.push(source, to, &value)?;
        return txn.remove_element(source, Kind::List, &place).map(|_| Some(value));
    }
    let Some(value) = txn.pop(source, from, 1)?.pop() else { return Ok(None) };
    txn.push(destination, to, &value)?;
    Ok(Some(value))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn an_element_changes_lists_or_ends() {
        let mut paris = Replica::new(1);
        paris.run("RPUSH todo a b c");
        assert_eq!(
            (paris.run("LMOVE todo doing LEFT RIGHT"), paris.run("RPOPLPUSH todo doing")),
            ("a".into(), "c".into())
        );
        assert_eq!((paris.run("LRANGE todo 0 -1"), paris.run("LRANGE doing 0 -1")), ("[b]".into(), "[c a]".into()));
        assert_eq!((paris.run("RPOPLPUSH doing doing"), paris.run("LRANGE doing 0 -1")), ("a".into(), "[a c]".into()));
        assert_eq!(
            (paris.run("LMOVE todo todo LEFT RIGHT"), paris.run("LMOVE none todo LEFT UP")),
            ("b".into(), "ERR syntax error".into())
        );
        paris.run("SET text x");
        assert!(paris.run("LMOVE todo text LEFT LEFT").starts_with("WRONGTYPE"));
        assert_eq!(
            (paris.run("LMOVE none text LEFT LEFT"), paris.run("LRANGE todo 0 -1")),
            ("nil".into(), "[b]".into())
        );
    }

    #[test]
    fn rotating_a_single_element_keeps_the_expiry() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("RPUSH ring a");
        paris.run("EXPIRE ring 1000");
        for line in ["RPOPLPUSH ring ring", "LMOVE ring ring LEFT LEFT", "BLMOVE ring ring LEFT RIGHT 0"] {
            assert_eq!(paris.run(line), "a");
            tokyo.pull(&paris);
            for replica in [&mut paris, &mut tokyo] {
                assert_eq!([replica.run("LRANGE ring 0 -1"), replica.run("TTL ring")], ["[a]", "1000"], "{line}");
            }
        }
    }

    #[test]
    fn what_two_regions_move_is_at_both_destinations() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("RPUSH todo a");
        tokyo.pull(&paris);
        paris.run("LMOVE todo here LEFT RIGHT");
        tokyo.run("LMOVE todo there LEFT RIGHT");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(
            [paris.run("LRANGE here 0 -1"), paris.run("LRANGE there 0 -1"), paris.run("EXISTS todo")],
            ["[a]", "[a]", "0"]
        );
    }
}
