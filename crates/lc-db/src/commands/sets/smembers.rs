//! `SMEMBERS`: all members, O(n).

use lc_crdt::Kind;

use crate::arguments::Args;
use crate::commands::small_collections::sort_integers;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "smembers",
    arity: Arity::Exactly(1),
    group: Group::Sets,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns all members of a set.",
    concurrent: "",
    run: Run::Read(run),
};

fn run(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let mut members: Vec<Reply> = view.fields(args[0], Kind::Set)?.into_iter().map(Reply::Bulk).collect();
    sort_integers(&mut members);
    Ok(Reply::Set(members))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_set_that_is_not_there_is_empty() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("SMEMBERS carriers"), "{}");
        paris.run("SADD carriers AF LH");
        assert_eq!(paris.run("SMEMBERS carriers"), "{AF LH}");
    }
}
