//! The extension `hstore`. A value is held as a `jsonb` object of strings and nulls, whose keys have the same order.

use super::form::Form;
use crate::array::{collect, shaped};
use crate::binary::invalid;
use crate::functions::{Call, Definition, Rows, ok, scalar, set, unnest};
use crate::json::parser;
use crate::scanner::Scanner;
use crate::text::is_space;
use crate::value::check_size;
use crate::{Dimension, Json, Result, Type, Value};

pub(super) const FORM: Form = Form {
    parse: |text, _, _| {
        parse(Scanner(text)).ok_or_else(|| error!(SYNTAX_ERROR, "syntax error in hstore: \"{text}\""))?
    },
    print: |value, _, _| print(value),
    read: |reader, ty, env| {
        let count = usize::try_from(reader.i32()?).map_err(|_| invalid(ty))?;
        of_pairs((0..count).map(|_| Ok((reader.with_length(Type::TEXT, env)?, reader.with_length(Type::TEXT, env)?))))
    },
    write: |value, _, env, out| {
        out.extend((pairs(value)?.count() as i32).to_be_bytes());
        flat(value)?.try_for_each(|text| text?.write_with_length(Type::TEXT, env, out))
    },
};

const BY_KEY: &str = "(hstore, text) bool";
const BY_KEYS: &str = "(hstore, text[]) bool";

pub(crate) const TABLE: &[Definition] = &[
    scalar("-> fetchval", "(hstore, text) text", |_, a| hstore_get(&a[0], &a[1])),
    scalar("-> slice_array", "(hstore, text[]) text[]", |_, a| a[1].as_array()?.map(|key| ok(get(&a[0], &key)?))),
    scalar("? exist isexists", BY_KEY, |_, a| ok(get(&a[0], &a[1])?.is_some())),
    scalar("defined isdefined", BY_KEY, |_, a| ok(get(&a[0], &a[1])?.is_some_and(|it| !it.is_null()))),
    scalar("?| exists_any", BY_KEYS, |_, a| ok(present(a)?.contains(&true))),
    scalar("?& exists_all", BY_KEYS, |_, a| ok(!present(a)?.contains(&false))),
    scalar("@> hs_contains", "(hstore, hstore) bool", |c, a| ok(a[0].as_jsonb()?.contains(a[1].as_jsonb()?, c.env)?)),
    scalar("<@ hs_contained", "(hstore, hstore) bool", |c, a| {
        ok(a[1].as_jsonb()?.contains(a[0].as_jsonb()?, c.env)?)
    }),
    scalar("|| hs_concat", "(hstore, hstore) hstore", |_, a| of_pairs(pairs(&a[1])?.chain(pairs(&a[0])?).map(Ok))),
    scalar("- delete", "(hstore, text) hstore", |_, a| retain(&a[0], |key, _| *key != a[1])),
    scalar("- delete", "(hstore, text[]) hstore", |_, a| with_keys(a, false)),
    scalar("slice", "(hstore, text[]) hstore", |_, a| with_keys(a, true)),
    scalar("- delete", "(hstore, hstore) hstore", |_, a| {
        retain(&a[0], |key, value| get(&a[1], key).ok().flatten().as_ref() != Some(value))
    }),
    scalar("akeys", "(hstore) text[]", |_, a| collect(1, pairs(&a[0])?.map(|it| Ok(it.0)))),
    scalar("avals", "(hstore) text[]", |_, a| collect(1, pairs(&a[0])?.map(|it| Ok(it.1)))),
    set("skeys", "(hstore) text", |_, a| unnest(collect(1, pairs(&a[0])?.map(|it| Ok(it.0)))?)),
    set("svals", "(hstore) text", |_, a| unnest(collect(1, pairs(&a[0])?.map(|it| Ok(it.1)))?)),
    set("each", "(hstore) (key text, value text)", |_, a| {
        Ok(Box::new(Vec::from_iter(pairs(&a[0])?.map(|(key, value)| Ok(vec![key, value]))).into_iter()) as Rows)
    }),
    scalar("%% hstore_to_array", "(hstore) text[]", |_, a| collect(1, flat(&a[0])?)),
    scalar("%# hstore_to_matrix", "(hstore) text[]", |_, a| {
        shaped(1, &[Dimension { length: 2, lower: 1 }], flat(&a[0])?)
    }),
    scalar("hstore_to_jsonb", "(hstore) jsonb", |_, a| Ok(a[0].clone())),
    scalar("hstore_to_json", "(hstore) json", |_, a| ok(a[0].as_jsonb()?.to_text(false)?)),
    scalar("hstore_to_jsonb_loose", "(hstore) jsonb", |_, a| ok(loose(&a[0])?)),
    scalar("hstore_to_json_loose", "(hstore) json", |_, a| ok(loose(&a[0])?.to_text(false)?)),
    scalar("hstore tconvert", "(text, text) hstore", |_, a| match &a[0] {
        Value::Null => Ok(Value::Null),
        key => of_pairs([Ok((key.clone(), a[1].clone()))]),
    })
    .takes_nulls(),
    scalar("hstore", "(text[]) hstore", |_, a| from_array(&a[0])),
    scalar("hstore", "(text[], text[]) hstore", |_, a| {
        let Value::Array(keys) = &a[0] else { return Ok(Value::Null) };
        let values = a[1].as_array().map_or_else(|_| vec![Value::Null; keys.items.len()], |it| it.items.clone());
        if values.len() != keys.items.len() {
            bail!(ARRAY_SUBSCRIPT_ERROR, "arrays must have same bounds");
        }
        of_pairs(keys.items.iter().cloned().zip(values).map(Ok))
    })
    .takes_nulls(),
    scalar("hstore", "(record) hstore", |c, a| {
        let record = a[0].as_record()?;
        of_pairs(record.fields.iter().zip(&record.values).map(|((name, ty), value)| {
            Ok((name.as_str().into(), value.non_null().map(|it| it.to_text(*ty, c.env)).transpose()?.into()))
        }))
    }),
    scalar("#= populate_record", "(anyelement, hstore) anyelement", populate).takes_nulls(),
];

fn member(json: &Json) -> Value {
    if let Json::String(text) = json { text.as_str().into() } else { Value::Null }
}

fn pairs(hstore: &Value) -> Result<impl Iterator<Item = (Value, Value)>> {
    Ok(hstore.as_jsonb()?.children().map(|(key, value)| (key.into(), member(value))))
}

fn flat(hstore: &Value) -> Result<impl Iterator<Item = Result<Value>>> {
    Ok(pairs(hstore)?.flat_map(|(key, value)| [Ok(key), Ok(value)]))
}

/// Of equal keys, the first one counts.
fn of_pairs(pairs: impl IntoIterator<Item = Result<(Value, Value)>>) -> Result<Value> {
    let (mut members, mut bytes) = (Vec::new(), 0);
    for pair in pairs {
        let (key, value) = pair?;
        bytes += key.memory_bytes() + value.memory_bytes();
        check_size(bytes)?;
        let key = key.as_str().map_err(|_| error!(NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key"))?;
        members.push((key.to_owned(), value.as_str().map_or(Json::Null, |text| Json::String(text.to_owned()))));
    }
    members.reverse();
    ok(Json::object(members))
}

pub(crate) fn from_array(array: &Value) -> Result<Value> {
    let array = array.as_array()?;
    let ((pairs, []), [] | [Dimension { length: 2, .. }]) = (array.items.as_chunks(), &array.inner[..]) else {
        bail!(ARRAY_SUBSCRIPT_ERROR, "array must have two columns, or an even number of elements");
    };
    of_pairs(pairs.iter().map(|[key, value]| Ok((key.clone(), value.clone()))))
}

/// `hstore[key]`.
pub fn hstore_get(hstore: &Value, key: &Value) -> Result<Value> {
    get(hstore, key).map(Value::from)
}

/// `hstore[key] = value`.
pub fn hstore_assign(hstore: &Value, key: &Value, value: &Value) -> Result<Value> {
    let others = hstore.non_null().map(pairs).transpose()?.into_iter().flatten();
    of_pairs([(key.clone(), value.clone())].into_iter().chain(others).map(Ok))
}

fn get(hstore: &Value, key: &Value) -> Result<Option<Value>> {
    let json = hstore.as_jsonb()?;
    Ok(key.as_str().ok().and_then(|key| json.member(key)).map(member))
}

fn present(args: &[Value]) -> Result<Vec<bool>> {
    args[1].as_array()?.items.iter().filter(|key| !key.is_null()).map(|key| Ok(get(&args[0], key)?.is_some())).collect()
}

fn retain(hstore: &Value, is_kept: impl Fn(&Value, &Value) -> bool) -> Result<Value> {
    of_pairs(pairs(hstore)?.filter(|(key, value)| is_kept(key, value)).map(Ok))
}

fn with_keys(args: &[Value], are_kept: bool) -> Result<Value> {
    let keys = std::collections::BTreeSet::from_iter(&args[1].as_array()?.items);
    retain(&args[0], |key, _| keys.contains(key) == are_kept)
}

/// Guesses numbers and Booleans.
fn loose(hstore: &Value) -> Result<Json> {
    let guess = |json: &Json| match json {
        Json::String(text) if text == "t" || text == "f" => Json::Bool(text == "t"),
        Json::String(text) if !text.contains(is_space) && !text.starts_with(['[', '{']) => {
            parser::parse(text).ok().filter(|it| matches!(it, Json::Number(_))).unwrap_or_else(|| json.clone())
        }
        _ => json.clone(),
    };
    Ok(Json::Object(hstore.as_jsonb()?.children().map(|(key, value)| (key.to_owned(), guess(value))).collect()))
}

fn populate(call: &Call, args: &[Value]) -> Result<Value> {
    let (fields, old) = match args {
        [old, Value::Null] => return Ok(old.clone()),
        [Value::Record(record), _] => (record.fields.clone(), &record.values[..]),
        _ if call.result.is_row() => (call.env.fields(call.result)?, &[][..]),
        _ => bail!(DATATYPE_MISMATCH, "first argument must be a rowtype"),
    };
    let values = fields.iter().enumerate().map(|(at, (name, ty))| match get(&args[1], &name.as_str().into())? {
        Some(Value::Text(text)) => Value::from_text(&text, *ty, call.env),
        new => Ok(new.or_else(|| old.get(at).cloned()).into()),
    });
    Value::record(fields.clone(), values.collect::<Result<_>>()?)
}

fn parse(mut scanner: Scanner) -> Option<Result<Value>> {
    let mut pairs = Vec::new();
    while !scanner.skip_spaces().is_done() {
        let (key, _) = word(&mut scanner, '=').filter(|_| scanner.skip_spaces().eat("=>"))?;
        let (value, is_quoted) = word(scanner.skip_spaces(), ',')?;
        pairs.push(Ok((key.into(), (is_quoted || !value.eq_ignore_ascii_case("null")).then_some(value).into())));
        (scanner.skip_spaces().eat(",") || scanner.is_done()).then_some(())?;
    }
    Some(of_pairs(pairs))
}

/// A key or a value, and whether it is quoted.
fn word(scanner: &mut Scanner, end: char) -> Option<(String, bool)> {
    let (is_quoted, mut word) = (scanner.eat("\""), String::new());
    loop {
        word += scanner.take(|it| it != '\\' && if is_quoted { it != '"' } else { it != end && !is_space(it) });
        if !scanner.eat("\\") {
            return if is_quoted { scanner.eat("\"") } else { !word.is_empty() }.then_some((word, is_quoted));
        }
        word.push(scanner.advance()?);
    }
}

fn print(hstore: &Value) -> Result<String> {
    let quoted = |text: Value| {
        text.as_str().map_or("NULL".to_owned(), |it| format!("\"{}\"", it.replace('\\', "\\\\").replace('"', "\\\"")))
    };
    Ok(Vec::from_iter(pairs(hstore)?.map(|(key, value)| format!("{}=>{}", quoted(key), quoted(value)))).join(", "))
}
