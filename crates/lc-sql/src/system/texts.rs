//! Functions that read names, sizes or escapes from text, or give a value's binary form.

use lc_sql_types::{Result, Type, Value, bail, error};

use crate::context::Context;
use crate::routine::Routine;

pub(crate) static ROUTINES: &[Routine] = &[
    Routine::new("parse_ident", &[Type::TEXT], Type::TEXT.array(), parse_ident).immutable(),
    Routine::new("parse_ident", &[Type::TEXT, Type::BOOL], Type::TEXT.array(), parse_ident).immutable(),
    Routine::new("pg_size_bytes", &[Type::TEXT], Type::INT8, size_bytes).immutable(),
    Routine::new("unistr", &[Type::TEXT], Type::TEXT, unistr).immutable(),
    Routine::new("uuid_send", &[Type::UUID], Type::BYTEA, |cx, args| send(cx, &args[0], Type::UUID)).immutable(),
    Routine::new("int4send", &[Type::INT4], Type::BYTEA, |cx, args| send(cx, &args[0], Type::INT4)).immutable(),
    Routine::new("int8send", &[Type::INT8], Type::BYTEA, |cx, args| send(cx, &args[0], Type::INT8)).immutable(),
];

fn send(cx: &Context, value: &Value, ty: Type) -> Result<Value> {
    let mut bytes = Vec::new();
    value.write_binary(ty, cx, &mut bytes).map(|()| Value::Bytes(bytes.into()))
}

fn size_bytes(_: &mut Context, args: &[Value]) -> Result<Value> {
    let text = args[0].as_str()?.trim();
    let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let power =
        ["bytes", "kb", "mb", "gb", "tb", "pb"].iter().position(|it| unit.is_empty() || unit.eq_ignore_ascii_case(it));
    match (number.trim().parse::<f64>(), power) {
        (Ok(number), Some(power)) => match (number * 1024_f64.powi(power as i32)).round() {
            bytes if bytes.abs() < i64::MAX as f64 => Ok(Value::Int(bytes as i64)),
            _ => bail!(NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range"),
        },
        _ => bail!(INVALID_PARAMETER_VALUE, "invalid size: \"{text}\""),
    }
}

fn unistr(_: &mut Context, args: &[Value]) -> Result<Value> {
    let (mut rest, mut units) = (args[0].as_str()?, Vec::new());
    while let Some((plain, escape)) = rest.split_once('\\') {
        units.extend(plain.encode_utf16());
        let (skipped, digits) = match escape.as_bytes().first() {
            Some(b'\\') => (1, 0),
            Some(b'u') => (1, 4),
            Some(b'+') => (1, 6),
            Some(b'U') => (1, 8),
            _ => (0, 4),
        };
        let hex = escape.get(skipped..skipped + digits).filter(|it| it.bytes().all(|it| it.is_ascii_hexdigit()));
        let code = u32::from_str_radix(hex.ok_or_else(|| error!(SYNTAX_ERROR, "invalid Unicode escape"))?, 16)
            .unwrap_or('\\'.into());
        match (u16::try_from(code), char::from_u32(code)) {
            (Ok(unit @ 1..), _) => units.push(unit),
            (Err(_), Some(letter)) => units.extend(&*letter.encode_utf16(&mut [0; 2])),
            _ => bail!(INVALID_PARAMETER_VALUE, "invalid Unicode code point: {code:04X}"),
        }
        rest = &escape[skipped + digits..];
    }
    let text = String::from_utf16(&units).map_err(|_| error!(SYNTAX_ERROR, "invalid Unicode surrogate pair"))?;
    Ok((text + rest).into())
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
