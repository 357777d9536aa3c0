//! The functions of the extension `citext`. They call those for `text` in a way that ignores case.

use super::{Body, Call, Definition, Function, Rows, functions_named, operators_named, scalar, set, text_or};
use crate::value::folded;
use crate::{Collation, Error, Result, Type, Value};

const TEST: &str = "(citext, citext) bool; (citext, text) bool";

pub(super) const TABLE: &[Definition] = &[
    scalar("~~ ~~*", TEST, |c, a| of_text(operators_named("~~*"), c, a)),
    scalar("!~~ !~~*", TEST, |c, a| of_text(operators_named("!~~*"), c, a)),
    scalar("~ ~*", TEST, |c, a| of_text(operators_named("~*"), c, a)),
    scalar("!~ !~*", TEST, |c, a| of_text(operators_named("!~*"), c, a)),
    scalar("strpos", "(citext, citext) int4", |c, a| {
        let lower = |text: &Value| Ok(String::from_iter(folded(text.as_str()?)).into());
        of_text(functions_named("strpos"), c, &[lower(&a[0])?, lower(&a[1])?])
    }),
    scalar("regexp_match", "(citext, citext, text?) text[]", |c, a| with_pattern("regexp_match", c, a, 2)),
    scalar("regexp_replace", "(citext, citext, text, text?) text", |c, a| with_pattern("regexp_replace", c, a, 3)),
    scalar("regexp_split_to_array", "(citext, citext, text?) text[]", |c, a| {
        with_pattern("regexp_split_to_array", c, a, 2)
    }),
    set("regexp_matches", "(citext, citext, text?) text[]", |c, a| rows("regexp_matches", c, a)),
    set("regexp_split_to_table", "(citext, citext, text?) text", |c, a| rows("regexp_split_to_table", c, a)),
    scalar("replace", "(citext, citext, citext) text", |c, a| {
        let replacement = a[2].as_str()?.replace('\\', "\\\\").into();
        with_pattern("regexp_replace", c, &[a[0].clone(), literal(&a[1])?, replacement, "g".into()], 3)
    }),
    scalar("split_part", "(citext, citext, int4) text", |c, a| {
        Ok(with_pattern("regexp_split_to_array", c, &[a[0].clone(), literal(&a[1])?], 2)?.as_array()?.get(&a[2..]))
    }),
    scalar("translate", "(citext, citext, text) text", |c, a| {
        let (from, to) = (a[1].as_str()?, a[2].clone());
        let lower = of_text(functions_named("translate"), c, &[a[0].clone(), from.to_lowercase().into(), to.clone()])?;
        of_text(functions_named("translate"), c, &[lower, from.to_uppercase().into(), to])
    }),
];

/// The overload for `text`, which precedes those of extensions.
fn overload(overloads: &'static [Function]) -> Result<&'static Function> {
    let found = overloads.iter().find(|function| function.signature.args[0] == Type::TEXT);
    found.ok_or_else(|| Error::internal("a function for text is missing"))
}

/// Letters have their cases of Unicode, whatever the database's locale.
fn in_unicode<'a>(call: &Call<'a>) -> Call<'a> {
    Call { collation: Collation::named("C.utf8").unwrap_or_default(), ..*call }
}

fn of_text(overloads: &'static [Function], call: &Call, args: &[Value]) -> Result<Value> {
    overload(overloads)?.call(&in_unicode(call), args)
}

/// Puts `i` before the flags, which are the argument at `at`.
fn ignoring_case(args: &[Value], at: usize) -> Result<Vec<Value>> {
    Ok([&args[..at], &[format!("i{}", text_or(args, at, "")?).into()]].concat())
}

fn with_pattern(name: &str, call: &Call, args: &[Value], flags_at: usize) -> Result<Value> {
    of_text(functions_named(name), call, &ignoring_case(args, flags_at)?)
}

fn rows(name: &str, call: &Call, args: &[Value]) -> Result<Rows> {
    match overload(functions_named(name))?.body {
        Body::Set(body) => body(&in_unicode(call), &ignoring_case(args, 2)?),
        _ => Err(Error::internal("a function for text returns no rows")),
    }
}

/// A pattern that matches only this text.
fn literal(text: &Value) -> Result<Value> {
    Ok(format!("***={}", text.as_str()?).into())
}
