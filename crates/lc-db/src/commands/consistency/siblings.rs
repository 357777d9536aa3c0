//! `SIBLINGS`, `RECORD`, `CONTEXT`: all concurrent values of a key, and the context of a read, which names exactly the
//! values that a later write may replace.

use bytes::Bytes;
use lc_crdt::Sibling;

use crate::arguments::Args;
use crate::{Arity, Command, Context, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static SIBLINGS: Command = Command {
    name: "siblings",
    arity: Arity::Exactly(1),
    group: Group::Consistency,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns the context of a string and all its concurrent values, including those that GET hides. Works in \
        every table. Each value comes with the dot of its write and the write's Unix time in ms (-1 for increments, \
        whose time is not stored). The first value is the one that GET returns, or that leads its merged result.",
    concurrent: "",
    run: Run::Read(siblings),
};

pub(crate) static RECORD: Command = Command {
    name: "record",
    summary: "Returns the results of GET, SIBLINGS and PTTL for a string in one atomic read.",
    run: Run::Read(record),
    ..SIBLINGS
};

pub(crate) static CONTEXT: Command = Command {
    name: "context",
    summary: "Returns the context of a string: the writes that its values come from, or - if the key does not exist. \
        RESOLVE, SET IFCONTEXT and DELEX take a context.",
    run: Run::Read(|view, args| Ok(Reply::bulk(Context::of_key(view, args[0])?.to_string()))),
    ..SIBLINGS
};

fn siblings(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let key = args[0];
    let head = view.head_for_context(key)?;
    let leader = view.merge_of(key).winner_and_losers(&head.string.siblings).map(|(winner, _)| winner);
    let (context, mut values) = (Context::of(view, key, &head), Vec::new());
    let write_of = |sibling: &Sibling| (Context::of_value(view.arrival_of(key), sibling), sibling.hlc.ms() as i64);
    let value = |sibling: &Sibling| shown(sibling.value.clone(), write_of(sibling));
    if !head.string.counts.is_empty() {
        // A counter is the leading value with all increments, which have no time of their own.
        let write = leader.map_or_else(|| (context.clone(), -1), |at| write_of(&head.string.siblings[at]));
        values.push(shown(view.string(key)?.unwrap_or_default(), write));
    } else if let Some(leader) = leader {
        values.push(value(&head.string.siblings[leader]));
    }
    let others = head.string.siblings.iter().enumerate().filter(|(at, _)| Some(*at) != leader);
    values.extend(others.map(|(_, sibling)| value(sibling)));
    Ok(Reply::Array(vec![Reply::bulk(context.to_string()), Reply::Array(values)]))
}

fn record(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let values = siblings(view, args)?;
    let value = Reply::bulk_or_nil(view.string(args[0])?);
    let head = view.head(args[0])?;
    let left_ms = head.as_ref().map(|head| head.expires_ms().map_or(-1, |ms| ms.saturating_sub(view.now_ms()) as i64));
    Ok(Reply::Array(vec![value, values, Reply::Int(left_ms.unwrap_or(-2))]))
}

fn shown(value: Bytes, (writes, ms): (Context, i64)) -> Reply {
    let dot = Context::text_of(*writes.writes().last().expect("a value has a write"));
    Reply::Array(vec![Reply::Bulk(value), Reply::bulk(dot), Reply::Int(ms)])
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn hidden_values_of_a_plain_table_are_shown_too_the_visible_one_first() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.now_ms += 5;
        paris.run("SET city paris");
        tokyo.run("SET city tokyo");
        settle(&mut [&mut paris, &mut tokyo]);
        for replica in [&mut paris, &mut tokyo] {
            assert_eq!(replica.run("GET city"), "paris");
            assert_eq!(replica.run("SIBLINGS city"), "[1-1,2-1 [[paris 1-1 1000005] [tokyo 2-1 1000000]]]");
            assert_eq!(replica.run("CONTEXT city"), "1-1,2-1");
        }
    }

    #[test]
    fn nothing_is_a_dash_and_a_hash_has_no_context() {
        let mut paris = Replica::new(1);
        assert_eq!((paris.run("SIBLINGS none"), paris.run("CONTEXT none")), ("[- []]".into(), "-".into()));
        paris.run("HSET h f v");
        for line in ["SIBLINGS h", "CONTEXT h"] {
            assert_eq!(paris.run(line), "WRONGTYPE Operation against a key holding the wrong kind of value");
        }
        paris.run("SET k v PX 5");
        paris.now_ms += 6;
        assert_eq!((paris.run("SIBLINGS k"), paris.run("CONTEXT k")), ("[- []]".into(), "-".into()));
    }

    #[test]
    fn increments_belong_to_the_context() {
        let mut paris = Replica::new(1);
        paris.run("INCR n");
        assert_eq!(paris.run("SIBLINGS n"), "[1-1 [[1 1-1 -1]]]");
        paris.run("SET n 10");
        assert_eq!(paris.run("SIBLINGS n"), "[1-2 [[10 1-2 1000000]]]");
        paris.run("INCR n");
        assert_eq!(paris.run("SIBLINGS n"), "[1-2,1-3 [[11 1-2 1000000]]]");
    }
}
