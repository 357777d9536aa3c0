//! The operators and functions of `json` and `jsonb`. Those that build `jsonb` build `json` and parse it.

use super::arrays::items;
use super::{Call, Definition, Rows, bool_or, checked_text, count, ok, scalar, set, unnest};
use crate::array::collect;
use crate::json::convert::{write_member, write_value};
use crate::json::document::Document;
use crate::json::edit::{Edit, concatenate, remove_keys};
use crate::json::{parser, write_string};
use crate::{Json, Result, Type, Value};

const BOTH: &str = "json jsonb";

pub(super) const TABLE: &[Definition] = &[
    scalar("->", "($, text) $; ($, int4) $", child).over(BOTH),
    scalar("->>", "($, text) text; ($, int4) text", child).over(BOTH),
    scalar("#>", "($, text[]) $", |c, a| descend(c, &a[0], items(&a[1]))).over(BOTH),
    scalar("#>>", "($, text[]) text", |c, a| descend(c, &a[0], items(&a[1]))).over(BOTH),
    scalar("json_extract_path", "(json, text...) json", |c, a| descend(c, &a[0], &a[1..])),
    scalar("jsonb_extract_path", "(jsonb, text...) jsonb", |c, a| descend(c, &a[0], &a[1..])),
    scalar("json_extract_path_text", "(json, text...) text", |c, a| descend(c, &a[0], &a[1..])),
    scalar("jsonb_extract_path_text", "(jsonb, text...) text", |c, a| descend(c, &a[0], &a[1..])),
    scalar("json_typeof", "(json) text", |_, a| ok(Document::of(&a[0])?.kind())),
    scalar("jsonb_typeof", "(jsonb) text", |_, a| ok(Document::of(&a[0])?.kind())),
    scalar("json_array_length", "(json) int4", |_, a| count(Document::of(&a[0])?.children("array")?.len())),
    scalar("jsonb_array_length", "(jsonb) int4", |_, a| count(Document::of(&a[0])?.children("array")?.len())),
    set("json_array_elements", "(json) (value json)", elements),
    set("jsonb_array_elements", "(jsonb) (value jsonb)", elements),
    set("json_array_elements_text", "(json) (value text)", elements),
    set("jsonb_array_elements_text", "(jsonb) (value text)", elements),
    set("json_each", "(json) (key text, value json)", |_, a| members(a, Some(Type::JSON))),
    set("jsonb_each", "(jsonb) (key text, value jsonb)", |_, a| members(a, Some(Type::JSONB))),
    set("json_each_text", "(json) (key text, value text)", |_, a| members(a, Some(Type::TEXT))),
    set("jsonb_each_text", "(jsonb) (key text, value text)", |_, a| members(a, Some(Type::TEXT))),
    set("json_object_keys", "(json) text", |_, a| members(a, None)),
    set("jsonb_object_keys", "(jsonb) text", |_, a| members(a, None)),
    // Tests.
    scalar("@> jsonb_contains", "(jsonb, jsonb) bool", |c, a| {
        ok(a[0].as_jsonb()?.contains(a[1].as_jsonb()?, c.env)?)
    }),
    scalar("<@ jsonb_contained", "(jsonb, jsonb) bool", |c, a| {
        ok(a[1].as_jsonb()?.contains(a[0].as_jsonb()?, c.env)?)
    }),
    scalar("? jsonb_exists", "(jsonb, text) bool", |_, a| ok(a[0].as_jsonb()?.has_key(a[1].as_str()?))),
    scalar("?| jsonb_exists_any", "(jsonb, text[]) bool", |c, a| ok(any_key(c, a, true)?)),
    scalar("?& jsonb_exists_all", "(jsonb, text[]) bool", |c, a| ok(!any_key(c, a, false)?)),
    // Changes.
    scalar("|| jsonb_concat", "(jsonb, jsonb) jsonb", |_, a| concatenate(a[0].as_jsonb()?, a[1].as_jsonb()?)),
    scalar("-", "(jsonb, text) jsonb", |_, a| remove_keys(a[0].as_jsonb()?, &a[1..])),
    scalar("-", "(jsonb, text[]) jsonb", |_, a| remove_keys(a[0].as_jsonb()?, items(&a[1]))),
    scalar("-", "(jsonb, int4) jsonb", |_, a| match a[0].as_jsonb()? {
        Json::Object(_) => bail!(INVALID_PARAMETER_VALUE, "cannot delete from object using integer index"),
        json => Edit::Delete.apply(json, &a[1..], &Json::Null),
    }),
    scalar("#-", "(jsonb, text[]) jsonb", |_, a| Edit::Delete.apply(a[0].as_jsonb()?, items(&a[1]), &Json::Null)),
    scalar("jsonb_set", "(jsonb, text[], jsonb, bool?) jsonb", |_, a| {
        edit(a, if bool_or(a, 3, true)? { Edit::Set } else { Edit::Replace })
    }),
    scalar("jsonb_set_lax", "(jsonb, text[], jsonb, bool?, text?) jsonb", set_lax).takes_nulls(),
    scalar("jsonb_insert", "(jsonb, text[], jsonb, bool?) jsonb", |_, a| {
        edit(a, if bool_or(a, 3, false)? { Edit::InsertAfter } else { Edit::InsertBefore })
    }),
    scalar("json_strip_nulls", "(json) json", |c, a| built(c, |out| strip_nulls(c, Document::of(&a[0])?, out))),
    scalar("jsonb_strip_nulls", "(jsonb) jsonb", |c, a| built(c, |out| strip_nulls(c, Document::of(&a[0])?, out))),
    scalar("jsonb_pretty", "(jsonb) text", |_, a| ok(a[0].as_jsonb()?.to_text(true)?)),
    // Construction.
    scalar("to_json", "(anyelement) json", to_json).stable(),
    scalar("to_jsonb", "(anyelement) jsonb", to_json).stable(),
    scalar("array_to_json", "(anyarray, bool?) json", to_json).stable(),
    scalar("row_to_json", "(record, bool?) json", to_json).stable(),
    scalar("json_build_array", "(any...?) json", build_array).takes_nulls().stable(),
    scalar("jsonb_build_array", "(any...?) jsonb", build_array).takes_nulls().stable(),
    scalar("json_build_object", "(any...?) json", build_object).takes_nulls().stable(),
    scalar("jsonb_build_object", "(any...?) jsonb", build_object).takes_nulls().stable(),
    scalar("json_object", "(text[], text[]?) json", object_from_arrays),
    scalar("jsonb_object", "(text[], text[]?) jsonb", object_from_arrays),
];

fn part(document: Document, ty: Type) -> Result<Value> {
    if ty == Type::TEXT { document.to_text() } else { Ok(document.to_value()) }
}

fn child(call: &Call, args: &[Value]) -> Result<Value> {
    Document::of(&args[0])?.child(&args[1])?.map_or(Ok(Value::Null), |found| part(found, call.result))
}

fn descend(call: &Call, json: &Value, path: &[Value]) -> Result<Value> {
    // Each step into `json` reads its text again.
    let step = |at: Option<_>, step| {
        call.env.check_interrupt().and_then(|()| at.map_or(Ok(None), |at| Document::descend(at, step)))
    };
    path.chunks(1).try_fold(Some(Document::of(json)?), step)?.map_or(Ok(Value::Null), |found| part(found, call.result))
}

fn elements(call: &Call, args: &[Value]) -> Result<Rows> {
    unnest(collect(1, Document::of(&args[0])?.children("array")?.into_iter().map(|(_, item)| part(item, call.result)))?)
}

/// Each key, and its value if a type is given.
fn members(args: &[Value], ty: Option<Type>) -> Result<Rows> {
    let row = |(key, value): (String, Document)| [ok(key)].into_iter().chain(ty.map(|ty| part(value, ty))).collect();
    let rows: Vec<Result<Vec<Value>>> = Document::of(&args[0])?.children("object")?.into_iter().map(row).collect();
    Ok(Box::new(rows.into_iter()))
}

/// True if any of the keys is present, or if any is absent.
fn any_key(call: &Call, args: &[Value], present: bool) -> Result<bool> {
    for key in items(&args[1]).iter().filter_map(Value::non_null) {
        call.env.check_interrupt()?;
        if args[0].as_jsonb()?.has_key(key.as_str()?) == present {
            return Ok(true);
        }
    }
    Ok(false)
}

fn edit(args: &[Value], edit: Edit) -> Result<Value> {
    edit.apply(args[0].as_jsonb()?, items(&args[1]), args[2].as_jsonb()?)
}

fn set_lax(_: &Call, args: &[Value]) -> Result<Value> {
    if [0, 1, 3].iter().any(|index| args.get(*index).is_some_and(Value::is_null)) {
        return Ok(Value::Null);
    }
    let (json, path) = (args[0].as_jsonb()?, items(&args[1]));
    let set = if bool_or(args, 3, true)? { Edit::Set } else { Edit::Replace };
    match (&args[2], super::text_or(args, 4, "use_json_null").ok()) {
        (Value::Jsonb(new), Some(_)) => set.apply(json, path, new),
        (_, Some("use_json_null")) => set.apply(json, path, &Json::Null),
        (_, Some("delete_key")) => Edit::Delete.apply(json, path, &Json::Null),
        (_, Some("return_target")) => Ok(args[0].clone()),
        (_, Some("raise_exception")) => bail!(NULL_VALUE_NOT_ALLOWED, "JSON value must not be null"),
        _ => bail!(
            INVALID_PARAMETER_VALUE,
            "null_value_treatment must be delete_key, return_target, use_json_null or raise_exception"
        ),
    }
}

/// JSON text as the result of the call.
pub(super) fn result(call: &Call, text: String) -> Result<Value> {
    if call.result == Type::JSONB { ok(parser::parse(&text)?) } else { checked_text(text) }
}

fn built(call: &Call, write: impl FnOnce(&mut String) -> Result<()>) -> Result<Value> {
    let mut out = String::new();
    write(&mut out)?;
    result(call, out)
}

fn list<T>(
    [open, comma, close]: [&str; 3],
    items: impl Iterator<Item = T>,
    out: &mut String,
    write: impl Fn(T, &mut String) -> Result<()>,
) -> Result<()> {
    out.push_str(open);
    for (index, item) in items.enumerate() {
        out.push_str(if index > 0 { comma } else { "" });
        write(item, out)?;
    }
    out.push_str(close);
    Ok(())
}

fn strip_nulls(call: &Call, document: Document, out: &mut String) -> Result<()> {
    call.env.check_interrupt()?;
    match document.kind() {
        "array" => list(["[", ",", "]"], document.children("array")?.into_iter(), out, |(_, item), out| {
            strip_nulls(call, item, out)
        }),
        "object" => {
            let members = document.children("object")?.into_iter().filter(|(_, value)| value.kind() != "null");
            list(["{", ",", "}"], members, out, |(key, value), out| {
                write_string(&key, out)?;
                out.push(':');
                strip_nulls(call, value, out)
            })
        }
        _ => document.to_json_text().map(|text| out.push_str(&text)),
    }
}

fn to_json(call: &Call, args: &[Value]) -> Result<Value> {
    built(call, |out| {
        write_value(&args[0], call.types[0], if bool_or(args, 1, false)? { ",\n " } else { "," }, call.env, out)
    })
}

fn build_array(call: &Call, args: &[Value]) -> Result<Value> {
    let items = args.iter().zip(call.types);
    built(call, |out| list(["[", ", ", "]"], items, out, |(item, ty), out| write_value(item, *ty, ",", call.env, out)))
}

fn build_object(call: &Call, args: &[Value]) -> Result<Value> {
    let pairs = args.chunks(2).zip(call.types.chunks(2));
    built(call, |out| list(["{", ", ", "}"], pairs, out, |(pair, types), out| write_member(pair, types, call.env, out)))
}

fn object_from_arrays(call: &Call, args: &[Value]) -> Result<Value> {
    match (&args[0].as_array()?.inner[..], args.get(1)) {
        ([crate::Dimension { length: 2, .. }], None) => {}
        ([], values) if values.is_none_or(|it| it.as_array().is_ok_and(|it| it.inner.is_empty())) => {}
        _ => bail!(ARRAY_SUBSCRIPT_ERROR, "the array must have one dimension, or two columns"),
    }
    let flat: Vec<Value> = match (items(&args[0]), args.get(1).map(items)) {
        (flat, None) if flat.len().is_multiple_of(2) => flat.to_vec(),
        (keys, Some(values)) if keys.len() == values.len() => {
            keys.iter().zip(values).flat_map(<[&Value; 2]>::from).cloned().collect()
        }
        _ => bail!(ARRAY_SUBSCRIPT_ERROR, "there must be as many values as keys"),
    };
    if flat.iter().step_by(2).any(Value::is_null) {
        bail!(NULL_VALUE_NOT_ALLOWED, "null value not allowed for object key");
    }
    build_object(&Call { types: &vec![Type::TEXT; flat.len()], ..*call }, &flat)
}
