//! The text forms of arrays and records.

use super::is_space;
use crate::array::{collect, multidimensional};
use crate::scanner::Scanner;
use crate::value::check_size;
use crate::{Array, Environment, Record, Result, Type, Value};

pub(super) fn parse_array(text: &str, element: Type, env: &dyn Environment) -> Result<Value> {
    let malformed = || error!(INVALID_TEXT_REPRESENTATION, "malformed array literal: \"{text}\"");
    let (prefix, body) = text.split_once('{').ok_or_else(malformed)?;
    let mut scanner = Scanner(body);
    if scanner.skip_spaces().eat("{") {
        return Err(multidimensional());
    }
    let bounds = if prefix.trim().is_empty() { None } else { Some(read_bounds(prefix).ok_or_else(malformed)?) };
    let mut closed = scanner.eat("}");
    let items = std::iter::from_fn(|| {
        (!closed).then(|| {
            let item = read_item(scanner.skip_spaces()).ok_or_else(malformed)?;
            closed = scanner.advance() == Some('}');
            item.map_or(Ok(Value::Null), |item| Value::from_text(&item, element, env))
        })
    });
    let array = collect(bounds.map_or(1, |(lower, _)| lower), items)?;
    let last = array.as_array()?.upper();
    if scanner.skip_spaces().is_done() && bounds.is_none_or(|(_, upper)| upper == last) {
        Ok(array)
    } else {
        Err(malformed())
    }
}

/// Reads `[1:3]=`.
fn read_bounds(text: &str) -> Option<(i64, i64)> {
    let inner = text.trim().strip_suffix('=')?.trim().strip_prefix('[')?.strip_suffix(']')?;
    let (lower, upper) = inner.split_once(':').unwrap_or(("1", inner));
    lower.parse().ok().zip(upper.parse().ok())
}

/// Reads up to the comma or brace after an element. The inner `None` is NULL.
fn read_item(scanner: &mut Scanner) -> Option<Option<String>> {
    let (quoted, mut item, mut escaped) = (scanner.eat("\""), String::new(), false);
    loop {
        let run = scanner.take(|next| !matches!(next, '"' | '\\') && (quoted || !matches!(next, ',' | '{' | '}')));
        if !scanner.eat("\\") {
            item += if quoted { run } else { run.trim_end_matches(is_space) };
            break;
        }
        item += run;
        item.push(scanner.advance()?);
        escaped = true;
    }
    let complete = if quoted { scanner.eat("\"") } else { !item.is_empty() };
    let null = !quoted && !escaped && item.eq_ignore_ascii_case("null");
    (complete && scanner.skip_spaces().0.starts_with([',', '}'])).then(|| (!null).then_some(item))
}

/// Appends an element or field, in quotes if it needs them. `escape` gives what precedes a quote or backslash.
fn push_item(item: &str, brackets: [char; 2], escape: fn(char) -> char, out: &mut String) -> Result<()> {
    if item.is_empty()
        || item.contains(|next| matches!(next, '"' | '\\' | ',') || is_space(next) || brackets.contains(&next))
    {
        out.push('"');
        for character in item.chars() {
            out.extend(matches!(character, '"' | '\\').then(|| escape(character)));
            out.push(character);
        }
        out.push('"');
    } else {
        out.push_str(item);
    }
    check_size(out.len())
}

pub(super) fn array_text(array: &Array, ty: Type, env: &dyn Environment) -> Result<String> {
    let texts = array.items.iter().map(|item| item.to_text(ty.element().unwrap_or(ty), env));
    if matches!(ty, Type::INT2VECTOR | Type::OIDVECTOR) {
        return Ok(texts.collect::<Result<Vec<_>>>()?.join(" "));
    }
    let mut out = if array.lower == 1 { "{".to_owned() } else { format!("[{}:{}]={{", array.lower, array.upper()) };
    for (index, text) in texts.enumerate() {
        out.extend((index > 0).then_some(','));
        match text? {
            _ if array.items[index].is_null() => out += "NULL",
            text if text.eq_ignore_ascii_case("null") => out.extend(["\"", &text, "\""]),
            text => push_item(&text, ['{', '}'], |_| '\\', &mut out)?,
        }
    }
    Ok(out + "}")
}

pub(super) fn record_text(record: &Record, env: &dyn Environment) -> Result<String> {
    let mut out = "(".to_owned();
    for (index, (value, (_, ty))) in record.values.iter().zip(record.fields.iter()).enumerate() {
        out.extend((index > 0).then_some(','));
        if !value.is_null() {
            push_item(&value.to_text(*ty, env)?, ['(', ')'], |same| same, &mut out)?;
        }
    }
    Ok(out + ")")
}
