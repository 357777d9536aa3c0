//! `TYPE`: the type of a key's value.

use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "type",
    arity: Arity::Exactly(1),
    group: Group::Keys,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns string, hash, list, set, zset or stream, or none if the key does not exist. A key that two \
        regions created with different types has the same one of those types in every region.",
    concurrent: "",
    run: Run::Read(run),
};

fn run(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    Ok(Reply::Word(view.kind(args[0])?.map_or("none", |kind| kind.name())))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn types_have_redis_names() {
        let mut paris = Replica::new(1);
        paris.run("INCR n");
        paris.run("HSET h f v");
        paris.run("SADD s x");
        paris.run("ZADD z 1 x");
        let types = ["n", "h", "s", "z", "none"].map(|key| paris.run(&format!("TYPE {key}")));
        assert_eq!(types, ["string", "hash", "set", "zset", "none"]);
    }
}
