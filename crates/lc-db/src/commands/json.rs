//! The `JSON.*` commands, and how their replies depend on the kind of path.
//!
//! With a JSONPath, a reply has a result for each match, and nil for a match of the wrong type. With a legacy path it is
//! the result of the first match for a read, and the last result for a write; having none is an error.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::arguments::{Args, shown};
use crate::json::edit::Edit;
use crate::json::names::{Link, child, links};
use crate::json::path::Path;
use crate::view::json::{Document, Item};
use crate::{Error, Reply, Txn, View};

pub(crate) mod arrays;
pub(crate) mod get;
pub(crate) mod inspect;
pub(crate) mod scalars;
pub(crate) mod set;

/// Reads one match; `None` if it has the wrong type.
type Read<'a> = dyn Fn(&Document<'_>, &Rc<Item>) -> Result<Option<Reply>, Error> + 'a;
/// Changes one match; `None` if it has the wrong type.
type Write<'a, T> = dyn Fn(&mut Edit<'_>, &Rc<Item>) -> Result<Option<T>, Error> + 'a;

/// The path after the key. The default is the root, as a legacy path.
fn path_in(args: Args<'_>) -> Result<Path<'_>, Error> {
    Path::parse(args.get(1).copied().unwrap_or(b"."))
}

/// The result of each match; `None` if the key does not exist.
fn read_each(
    view: &View<'_>,
    key: &[u8],
    path: &Path<'_>,
    read: &Read<'_>,
) -> Result<Option<Vec<Option<Reply>>>, Error> {
    let Some((document, root)) = Document::open(view, key)? else { return Ok(None) };
    let items = document.select(&root, &path.segments)?;
    let wanted = items.iter().take(if path.is_legacy { 1 } else { usize::MAX });
    wanted.map(|item| read(&document, item)).collect::<Result<_, _>>().map(Some)
}

/// The result of each match. A value that matches several times is changed once.
fn write_each<T: Clone>(
    txn: &mut Txn<'_>,
    key: &[u8],
    path: &Path<'_>,
    write: &Write<'_, T>,
) -> Result<Vec<Option<T>>, Error> {
    let results = txn.edit_json(key, &mut |edit, root| {
        let (mut results, mut first_indexes) = (Vec::<Option<T>>::new(), BTreeMap::new());
        for item in edit.document.select(root, &path.segments)? {
            let first = *first_indexes.entry(counted_name(edit.document, &item)?).or_insert(results.len());
            results.push(results.get(first).cloned().map_or_else(|| write(edit, &item), Ok)?);
        }
        Ok(results)
    });
    results?.ok_or_else(no_such_key)
}

/// The distinct matches that are not inside another match.
fn outermost(document: &Document<'_>, root: &Rc<Item>, path: &Path<'_>) -> Result<Vec<Rc<Item>>, Error> {
    let mut items = document.select(root, &path.segments)?;
    if items.len() > 1 {
        let all: BTreeSet<_> = items.iter().map(|item| counted_name(document, item)).collect::<Result<_, _>>()?;
        let mut kept = BTreeSet::new();
        items.retain(|item| {
            let name = item.name();
            let is_match = |link: Link<'_>| link.generation.is_some() && all.contains(&child(link.prefix, link.step));
            let is_inside = links(&name).any(is_match);
            !is_inside && kept.insert(name)
        });
    }
    Ok(items)
}

/// A name has the whole path, so many of them can be much larger than the document.
fn counted_name(document: &Document<'_>, item: &Item) -> Result<Vec<u8>, Error> {
    let name = item.name();
    document.visit(name.len()).map(|()| name)
}

fn reply(path: &Path<'_>, results: Vec<Option<Reply>>, expected: &str) -> Result<Reply, Error> {
    match path.is_legacy {
        true => last_result(path, results, expected),
        false => Ok(Reply::Array(results.into_iter().map(|result| result.unwrap_or(Reply::Nil)).collect())),
    }
}

fn last_result<T>(path: &Path<'_>, results: Vec<Option<T>>, expected: &str) -> Result<T, Error> {
    if results.is_empty() {
        return Err(no_such_path(path));
    }
    let wrong_type = || Error::Raised(format!("WRONGTYPE the value at path '{}' is not {expected}", shown(path.text)));
    results.into_iter().flatten().next_back().ok_or_else(wrong_type)
}

fn no_such_key() -> Error {
    Error::caller("could not perform this operation on a key that doesn't exist")
}

fn no_such_path(path: &Path<'_>) -> Error {
    Error::caller(format!("Path '{}' does not exist", shown(path.text)))
}
