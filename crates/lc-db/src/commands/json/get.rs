//! `JSON.GET`, `JSON.MGET`, `JSON.RESP`: values of a document.
//!
//! Cost: a lookup for each step of the path, and one scan of each returned container.

use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;
use lc_core::limits::REPLY_BYTES_MAX;
use lc_crdt::Number;

use super::{no_such_path, path_in, read_each, reply};
use crate::arguments::{Args, is};
use crate::json::path::Path;
use crate::json::text::{Json, Layout};
use crate::view::json::{Document, Item};
use crate::{Arity, Command, Error, Group, KeySpec, REPLY_DEPTH_MAX, Reply, Run, View};

pub(crate) static GET: Command = Command {
    name: "json.get",
    arity: Arity::AtLeast(1),
    group: Group::Json,
    keys: KeySpec::FIRST,
    syntax: "key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]",
    summary: "Returns the values at a path as JSON text. For several paths it returns an object with a member for each.",
    concurrent: "",
    run: Run::Read(get),
};

pub(crate) static MGET: Command = Command {
    name: "json.mget",
    arity: Arity::AtLeast(2),
    keys: KeySpec { first: 1, last: -2, step: 1 },
    syntax: "key [key ...] path",
    summary: "Returns the values at a path in several documents, and nil for a key that holds no document.",
    run: Run::Read(mget),
    ..GET
};

pub(crate) static RESP: Command = Command {
    name: "json.resp",
    arity: Arity::Between(1, 2),
    syntax: "key [path]",
    summary: "Returns the values at a path as nested replies, up to 29 levels deep.",
    run: Run::Read(|view, args| {
        let path = path_in(args)?;
        // The innermost values, the list of matches and EXEC each add a level.
        let results =
            read_each(view, args[0], &path, &|it, item| nested(&it.value(item)?, REPLY_DEPTH_MAX - 3).map(Some))?;
        results.map_or(Ok(Reply::Nil), |results| reply(&path, results, "a value"))
    }),
    ..GET
};

fn get(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (layout, paths) = options(view, &args[1..])?;
    let Some((document, root)) = Document::open(view, args[0])? else { return Ok(Reply::Nil) };
    let is_legacy = paths.iter().all(|path| path.is_legacy);
    let value_at = |path: &Path<'_>| selected(&document, &root, path, is_legacy)?.ok_or_else(|| no_such_path(path));
    let member = |path: &Path<'_>| Ok((Bytes::copy_from_slice(path.text), value_at(path)?));
    let mut known = BTreeSet::new();
    let value = match &paths[..] {
        [] => document.value(&root)?,
        [path] => value_at(path)?,
        _ => Json::Object(paths.iter().filter(|it| known.insert(it.text)).map(member).collect::<Result<_, Error>>()?),
    };
    printed(view, &value, layout)
}

fn options<'a>(view: &View<'_>, words: Args<'a>) -> Result<(Layout<'a>, Vec<Path<'a>>), Error> {
    let (mut layout, mut paths, mut words) = (Layout::default(), Vec::new(), words.iter().copied());
    while let Some(word) = words.next() {
        match word {
            _ if is(word, "indent") => layout.indent = words.next().ok_or(Error::Syntax)?,
            _ if is(word, "newline") => layout.newline = words.next().ok_or(Error::Syntax)?,
            _ if is(word, "space") => layout.space = words.next().ok_or(Error::Syntax)?,
            // Clients of the first RedisJSON send this. Only necessary escapes are ever used.
            _ if is(word, "noescape") => {}
            _ if is(word, "format") && words.len() > 0 => {
                return Err(Error::caller("the option FORMAT is not supported"));
            }
            _ if paths.len() == PATHS_MAX => return Err(Error::caller(format!("more than {PATHS_MAX} paths"))),
            _ => {
                view.charge(word.len() / 8)?;
                paths.push(Path::parse(word)?);
            }
        }
    }
    Ok((layout, paths))
}

fn mget(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (path, keys) = args.split_last().ok_or(Error::Syntax)?;
    let path = Path::parse(path)?;
    let of_key = |key: &&[u8]| {
        let value = match Document::open(view, key) {
            Ok(Some((document, root))) => selected(&document, &root, &path, path.is_legacy)?,
            Ok(None) | Err(Error::WrongType) => None,
            Err(error) => return Err(error),
        };
        value.map_or(Ok(Reply::Nil), |value| printed(view, &value, Layout::default()))
    };
    keys.iter().map(of_key).collect::<Result<_, _>>().map(Reply::Array)
}

/// The first match, or an array of all.
fn selected(document: &Document<'_>, root: &Rc<Item>, path: &Path<'_>, is_legacy: bool) -> Result<Option<Json>, Error> {
    let mut values = document.select(root, &path.segments)?.into_iter().map(|item| document.value(&item));
    if is_legacy { values.next().transpose() } else { Ok(Some(Json::Array(values.collect::<Result<_, _>>()?))) }
}

fn printed(view: &View<'_>, value: &Json, layout: Layout<'_>) -> Result<Reply, Error> {
    let bytes = value.bytes_in(layout);
    view.take(bytes)?;
    if bytes > REPLY_BYTES_MAX {
        return Err(Error::ReplyTooLarge { unit: "bytes", max: REPLY_BYTES_MAX });
    }
    view.charge(bytes / 1024)?;
    Ok(Reply::Bulk(value.text_in(layout)))
}

/// A value as `JSON.RESP` returns it.
pub(super) fn nested(value: &Json, levels: usize) -> Result<Reply, Error> {
    let replies: Result<_, Error> = match value {
        Json::Scalar(text) => {
            return Ok(match (&text[..], Number::parse(text)) {
                (b"true", _) => Reply::Word("true"),
                (b"false", _) => Reply::Word("false"),
                (_, Some(Number::Int(number))) => Reply::Int(number),
                (_, Some(number)) => Reply::Double(number.as_f64()),
                _ => value.string().map_or(Reply::Nil, Reply::bulk),
            });
        }
        _ if levels == 0 => Err(Error::caller("the value is nested too deeply for JSON.RESP; use JSON.GET")),
        Json::Array(elements) => {
            [Ok(Reply::Word("["))].into_iter().chain(elements.iter().map(|it| nested(it, levels - 1))).collect()
        }
        Json::Object(members) => {
            let pairs = members.iter().flat_map(|(name, it)| [Ok(Reply::Bulk(name.clone())), nested(it, levels - 1)]);
            [Ok(Reply::Word("{"))].into_iter().chain(pairs).collect()
        }
    };
    replies.map(Reply::Array)
}

/// A parsed path takes up to 50 times the memory of its text.
const PATHS_MAX: usize = 1024;
