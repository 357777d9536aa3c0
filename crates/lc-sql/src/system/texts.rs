//! Functions that read names from text, or give a value's binary form.

use lc_sql_types::{Result, Type, Value, bail};

use crate::context::Context;
use crate::routine::Routine;

pub(crate) static ROUTINES: &[Routine] = &[
    Routine::new("parse_ident", &[Type::TEXT], Type::TEXT.array(), parse_ident).immutable(),
    Routine::new("parse_ident", &[Type::TEXT, Type::BOOL], Type::TEXT.array(), parse_ident).immutable(),
    Routine::new("uuid_send", &[Type::UUID], Type::BYTEA, |cx, args| send(cx, &args[0], Type::UUID)).immutable(),
    Routine::new("int4send", &[Type::INT4], Type::BYTEA, |cx, args| send(cx, &args[0], Type::INT4)).immutable(),
    Routine::new("int8send", &[Type::INT8], Type::BYTEA, |cx, args| send(cx, &args[0], Type::INT8)).immutable(),
];

fn send(cx: &Context, value: &Value, ty: Type) -> Result<Value> {
    let mut bytes = Vec::new();
    value.write_binary(ty, cx, &mut bytes).map(|()| Value::Bytes(bytes.into()))
}

fn parse_ident(_: &mut Context, args: &[Value]) -> Result<Value> {
    let (text, mut parts, is_strict) = (args[0].as_str()?, Vec::new(), args.get(1) != Some(&Value::Bool(false)));
    let mut rest = text;
    while let Some((name, after)) = first_name(rest.trim_start()) {
        parts.push(Value::from(name));
        match after.trim_start().strip_prefix('.') {
            Some(next) => rest = next,
            None if is_strict && !after.trim().is_empty() => break,
            None => return Ok(Value::array(parts)),
        }
    }
    bail!(INVALID_PARAMETER_VALUE, "string is not a valid identifier: \"{text}\"")
}

/// The name at the start of a text, and what follows it.
fn first_name(text: &str) -> Option<(String, &str)> {
    let Some(mut rest) = text.strip_prefix('"') else {
        let is_letter = |it: char| it.is_ascii_alphabetic() || it == '_' || !it.is_ascii();
        let end = text.find(|it: char| !is_letter(it) && !it.is_ascii_digit() && it != '$').unwrap_or(text.len());
        return text.starts_with(is_letter).then(|| (text[..end].to_ascii_lowercase(), &text[end..]));
    };
    let mut name = String::new();
    loop {
        let (part, after) = rest.split_once('"')?;
        name += part;
        let Some(next) = after.strip_prefix('"') else { return (!name.is_empty()).then_some((name, after)) };
        name.push('"');
        rest = next;
    }
}
