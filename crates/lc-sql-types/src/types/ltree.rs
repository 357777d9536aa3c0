//! The extension `ltree`. A path is held as its text, whose order is that of its labels, because a dot sorts first.

pub(crate) mod pattern;

use super::form::Form;
use crate::functions::{Call, Definition, count, int_or, ok, scalar};
use crate::{Result, Type, Value};

pub(super) const FORM: Form = Form::of_text(|text, ty, _| match ty {
    Type::LTREE => new(text),
    Type::LQUERY => ok(pattern::PathPattern::parse(text)?.to_string()),
    _ => ok(pattern::WordQuery::parse(text)?.to_string()),
});

const LABELS_MAX: usize = 65535;
const LABEL_CHARACTERS_MAX: usize = 255;

const ANCESTRY: &str = "(ltree, ltree) bool; (ltree[], ltree) bool; (ltree, ltree[]) bool";

pub(crate) const TABLE: &[Definition] = &[
    scalar("@> ^@>", ANCESTRY, |_, a| any(&a[0], &a[1], is_ancestor)),
    scalar("<@ ^<@", ANCESTRY, |_, a| any(&a[1], &a[0], is_ancestor)),
    scalar("ltree_isparent", "(ltree, ltree) bool", |_, a| any(&a[0], &a[1], is_ancestor)),
    scalar("~ ^~", "(ltree, lquery) bool; (ltree[], lquery) bool", |c, a| matches(c, &a[0], &a[1])),
    scalar("~ ^~", "(lquery, ltree) bool; (lquery, ltree[]) bool", |c, a| matches(c, &a[1], &a[0])),
    scalar("? ^?", "(ltree, lquery[]) bool; (ltree[], lquery[]) bool", |c, a| matches(c, &a[0], &a[1])),
    scalar("? ^?", "(lquery[], ltree) bool; (lquery[], ltree[]) bool", |c, a| matches(c, &a[1], &a[0])),
    scalar("@ ^@", "(ltree, ltxtquery) bool; (ltree[], ltxtquery) bool", |_, a| any(&a[0], &a[1], has_words)),
    scalar("@ ^@", "(ltxtquery, ltree) bool; (ltxtquery, ltree[]) bool", |_, a| any(&a[1], &a[0], has_words)),
    scalar("?@>", "(ltree[], ltree) ltree", |_, a| ok(first(&a[0], &a[1], is_ancestor)?)),
    scalar("?<@", "(ltree[], ltree) ltree", |_, a| ok(first(&a[0], &a[1], |path, other| is_ancestor(other, path))?)),
    scalar("?~", "(ltree[], lquery) ltree", |c, a| ok(first(&a[0], &a[1], |path, it| fits(c, path, it))?)),
    scalar("?@", "(ltree[], ltxtquery) ltree", |_, a| ok(first(&a[0], &a[1], has_words)?)),
    scalar("||", "(ltree, ltree) ltree; (ltree, text) ltree; (text, ltree) ltree", |_, a| {
        new(&[labels(a[0].as_str()?), labels(a[1].as_str()?)].concat().join("."))
    }),
    scalar("text2ltree", "(text) ltree", |_, a| new(a[0].as_str()?)),
    scalar("ltree2text", "(ltree) text", |_, a| Ok(a[0].clone())),
    scalar("nlevel", "(ltree) int4", |_, a| count(labels(a[0].as_str()?).len())),
    scalar("subltree", "(ltree, int4, int4) ltree", |_, a| {
        part(&labels(a[0].as_str()?), a[1].as_int()?, a[2].as_int()?)
    }),
    scalar("subpath", "(ltree, int4, int4?) ltree", |_, a| {
        let (labels, length) = (labels(a[0].as_str()?), int_or(a, 2, LABELS_MAX as i64)?);
        let from_end = |at: i64| if at < 0 { at + labels.len() as i64 } else { at };
        let start = from_end(from_end(a[1].as_int()?));
        part(&labels, start, if length < 0 { from_end(length) } else { start + length })
    }),
    scalar("index", "(ltree, ltree, int4?) int4", |_, a| {
        let (path, wanted, start) = (labels(a[0].as_str()?), labels(a[1].as_str()?), int_or(a, 2, 0)?);
        let start = if start < 0 { (start + path.len() as i64).max(0) } else { start } as usize;
        ok((start..path.len())
            .find(|at| !wanted.is_empty() && path[*at..].starts_with(&wanted))
            .map_or(-1, |at| at as i64))
    }),
    scalar("lca", "(ltree[]) ltree", |_, a| common_ancestor(items(&a[0])?)),
    scalar("lca", "(ltree, ltree...) ltree", |_, a| common_ancestor(a)),
];

fn is_label_character(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn check_label(label: &str, ty: Type) -> Result<()> {
    if label.is_empty() || !label.chars().all(is_label_character) {
        bail!(SYNTAX_ERROR, "{ty} syntax error at label \"{label}\"");
    } else if label.chars().count() > LABEL_CHARACTERS_MAX {
        bail!(NAME_TOO_LONG, "label string is too long");
    }
    Ok(())
}

fn new(path: &str) -> Result<Value> {
    if path.matches('.').count() >= LABELS_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "number of ltree labels exceeds the maximum allowed ({LABELS_MAX})");
    }
    labels(path).into_iter().try_for_each(|label| check_label(label, Type::LTREE)).map(|()| path.into())
}

fn labels(path: &str) -> Vec<&str> {
    if path.is_empty() { Vec::new() } else { path.split('.').collect() }
}

fn is_ancestor(ancestor: &str, path: &str) -> Result<bool> {
    Ok(path.strip_prefix(ancestor).is_some_and(|rest| ancestor.is_empty() || rest.is_empty() || rest.starts_with('.')))
}

fn fits(call: &Call, path: &str, pattern: &str) -> Result<bool> {
    pattern::PathPattern::parse(pattern)?.matches(&labels(path), call.env)
}

fn has_words(path: &str, query: &str) -> Result<bool> {
    Ok(pattern::WordQuery::parse(query)?.matches(&labels(path)))
}

/// The elements of an array, or else the value itself.
fn items(value: &Value) -> Result<&[Value]> {
    let items = value.as_array().map_or(std::slice::from_ref(value), |array| &array.items);
    if items.contains(&Value::Null) { bail!(NULL_VALUE_NOT_ALLOWED, "array must not contain nulls") } else { Ok(items) }
}

/// The first of `left` that passes the test with one of `right`.
fn first(left: &Value, right: &Value, test: impl Fn(&str, &str) -> Result<bool>) -> Result<Option<Value>> {
    for one in items(left)? {
        for other in items(right)? {
            if test(one.as_str()?, other.as_str()?)? {
                return Ok(Some(one.clone()));
            }
        }
    }
    Ok(None)
}

fn any(left: &Value, right: &Value, test: impl Fn(&str, &str) -> Result<bool>) -> Result<Value> {
    ok(first(left, right, test)?.is_some())
}

fn matches(call: &Call, paths: &Value, patterns: &Value) -> Result<Value> {
    any(paths, patterns, |path, pattern| fits(call, path, pattern))
}

fn part(labels: &[&str], start: i64, end: i64) -> Result<Value> {
    if !(0..labels.len() as i64).contains(&start) || end < start {
        bail!(INVALID_PARAMETER_VALUE, "invalid positions");
    }
    ok(labels[start as usize..labels.len().min(end as usize)].join("."))
}

fn common_ancestor(paths: &[Value]) -> Result<Value> {
    let mut common = None::<Vec<&str>>;
    for path in paths {
        let mut parent = labels(path.as_str()?);
        if parent.pop().is_none() {
            return Ok(Value::Null);
        }
        parent.truncate(common.map_or(usize::MAX, |it| it.iter().zip(&parent).take_while(|(a, b)| a == b).count()));
        common = Some(parent);
    }
    ok(common.map(|labels| labels.join(".")))
}
