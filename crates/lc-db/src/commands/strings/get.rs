//! `GET`, `STRLEN`: the value of a string, and its length.

use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static GET: Command = Command {
    name: "get",
    arity: Arity::Exactly(1),
    group: Group::Strings,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns the value of a string, or nil if the key does not exist.",
    concurrent: "",
    run: Run::Read(get),
};

pub(crate) static STRLEN: Command = Command {
    name: "strlen",
    summary: "Returns the length of a string in bytes, or 0 if the key does not exist.",
    run: Run::Read(|view, args| Ok(Reply::count(view.string(args[0])?.map_or(0, |value| value.len())))),
    ..GET
};

fn get(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    Ok(Reply::bulk_or_nil(view.string(args[0])?))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_counter_has_the_length_of_its_text() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("STRLEN a"), "0");
        paris.run("INCRBY a 1234");
        assert_eq!(paris.run("STRLEN a"), "4");
    }
}
