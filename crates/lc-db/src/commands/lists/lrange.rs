//! `LRANGE`, `LINDEX`, `LLEN`: reading a list.
//!
//! Cost: elements between the nearer end and the first one asked for are walked over, some 0.2 µs each.

use lc_crdt::Kind;

use super::list_ranges::{position, range};
use crate::arguments::{Args, int};
use crate::lists::End;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static LRANGE: Command = Command {
    name: "lrange",
    arity: Arity::Exactly(3),
    group: Group::Lists,
    keys: KeySpec::FIRST,
    syntax: "key start stop",
    summary: "Returns the elements from start to stop, inclusive; negative positions count from the end.",
    concurrent: "",
    run: Run::Read(read_range),
};

pub(crate) static LINDEX: Command = Command {
    name: "lindex",
    arity: Arity::Exactly(2),
    syntax: "key index",
    summary: "Returns the element at a position.",
    run: Run::Read(read_one),
    ..LRANGE
};

pub(crate) static LLEN: Command = Command {
    name: "llen",
    arity: Arity::Exactly(1),
    syntax: "key",
    summary: "Returns the length of a list.",
    run: Run::Read(|view, args| Ok(Reply::Int(view.length(args[0], Kind::List)? as i64))),
    ..LRANGE
};

fn read_range(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (start, stop) = (int(args[1])?, int(args[2])?);
    let length = view.length(args[0], Kind::List)?;
    let wanted = range(start, stop, length);
    if wanted.is_empty() {
        return Ok(Reply::Array(Vec::new()));
    }
    let from_right = length - wanted.end;
    let (end, skip) = if wanted.start <= from_right { (End::Left, wanted.start) } else { (End::Right, from_right) };
    let (mut found, mut full) = (Vec::new(), Ok(()));
    view.each_listed(args[0], end, skip, &mut |_, value| {
        full = view.take(value.len());
        found.push(Reply::Bulk(value));
        full.is_ok() && (found.len() as u64) < wanted.end - wanted.start
    })?;
    full?;
    if end == End::Right {
        found.reverse();
    }
    Ok(Reply::Array(found))
}

fn read_one(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let length = view.length(args[0], Kind::List)?;
    if length == 0 {
        return Ok(Reply::Nil);
    }
    let Some(position) = position(int(args[1])?, length) else { return Ok(Reply::Nil) };
    Ok(Reply::bulk_or_nil(view.listed(args[0], position)?.map(|(_, value)| value)))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn positions_count_from_both_ends() {
        let mut paris = Replica::new(1);
        paris.run("RPUSH jobs a b c d e");
        for (span, right) in
            [("0 -1", "[a b c d e]"), ("1 2", "[b c]"), ("-2 -1", "[d e]"), ("3 9", "[d e]"), ("3 1", "[]")]
        {
            assert_eq!(paris.run(&format!("LRANGE jobs {span}")), right, "{span}");
        }
        let elements: Vec<String> = (-6..6).map(|index| paris.run(&format!("LINDEX jobs {index}"))).collect();
        assert_eq!(elements.join(" "), "nil a b c d e a b c d e nil");
        assert_eq!(
            (paris.run("LLEN jobs"), paris.run("LLEN none"), paris.run("LINDEX none x")),
            ("5".into(), "0".into(), "nil".into())
        );
        assert_eq!(paris.run("LINDEX jobs x"), "ERR value is not an integer or out of range");
    }
}
