//! `HGET`, `HMGET`, `HEXISTS`, `HSTRLEN`: read fields by name.

use bytes::Bytes;
use lc_crdt::Kind;

use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static HGET: Command = Command {
    name: "hget",
    arity: Arity::Exactly(2),
    group: Group::Hashes,
    keys: KeySpec::FIRST,
    syntax: "key field",
    summary: "Returns the value of a hash field, or nil if it does not exist.",
    concurrent: "",
    run: Run::Read(|view, args| Ok(Reply::bulk_or_nil(view.field(args[0], args[1])?))),
};

pub(crate) static HMGET: Command = Command {
    name: "hmget",
    arity: Arity::AtLeast(2),
    syntax: "key field [field ...]",
    summary: "Returns the values of hash fields, with nil for each missing field.",
    run: Run::Read(hmget),
    ..HGET
};

pub(crate) static HEXISTS: Command = Command {
    name: "hexists",
    summary: "Returns 1 if a hash has the field, otherwise 0.",
    run: Run::Read(|view, args| Ok(Reply::flag(view.element(args[0], Kind::Hash, args[1])?.is_some()))),
    ..HGET
};

pub(crate) static HSTRLEN: Command = Command {
    name: "hstrlen",
    summary: "Returns the length of a hash field's value in bytes.",
    run: Run::Read(|view, args| Ok(Reply::count(view.field(args[0], args[1])?.map_or(0, |value| value.len())))),
    ..HGET
};

fn hmget(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, fields) = (args[0], &args[1..]);
    let Some(head) = view.head_of_kind(key, Kind::Hash)? else {
        return Ok(Reply::Array(vec![Reply::Nil; fields.len()]));
    };
    let value = |field: &&[u8]| {
        if view.has_field_expired(key, &head, field)? {
            return Ok(Reply::Nil);
        }
        let value = view.element_text(key, Kind::Hash, field)?;
        view.take(value.as_ref().map_or(0, Bytes::len))?;
        Ok(Reply::bulk_or_nil(value))
    };
    Ok(Reply::Array(fields.iter().map(value).collect::<Result<_, Error>>()?))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_field_that_is_not_there_reads_nil() {
        let mut paris = Replica::new(1);
        paris.run("HSET plane tail N1");
        assert_eq!(paris.run("HGET plane tail"), "N1");
        assert_eq!(paris.run("HGET plane seats"), "nil");
        assert_eq!(paris.run("HGET train seats"), "nil");
    }

    #[test]
    fn values_stand_in_the_order_of_their_fields() {
        let mut paris = Replica::new(1);
        paris.run("HSET plane tail N1 seats 2");
        assert_eq!(paris.run("HMGET plane seats year tail"), "[2 nil N1]");
        assert_eq!(paris.run("HMGET train a b"), "[nil nil]");
        paris.run("SET text 1");
        assert_eq!(paris.run("HMGET text a"), "WRONGTYPE Operation against a key holding the wrong kind of value");
    }

    #[test]
    fn only_fields_that_were_set_exist() {
        let mut paris = Replica::new(1);
        paris.run("HSET plane tail N1");
        assert_eq!(paris.run("HEXISTS plane tail"), "1");
        assert_eq!(paris.run("HEXISTS plane seats"), "0");
        assert_eq!(paris.run("HEXISTS train seats"), "0");
    }

    #[test]
    fn a_counter_is_as_long_as_its_text() {
        let mut paris = Replica::new(1);
        paris.run("HSET plane tail N1");
        paris.run("HINCRBY plane seats 100");
        assert_eq!(paris.run("HSTRLEN plane tail"), "2");
        assert_eq!(paris.run("HSTRLEN plane seats"), "3");
        assert_eq!(paris.run("HSTRLEN plane year"), "0");
    }
}
