//! `JSON.TYPE`, `JSON.STRLEN`, `JSON.ARRLEN`, `JSON.OBJLEN`, `JSON.OBJKEYS`, `JSON.DEBUG`: facts about values.

use lc_crdt::document::{Shape, is_integer};

use super::{Read, no_such_key, path_in, read_each, reply};
use crate::arguments::Args;
use crate::commands::subcommand::{Subcommands, help};
use crate::json::names::member_of;
use crate::json::text::unquoted;
use crate::view::json::{Document, Item};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static TYPE: Command = Command {
    name: "json.type",
    arity: Arity::Between(1, 2),
    group: Group::Json,
    keys: KeySpec::FIRST,
    syntax: "key [path]",
    summary: "Returns the type of each value at a path: object, array, string, integer, number, boolean or null.",
    concurrent: "",
    run: Run::Read(|view, args| {
        let path = path_in(args)?;
        let types = match read_each(view, args[0], &path, &|_, item| Ok(Some(Reply::bulk(type_of(item)))))? {
            Some(types) if !types.is_empty() || !path.is_legacy => reply(&path, types, "a value")?,
            _ => Reply::Nil,
        };
        Ok(Reply::ByProtocol(Box::new([types.clone(), Reply::Array(vec![types])])))
    }),
};

pub(crate) static STRLEN: Command = Command {
    name: "json.strlen",
    summary: "Returns the length in bytes of each string at a path.",
    run: Run::Read(|view, args| {
        inspect(view, args, Shape::Scalar, &|_, item| Ok(unquoted(item.scalar()).map(|it| Reply::count(it.len()))))
    }),
    ..TYPE
};

pub(crate) static ARRLEN: Command = Command {
    name: "json.arrlen",
    summary: "Returns the length of each array at a path.",
    run: Run::Read(|view, args| inspect(view, args, Shape::Array, &|document, item| length(document, item))),
    ..TYPE
};

pub(crate) static OBJLEN: Command = Command {
    name: "json.objlen",
    summary: "Returns the number of members of each object at a path.",
    run: Run::Read(|view, args| inspect(view, args, Shape::Object, &|document, item| length(document, item))),
    ..TYPE
};

pub(crate) static OBJKEYS: Command = Command {
    name: "json.objkeys",
    summary: "Returns the member names of each object at a path, in the order in which they were added.",
    run: Run::Read(|view, args| {
        inspect(view, args, Shape::Object, &|document, item| {
            let members = document.children(item)?;
            Ok(Some(Reply::Array(members.iter().filter_map(|it| member_of(&it.step)).map(Reply::bulk).collect())))
        })
    }),
    ..TYPE
};

pub(crate) static DEBUG: Command = Command {
    name: "json.debug",
    arity: Arity::AtLeast(1),
    keys: KeySpec { first: 2, last: 2, step: 1 },
    syntax: "MEMORY key [path] | HELP",
    summary: "MEMORY returns the bytes of each value at a path as JSON text, which count towards the value limit. \
        MEMORY USAGE returns the stored size.",
    run: Run::Read(debug),
    ..TYPE
};

pub(crate) static DEBUG_SUBCOMMANDS: Subcommands = Subcommands {
    of: "JSON.DEBUG",
    offered: &[("memory", Arity::Between(1, 2)), ("help", Arity::Exactly(0))],
    left_out: &[],
};

fn inspect(view: &View<'_>, args: Args<'_>, shape: Shape, read: &Read<'_>) -> Result<Reply, Error> {
    let path = path_in(args)?;
    let results = read_each(view, args[0], &path, &|it, item| if item.is(shape) { read(it, item) } else { Ok(None) })?;
    match (results, shape) {
        (None, _) if path.is_legacy => Ok(Reply::Nil),
        (None, _) => Err(no_such_key()),
        (Some(results), Shape::Object) if path.is_legacy && results.is_empty() => Ok(Reply::Nil),
        (Some(results), Shape::Object) => reply(&path, results, "an object"),
        (Some(results), Shape::Array) => reply(&path, results, "an array"),
        (Some(results), Shape::Scalar) => reply(&path, results, "a string"),
    }
}

fn length(document: &Document<'_>, container: &Item) -> Result<Option<Reply>, Error> {
    Ok(Some(Reply::count(document.length(container)?)))
}

fn type_of(item: &Item) -> &'static str {
    match (item.stored.shape, item.scalar()) {
        (Shape::Object, _) => "object",
        (Shape::Array, _) => "array",
        (_, [b'"', ..]) => "string",
        (_, b"true" | b"false") => "boolean",
        (_, b"null") => "null",
        (_, number) if is_integer(number) => "integer",
        _ => "number",
    }
}

fn debug(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let args = DEBUG_SUBCOMMANDS.find(args)?.args;
    let Some(key) = args.first() else { return Ok(help(HELP)) };
    let path = path_in(args)?;
    match read_each(view, key, &path, &|document, item| Ok(Some(Reply::count(document.value(item)?.bytes()))))? {
        None if path.is_legacy => Ok(Reply::Int(0)),
        sizes => reply(&path, sizes.unwrap_or_default(), "a value"),
    }
}

const HELP: &[&str] =
    &["JSON.DEBUG subcommand:", "MEMORY key [path] -- the bytes of values as JSON text", "HELP -- this text"];
