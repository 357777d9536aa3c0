//! `JSON.SET`, `JSON.MSET`, `JSON.MERGE`, `JSON.DEL`, `JSON.FORGET`, `JSON.CLEAR`: write or remove values of any type.
//!
//! Cost: a lookup and a write for each step of the path, and a row for each value that is written or removed.

use std::rc::Rc;

use lc_crdt::Kind;
use lc_crdt::document::Shape;

use super::{no_such_key, no_such_path, outermost, path_in};
use crate::arguments::{Args, is};
use crate::json::edit::Edit;
use crate::json::path::{Path, Segment, Selector};
use crate::json::text::Json;
use crate::view::json::Item;
use crate::{Arity, Capacity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static SET: Command = Command {
    name: "json.set",
    arity: Arity::AtLeast(3),
    group: Group::Json,
    keys: KeySpec::FIRST,
    syntax: "key path value [NX | XX]",
    summary: "Creates a document, replaces the values at a path, or adds a member to an object. The key keeps its expiry.",
    concurrent: "Writes to different paths all survive. At one path the later value wins as a whole, and a replacement \
        wins against changes inside the old value. The losers go to the conflict ledger.",
    run: Run::Write(|txn, args| {
        let mode = match &args[3..] {
            [] => Mode::Always,
            [word] if is(word, "nx") => Mode::IfAbsent,
            [word] if is(word, "xx") => Mode::IfPresent,
            _ => return Err(Error::Syntax),
        };
        Assignment::parse(txn, args, mode)?.run(txn)
    }),
};

pub(crate) static MSET: Command = Command {
    name: "json.mset",
    keys: KeySpec { first: 1, last: -1, step: 3 },
    syntax: "key path value [key path value ...]",
    summary: "Sets values in several documents, all or none.",
    concurrent: "Other regions apply all values atomically. Each merges as JSON.SET does.",
    run: Run::Write(mset),
    ..SET
};

pub(crate) static MERGE: Command = Command {
    name: "json.merge",
    arity: Arity::Exactly(3),
    syntax: "key path value",
    summary: "Applies a JSON merge patch (RFC 7396) to the values at a path. A null member of the patch removes a member.",
    concurrent: "Merges as a JSON.SET or JSON.DEL of each member in the patch. Objects that concurrent patches create at \
        one path are merged too.",
    run: Run::Write(|txn, args| Assignment::parse(txn, args, Mode::Merge)?.run(txn)),
    ..SET
};

pub(crate) static DEL: Command = Command {
    name: "json.del",
    arity: Arity::Between(1, 2),
    syntax: "key [path]",
    summary: "Removes the values at a path, and returns their number. Removing the root deletes the key.",
    concurrent: "Removes only the values that this region has seen. A concurrent write survives, with the objects and \
        arrays around it, unless it is inside a removed array element.",
    run: Run::Write(del),
    ..SET
};

pub(crate) static FORGET: Command = Command { name: "json.forget", summary: "The same as JSON.DEL.", ..DEL };

pub(crate) static CLEAR: Command = Command {
    name: "json.clear",
    summary: "Empties the objects and arrays at a path, and sets the numbers to 0. Returns how many have changed.",
    run: Run::Write(clear),
    ..DEL
};

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Always,
    IfAbsent,
    IfPresent,
    Merge,
}

struct Assignment<'a> {
    key: &'a [u8],
    path: Path<'a>,
    value: Json,
    mode: Mode,
}

impl<'a> Assignment<'a> {
    fn parse(txn: &Txn<'_>, args: Args<'a>, mode: Mode) -> Result<Assignment<'a>, Error> {
        Ok(Assignment { key: args[0], path: Path::parse(args[1])?, value: txn.view().parse_json(args[2])?, mode })
    }

    fn run(&self, txn: &mut Txn<'_>) -> Result<Reply, Error> {
        if txn.part().is_some() {
            return txn.set_json(self.key, &self.value).map(|()| Reply::OK);
        }
        let head = txn.view().head_of_kind(self.key, Kind::Json)?;
        let is_written = match (self.path.is_root(), &head, self.mode) {
            (_, None, Mode::IfPresent) | (true, Some(_), Mode::IfAbsent) => false,
            (false, ..) | (true, Some(_), Mode::Merge) => {
                txn.edit_json(self.key, &mut |edit, root| self.plan(edit, root))?.ok_or_else(not_at_root)?
            }
            (true, None, Mode::Merge) => txn.create_json_from_patch(self.key, &self.value).map(|()| true)?,
            (true, ..) => txn.set_json(self.key, &self.value).map(|()| true)?,
        };
        Ok(if is_written { Reply::OK } else { Reply::Nil })
    }

    /// Returns whether the path and the mode allow a write.
    fn plan(&self, edit: &mut Edit<'_>, root: &Rc<Item>) -> Result<bool, Error> {
        if self.mode == Mode::Merge {
            edit.begin_patch();
        }
        let items = outermost(edit.document, root, &self.path)?;
        match (items.is_empty(), self.mode) {
            (true, Mode::IfPresent) | (false, Mode::IfAbsent) => Ok(false),
            (true, _) => self.plan_new_member(edit, root),
            (false, Mode::Merge) => items.iter().try_for_each(|item| merge(edit, item, &self.value)).map(|()| true),
            (false, _) => items.iter().try_for_each(|item| edit.replace(item, &self.value)).map(|()| true),
        }
    }

    fn plan_new_member(&self, edit: &mut Edit<'_>, root: &Rc<Item>) -> Result<bool, Error> {
        let segments = &self.path.segments;
        let name = match segments.iter().map(Segment::singular).collect::<Option<Vec<_>>>().as_deref() {
            Some([.., Selector::Name(name)]) => name.clone(),
            Some(_) => return Err(Error::caller("array index out of range")),
            None => {
                return Err(Error::caller("the path matches nothing; only names and indexes can lead to a new member"));
            }
        };
        let parent = edit.document.select(root, &segments[..segments.len() - 1])?.pop();
        let Some(object) = parent.filter(|parent| parent.is(Shape::Object)) else { return Ok(false) };
        match self.mode {
            Mode::Merge => merge_member(edit, &object, name.as_bytes(), &self.value)?,
            _ => edit.add_member(&object, name.as_bytes(), &self.value)?,
        }
        Ok(true)
    }
}

fn not_at_root() -> Error {
    Error::caller("new objects must be created at the root")
}

fn mset(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    if !args.len().is_multiple_of(3) {
        return Err(Error::Arity("json.mset".into()));
    }
    txn.dry_run(|txn| assign_all(txn, args))?;
    txn.run_together();
    assign_all(txn, args).map(|()| Reply::OK)
}

fn assign_all(txn: &mut Txn<'_>, args: Args<'_>) -> Result<(), Error> {
    let capacity = Capacity::for_entry();
    for args in args.chunks(3) {
        let (before, assignment) = (txn.extent(), Assignment::parse(txn, args, Mode::Always)?);
        if assignment.run(txn)? == Reply::Nil {
            return Err(no_such_path(&assignment.path));
        }
        capacity.take(txn.bytes_since(before))?;
    }
    Ok(())
}

fn merge(edit: &mut Edit<'_>, item: &Rc<Item>, patch: &Json) -> Result<(), Error> {
    match patch {
        Json::Object(members) if item.is(Shape::Object) => {
            members.iter().try_for_each(|(name, patch)| merge_member(edit, item, name, patch))
        }
        _ if patch.is_null() && item.parent.as_ref().is_some_and(|parent| parent.is(Shape::Object)) => {
            edit.remove(std::slice::from_ref(item))
        }
        _ => edit.replace(item, &without_nulls(edit, patch)?),
    }
}

fn merge_member(edit: &mut Edit<'_>, object: &Rc<Item>, name: &[u8], patch: &Json) -> Result<(), Error> {
    edit.document.visit(name.len())?;
    match edit.document.member(object, name)? {
        Some(member) => merge(edit, &member, patch),
        None if patch.is_null() => Ok(()),
        None => edit.add_member(object, name, &without_nulls(edit, patch)?),
    }
}

/// The result of a patch where there is no object to merge it into.
fn without_nulls(edit: &Edit<'_>, patch: &Json) -> Result<Json, Error> {
    let Json::Object(members) = patch else { return Ok(patch.clone()) };
    edit.document.visit(members.len())?;
    let kept = members.iter().filter(|(_, value)| !value.is_null());
    kept.map(|(name, value)| Ok((name.clone(), without_nulls(edit, value)?)))
        .collect::<Result<_, _>>()
        .map(Json::Object)
}

fn del(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, path) = (args[0], path_in(args)?);
    if path.is_root() {
        txn.view().head_of_kind(key, Kind::Json)?;
        return txn.evict(key).map(Reply::flag);
    }
    let removed = txn.edit_json(key, &mut |edit, root| {
        let items = outermost(edit.document, root, &path)?;
        items.chunks(1).try_for_each(|item| edit.remove(item)).map(|()| items.len())
    });
    Ok(Reply::count(removed?.unwrap_or(0)))
}

fn clear(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let path = path_in(args)?;
    let cleared = txn.edit_json(args[0], &mut |edit, root| {
        let mut count = 0;
        for item in outermost(edit.document, root, &path)? {
            match edit.document.children(&item)? {
                children if !children.is_empty() => edit.remove(&children)?,
                _ if item.stored.number().is_some_and(|number| number.as_f64() != 0.0) => {
                    edit.replace(&item, &Json::Scalar("0".into()))?;
                }
                _ => continue,
            }
            count += 1;
        }
        Ok(Reply::Int(count))
    });
    cleared?.ok_or_else(no_such_key)
}
