//! String functions.

use std::collections::{BTreeMap, BTreeSet};

use super::{Call, Definition, checked_text, count, ok, scalar, set, text_or, unnest};
use crate::array::collect;
use crate::scanner::Scanner;
use crate::value::{check_size, unpadded};
use crate::{Result, Type, Value, quote_ident, quote_literal};

pub(super) const TABLE: &[Definition] = &[
    scalar("|| textcat", "(text, text) text", |_, a| checked_text([a[0].as_str()?, a[1].as_str()?].concat())),
    // No setting affects the text of these types, so indexes and generated columns can concatenate them.
    scalar("||", "(text, $) text; ($, text) text", concatenate).over("int2 int4 int8 numeric uuid bool"),
    scalar("||", "(text, $) text; ($, text) text", concatenate).over("anynonarray").stable(),
    scalar("concat", "(any...) text", |c, a| join(texts(c, a, 0), "")).takes_nulls().stable(),
    scalar("concat_ws", "(text, any...) text", |c, a| {
        a[0].non_null().map_or(Ok(Value::Null), |separator| join(texts(c, a, 1), separator.as_str()?))
    })
    .takes_nulls()
    .stable(),
    scalar("format", "(text, any...?) text", format).takes_nulls().stable(),
    scalar("length char_length character_length", "(text) int4", |_, a| count(a[0].as_str()?.chars().count())),
    scalar("length char_length character_length", "(bpchar) int4", |_, a| {
        count(unpadded(a[0].as_str()?).chars().count())
    }),
    scalar("octet_length", "(text) int4; (bpchar) int4", |_, a| count(a[0].as_str()?.len())),
    scalar("bit_length", "(text) int4", |_, a| count(8 * a[0].as_str()?.len())),
    scalar("lower", "(text) text", |c, a| ok(c.collation.letters().lower(a[0].as_str()?))),
    scalar("upper", "(text) text", |c, a| ok(c.collation.letters().upper(a[0].as_str()?))),
    scalar("initcap", "(text) text", |c, a| ok(c.collation.letters().initcap(a[0].as_str()?))),
    scalar("reverse", "(text) text", |_, a| ok(a[0].as_str()?.chars().rev().collect::<String>())),
    scalar("ascii", "(text) int4", |_, a| ok(a[0].as_str()?.chars().next().map_or(0, u32::from))),
    scalar("chr", "(int4) text", chr),
    scalar("btrim", "(text, text?) text", |_, a| ok(a[0].as_str()?.trim_matches(trimmed_set(a)?))),
    scalar("ltrim", "(text, text?) text", |_, a| ok(a[0].as_str()?.trim_start_matches(trimmed_set(a)?))),
    scalar("rtrim", "(text, text?) text", |_, a| ok(a[0].as_str()?.trim_end_matches(trimmed_set(a)?))),
    scalar("lpad", "(text, int4, text?) text", |_, a| pad(a).and_then(|(text, fill)| checked_text(fill + text))),
    scalar("rpad", "(text, int4, text?) text", |_, a| {
        pad(a).and_then(|(text, fill)| checked_text([text, &fill].concat()))
    }),
    scalar("left", "(text, int4) text", |_, a| ok(split_chars(a[0].as_str()?, a[1].as_int()?).0)),
    scalar("right", "(text, int4) text", |_, a| match a[1].as_int()? {
        0 => ok(""),
        length => ok(split_chars(a[0].as_str()?, -length).1),
    }),
    scalar("substring substr", "(text, int4, int4?) text", |_, a| {
        let (skipped, length) = substring_range(a)?;
        ok(split_chars(split_chars(a[0].as_str()?, skipped).1, length).0)
    }),
    scalar("overlay", "(text, text, int4, int4?) text", |_, a| {
        let (text, new) = (a[0].as_str()?, a[1].as_str()?);
        let (start, end) = overlay_range(a, new.chars().count())?;
        checked_text([split_chars(text, start).0, new, split_chars(text, end).1].concat())
    }),
    scalar("position strpos", "(text, text) int4", |_, a| {
        count(a[0].as_str()?.split_once(a[1].as_str()?).map_or(0, |(before, _)| before.chars().count() + 1))
    }),
    scalar("^@ starts_with", "(text, text) bool", |_, a| ok(a[0].as_str()?.starts_with(a[1].as_str()?))),
    scalar("repeat", "(text, int4) text", |_, a| {
        let (text, times) = (a[0].as_str()?, a[1].as_int()?.max(0) as usize);
        check_size(text.len().saturating_mul(times)).map(|()| text.repeat(times).into())
    }),
    scalar("replace", "(text, text, text) text", |_, a| {
        join(split(a[0].as_str()?, a[1].as_str()?).map(Ok), a[2].as_str()?)
    }),
    scalar("translate", "(text, text, text) text", translate),
    scalar("split_part", "(text, text, int4) text", split_part),
    scalar("string_to_array", "(text, text, text?) text[]", |_, a| string_to_array(a)).takes_nulls(),
    set("string_to_table", "(text, text, text?) text", |_, a| unnest(string_to_array(a)?)).takes_nulls(),
    scalar("quote_ident", "(text) text", |_, a| checked_text(quote_ident(a[0].as_str()?).into_owned())),
    scalar("quote_literal", "(text) text", quote_nullable),
    scalar("quote_literal", "(anyelement) text", quote_nullable).stable(),
    scalar("quote_nullable", "(text) text", quote_nullable).takes_nulls(),
    scalar("quote_nullable", "(anyelement) text", quote_nullable).takes_nulls().stable(),
    scalar("to_hex", "(int4) text", |_, a| ok(format!("{:x}", a[0].as_int()? as i32))),
    scalar("to_hex", "(int8) text", |_, a| ok(format!("{:x}", a[0].as_int()?))),
];

/// Splits after `count` characters, or before the last `-count`.
pub(crate) fn split_chars(text: &str, count: i64) -> (&str, &str) {
    let mut starts = text.char_indices().map(|(start, _)| start);
    text.split_at(match usize::try_from(count) {
        Ok(count) if count >= text.len() => text.len(),
        Ok(count) => starts.nth(count).unwrap_or(text.len()),
        Err(_) => starts.nth_back(count.unsigned_abs() as usize - 1).unwrap_or(0),
    })
}

/// An empty separator splits nothing.
fn split<'a>(text: &'a str, separator: &'a str) -> impl Iterator<Item = &'a str> + Clone {
    text.splitn(if separator.is_empty() { 1 } else { usize::MAX }, separator)
}

pub(super) fn join(parts: impl Iterator<Item = Result<impl AsRef<str>>>, separator: &str) -> Result<Value> {
    let mut out = String::new();
    for (index, part) in parts.enumerate() {
        out.extend([if index > 0 { separator } else { "" }, part?.as_ref()]);
        check_size(out.len())?;
    }
    ok(out)
}

/// The text forms of the arguments from `first` on, without NULLs.
fn texts(call: &Call, args: &[Value], first: usize) -> impl Iterator<Item = Result<String>> {
    args.iter()
        .zip(call.types)
        .skip(first)
        .filter(|(arg, _)| !arg.is_null())
        .map(|(arg, ty)| arg.to_text(*ty, call.env))
}

fn cast_text(call: &Call, args: &[Value], index: usize) -> Result<String> {
    match &args[index] {
        special @ (Value::Bool(_) | Value::Inet(_) | Value::Padded(_)) => {
            special.clone().cast(call.types[index], Type::TEXT, call.env)?.to_text(Type::TEXT, call.env)
        }
        other => other.to_text(call.types[index], call.env),
    }
}

fn concatenate(call: &Call, args: &[Value]) -> Result<Value> {
    checked_text(cast_text(call, args, 0)? + &cast_text(call, args, 1)?)
}

fn quote_nullable(call: &Call, args: &[Value]) -> Result<Value> {
    if args[0].is_null() { ok("NULL") } else { checked_text(quote_literal(&cast_text(call, args, 0)?)) }
}

/// Each character becomes one character, as in the locale C.UTF-8.
fn chr(_: &Call, args: &[Value]) -> Result<Value> {
    match u32::try_from(args[0].as_int()?).map(char::from_u32) {
        Err(_) => bail!(INVALID_PARAMETER_VALUE, "character number must be positive"),
        Ok(None | Some('\0')) => bail!(PROGRAM_LIMIT_EXCEEDED, "requested character not valid for encoding"),
        Ok(Some(character)) => ok(character.to_string()),
    }
}

fn trimmed_set(args: &[Value]) -> Result<impl Fn(char) -> bool> {
    let mut characters = BTreeSet::new();
    characters.extend(text_or(args, 1, " ")?.chars());
    Ok(move |next| characters.contains(&next))
}

/// The text, cut to the length, and the fill that it still needs.
fn pad(args: &[Value]) -> Result<(&str, String)> {
    let (length, fill) = (args[1].as_int()?.max(0), text_or(args, 2, " ")?);
    let (text, fill_length) = (split_chars(args[0].as_str()?, length).0, fill.chars().count().max(1));
    let missing = length as usize - text.chars().count();
    check_size(missing / fill_length * fill.len())?;
    Ok((text, fill.repeat(missing / fill_length) + split_chars(fill, (missing % fill_length) as i64).0))
}

/// How much `substring` skips and takes.
pub(super) fn substring_range(args: &[Value]) -> Result<(i64, i64)> {
    let (skipped, length) = (args[1].as_int()? - 1, super::int_or(args, 2, i64::MAX)?);
    if length < 0 {
        bail!(SUBSTRING_ERROR, "negative substring length not allowed");
    }
    Ok((skipped.max(0), (length + skipped.min(0)).max(0)))
}

/// The start and end of what `overlay` replaces.
pub(super) fn overlay_range(args: &[Value], new_length: usize) -> Result<(i64, i64)> {
    match args[2].as_int()? - 1 {
        ..0 => bail!(SUBSTRING_ERROR, "negative substring length not allowed"),
        start => Ok((start, (start + super::int_or(args, 3, new_length as i64)?).max(0))),
    }
}

fn translate(_: &Call, args: &[Value]) -> Result<Value> {
    let (mut map, mut to) = (BTreeMap::new(), args[2].as_str()?.chars());
    for from in args[1].as_str()?.chars() {
        map.entry(from).or_insert(to.next());
    }
    checked_text(args[0].as_str()?.chars().filter_map(|next| map.get(&next).copied().unwrap_or(Some(next))).collect())
}

fn split_part(_: &Call, args: &[Value]) -> Result<Value> {
    let mut parts = split(args[0].as_str()?, args[1].as_str()?);
    let index = match args[2].as_int()? {
        0 => bail!(INVALID_PARAMETER_VALUE, "field position must not be zero"),
        from_end @ ..0 => parts.clone().count() as i64 + from_end,
        position => position - 1,
    };
    ok(usize::try_from(index).ok().and_then(|index| parts.nth(index)).unwrap_or(""))
}

fn string_to_array(args: &[Value]) -> Result<Value> {
    let item = |part: &str| ok(Some(Value::from(part)).filter(|part| Some(part) != args.get(2)));
    match (&args[0], &args[1]) {
        (Value::Text(text), Value::Text(separator)) if !text.is_empty() => collect(1, split(text, separator).map(item)),
        (Value::Text(text), _) => collect(1, text.split_inclusive(|_| true).map(item)),
        _ => Ok(Value::Null),
    }
}

fn format(call: &Call, args: &[Value]) -> Result<Value> {
    let Value::Text(template) = &args[0] else { return Ok(Value::Null) };
    let (mut scanner, mut out, mut last) = (Scanner(template), String::new(), 0);
    let position = |scanner: &mut Scanner| {
        let mut ahead = *scanner;
        ahead.digits().parse::<usize>().ok().filter(|_| ahead.eat("$")).inspect(|_| *scanner = ahead)
    };
    let mut argument = |position: Option<usize>| {
        last = position.unwrap_or(last + 1);
        let arg = args
            .get(last)
            .filter(|_| last > 0)
            .ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "too few arguments for format()"))?;
        arg.non_null().map(|arg| arg.to_text(call.types[last], call.env)).transpose()
    };
    loop {
        out += scanner.take(|next| next != '%');
        if scanner.eat("%%") {
            out.push('%');
            continue;
        } else if !scanner.eat("%") {
            return checked_text(out);
        }
        let (chosen, left) = (position(&mut scanner), !scanner.take(|next| next == '-').is_empty());
        let width =
            if scanner.eat("*") { argument(position(&mut scanner))? } else { Some(format!("0{}", scanner.digits())) };
        let width = Value::from_text(width.as_deref().unwrap_or("0"), Type::INT4, call.env)?.as_int()?;
        let text = match (scanner.advance(), argument(chosen)?) {
            (Some('s'), text) => text.unwrap_or_default(),
            (Some('L'), text) => text.map_or("NULL".to_owned(), |text| quote_literal(&text)),
            (Some('I'), Some(name)) => quote_ident(&name).into_owned(),
            (Some('I'), None) => bail!(NULL_VALUE_NOT_ALLOWED, "null values cannot be formatted as an SQL identifier"),
            _ => bail!(INVALID_PARAMETER_VALUE, "unrecognized format() type specifier"),
        };
        let missing = (width.unsigned_abs() as usize).saturating_sub(text.chars().count());
        check_size(out.len() + text.len() + missing)?;
        out.extend(if left || width < 0 { [text, " ".repeat(missing)] } else { [" ".repeat(missing), text] });
    }
}
