//! `LMPOP`: elements from the first list that has any.

use lc_crdt::Kind;

use super::lmove::end;
use crate::arguments::Args;
use crate::commands::counted_keys;
use crate::lists::End;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "lmpop",
    arity: Arity::AtLeast(3),
    group: Group::Lists,
    keys: KeySpec::NONE,
    syntax: "numkeys key [key ...] LEFT | RIGHT [COUNT count]",
    summary: "Pops elements from the first non-empty list.",
    concurrent: "As LPOP. Which list is first is determined from local data.",
    run: Run::Write(run),
};

/// Takes elements by the arguments of `LMPOP`.
pub(crate) fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (keys, words) = counted_keys::split(args, Error::caller(counted_keys::NUMBER_MISSING), Error::Syntax)?;
    let (end, count) = parse(words)?;
    for key in keys {
        if txn.view().length(key, Kind::List)? > 0 {
            let taken = txn.pop(key, end, count)?.into_iter().map(Reply::Bulk);
            return Ok(Reply::Array(vec![Reply::bulk(key), Reply::Array(taken.collect())]));
        }
    }
    Ok(Reply::NilArray)
}

fn parse(words: Args<'_>) -> Result<(End, usize), Error> {
    let (word, words) = words.split_first().ok_or(Error::Syntax)?;
    Ok((end(word)?, counted_keys::taken(words)?))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn the_first_list_with_elements_gives_them() {
        let mut paris = Replica::new(1);
        paris.run("RPUSH busy a b c");
        assert_eq!(paris.run("LMPOP 2 quiet busy LEFT"), "[busy [a]]");
        assert_eq!(paris.run("LMPOP 2 quiet busy RIGHT COUNT 5"), "[busy [c b]]");
        assert_eq!(paris.run("LMPOP 2 quiet busy RIGHT"), "nil");
        assert_eq!(paris.run("LMPOP 0 busy LEFT"), "ERR numkeys should be greater than 0");
        assert_eq!(paris.run("LMPOP 1 busy LEFT COUNT 0"), "ERR count should be greater than 0");
    }
}
