//! `JSON.ARRAPPEND`, `JSON.ARRINSERT`, `JSON.ARRPOP`, `JSON.ARRTRIM`, `JSON.ARRINDEX`.
//!
//! Cost: a few lookups at either end of an array. `ARRTRIM` and `ARRINDEX` read all elements.

use std::rc::Rc;

use lc_crdt::document::Shape;

use super::{no_such_key, path_in, read_each, reply, write_each};
use crate::arguments::{Args, int};
use crate::json::edit::Edit;
use crate::json::text::Json;
use crate::view::json::Item;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static ARRAPPEND: Command = Command {
    name: "json.arrappend",
    arity: Arity::AtLeast(3),
    group: Group::Json,
    keys: KeySpec::FIRST,
    syntax: "key path value [value ...]",
    summary: "Appends values to each array at a path, and returns the new lengths.",
    concurrent: "All insertions survive, in the same order in every region. The values of one command stay together.",
    run: Run::Write(|txn, args| insert(txn, args, None, &args[2..])),
};

pub(crate) static ARRINSERT: Command = Command {
    name: "json.arrinsert",
    arity: Arity::AtLeast(4),
    syntax: "key path index value [value ...]",
    summary: "Inserts values before an index of each array at a path, and returns the new lengths.",
    run: Run::Write(|txn, args| insert(txn, args, Some(int(args[2])?), &args[3..])),
    ..ARRAPPEND
};

pub(crate) static ARRPOP: Command = Command {
    name: "json.arrpop",
    arity: Arity::Between(1, 3),
    syntax: "key [path [index]]",
    summary: "Removes and returns an element of each array at a path, by default the last one.",
    concurrent: "Two regions can return the same element. A concurrent write to the element survives.",
    run: Run::Write(pop),
    ..ARRAPPEND
};

pub(crate) static ARRTRIM: Command = Command {
    name: "json.arrtrim",
    arity: Arity::Exactly(4),
    syntax: "key path start stop",
    summary: "Keeps the elements from start to stop, inclusive, of each array at a path, and returns the new lengths.",
    concurrent: "Removes only the elements that this region has seen.",
    run: Run::Write(trim),
    ..ARRAPPEND
};

pub(crate) static ARRINDEX: Command = Command {
    name: "json.arrindex",
    arity: Arity::Between(3, 5),
    syntax: "key path value [start [stop]]",
    summary: "Returns the first index of a value in each array at a path, or -1. Stop is exclusive, and 0 means the end.",
    concurrent: "",
    run: Run::Read(index_of),
    ..ARRAPPEND
};

type Change<'a> = dyn Fn(&mut Edit<'_>, &Rc<Item>) -> Result<Reply, Error> + 'a;

fn change_arrays(txn: &mut Txn<'_>, args: Args<'_>, change: &Change<'_>) -> Result<Reply, Error> {
    let path = path_in(args)?;
    let results =
        write_each(txn, args[0], &path, &|edit, it| it.is(Shape::Array).then(|| change(edit, it)).transpose())?;
    reply(&path, results, "an array")
}

fn insert(txn: &mut Txn<'_>, args: Args<'_>, index: Option<i64>, values: Args<'_>) -> Result<Reply, Error> {
    let view = txn.view();
    values.iter().try_for_each(|value| view.take(value.len()))?;
    view.charge(values.len())?;
    let values: Vec<Json> = values.iter().map(|value| view.parse_json(value)).collect::<Result<_, _>>()?;
    change_arrays(txn, args, &|edit, array| {
        let (document, length) = (edit.document, edit.document.length(array)? as i64);
        let around = match index.map_or(length, |index| from_start(index, length)) {
            index if index == length => [document.element(array, -1)?, None],
            0 => [None, document.element(array, 0)?],
            index if (0..length).contains(&index) => {
                [document.element(array, index - 1)?, document.element(array, index)?]
            }
            _ => return Err(Error::caller("index out of bounds")),
        };
        edit.insert(array, around, &values).map(|()| Reply::Int(length + values.len() as i64))
    })
}

fn pop(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let index = args.get(2).map_or(Ok(-1), |index| int(index))?;
    change_arrays(txn, args, &|edit, array| {
        let element = match edit.document.element(array, index)? {
            // An index beyond an end means that end.
            None => edit.document.element(array, if index < 0 { 0 } else { -1 })?,
            found => found,
        };
        edit.remove(element.as_slice())?;
        element.map_or(Ok(Reply::Nil), |element| Ok(Reply::Bulk(edit.document.value(&element)?.text())))
    })
}

fn trim(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (start, stop) = (int(args[2])?, int(args[3])?);
    change_arrays(txn, args, &|edit, array| {
        let elements = edit.document.children(array)?;
        let length = elements.len() as i64;
        let start = from_start(start, length).clamp(0, length);
        let end = from_start(stop, length).max(0).saturating_add(1).clamp(start, length);
        edit.remove(&elements[..start as usize])?;
        edit.remove(&elements[end as usize..])?;
        Ok(Reply::Int(end - start))
    })
}

fn index_of(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (path, wanted) = (path_in(args)?, view.parse_json(args[2])?);
    let bound = |at: usize| args.get(at).map_or(Ok(0), |index| int(index));
    let (start, stop) = (bound(3)?, bound(4)?);
    let indexes = read_each(view, args[0], &path, &|document, item| {
        let Some(Json::Array(elements)) = item.is(Shape::Array).then(|| document.value(item)).transpose()? else {
            return Ok(None);
        };
        let length = elements.len() as i64;
        let end = if stop == 0 { length } else { from_start(stop, length).min(length) };
        let mut indexes = from_start(start, length).min(length - 1).max(0)..end;
        Ok(Some(Reply::Int(indexes.find(|index| elements[*index as usize].equals(&wanted, true)).unwrap_or(-1))))
    })?;
    reply(&path, indexes.ok_or_else(no_such_key)?, "an array")
}

fn from_start(index: i64, length: i64) -> i64 {
    if index < 0 { index + length } else { index }
}
