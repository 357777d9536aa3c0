//! The text forms of arrays and records.

use super::is_space;
use crate::array::{check_dimensions, shaped};
use crate::scanner::Scanner;
use crate::value::check_size;
use crate::{Array, Dimension, Environment, Record, Result, Type, Value};

pub(super) fn parse_array(text: &str, element: Type, env: &dyn Environment) -> Result<Value> {
    let malformed = || error!(INVALID_TEXT_REPRESENTATION, "malformed array literal: \"{text}\"");
    let (prefix, body) = text.split_once('{').ok_or_else(malformed)?;
    let (mut scanner, mut items, mut bytes) = (Scanner(body), Vec::new(), 0);
    // The number of entries in each open list, and the length that the lists of each level have.
    let (mut counts, mut lengths) = (vec![0], vec![None]);
    while let Some(&count) = counts.last() {
        let level = counts.len() - 1;
        if scanner.skip_spaces().eat("}") {
            counts.pop();
            (*lengths[level].get_or_insert(count) == count).then_some(()).ok_or_else(malformed)?;
            continue;
        }
        (count == 0 || scanner.eat(",")).then_some(()).ok_or_else(malformed)?;
        counts[level] += 1;
        if scanner.skip_spaces().eat("{") {
            counts.push(0);
            check_dimensions(counts.len())?;
            (items.is_empty() || counts.len() <= lengths.len()).then_some(()).ok_or_else(malformed)?;
            lengths.resize(lengths.len().max(counts.len()), None);
        } else {
            let item = read_item(&mut scanner).filter(|_| counts.len() == lengths.len()).ok_or_else(malformed)?;
            let item = item.map_or(Ok(Value::Null), |item| Value::from_text(&item, element, env))?;
            bytes += item.memory_bytes();
            check_size(bytes)?;
            items.push(item);
        }
    }
    let found = lengths.into_iter().flatten().map(|length| Dimension { length, lower: 1 });
    let bounds = if prefix.trim().is_empty() { Some(found.clone().collect()) } else { read_bounds(prefix) };
    let fits = |bounds: &Vec<Dimension>| bounds.iter().map(|it| it.length).eq(found.map(|it| it.length));
    let bounds = bounds.filter(fits).filter(|_| scanner.skip_spaces().is_done()).ok_or_else(malformed)?;
    shaped(bounds[0].lower.into(), &bounds[1..], items.into_iter().map(Ok))
}

/// Reads `[1:3][2]=`.
fn read_bounds(text: &str) -> Option<Vec<Dimension>> {
    let dimension = |text: &str| {
        let inner = text.trim().strip_prefix('[')?;
        let (lower, upper) = inner.split_once(':').unwrap_or(("1", inner));
        let (lower, upper) = (lower.parse::<i32>().ok()?, upper.parse::<i32>().ok()?);
        Some(Dimension { length: usize::try_from(i64::from(upper) - i64::from(lower) + 1).ok()?, lower })
    };
    text.trim().strip_suffix('=')?.trim().strip_suffix(']')?.split(']').map(dimension).collect()
}

pub(super) fn parse_record(text: &str, ty: Type, env: &dyn Environment) -> Result<Value> {
    let malformed = || error!(INVALID_TEXT_REPRESENTATION, "malformed record literal: \"{text}\"");
    let (fields, mut scanner, mut values) = (env.fields(ty)?, Scanner(text), Vec::new());
    scanner.skip_spaces().eat("(").then_some(()).ok_or_else(malformed)?;
    for (_, ty) in fields.iter() {
        (values.is_empty() || scanner.eat(",")).then_some(()).ok_or_else(malformed)?;
        let field = read_field(&mut scanner, ",)").ok_or_else(malformed)?;
        values.push(field.map_or(Ok(Value::Null), |field| Value::from_text(&field, *ty, env))?);
    }
    if scanner.eat(")") && scanner.skip_spaces().is_done() { Value::record(fields, values) } else { Err(malformed()) }
}

/// Reads a field, up to one of the characters that can end it. The inner `None` is NULL.
pub(crate) fn read_field(scanner: &mut Scanner, ends: &str) -> Option<Option<String>> {
    let (mut field, mut is_quoted) = (None::<String>, false);
    while is_quoted || !scanner.0.starts_with(|next| ends.contains(next)) {
        let field = field.get_or_insert_default();
        match scanner.advance()? {
            '\\' => field.push(scanner.advance()?),
            '"' if is_quoted && scanner.eat("\"") => field.push('"'),
            '"' => is_quoted = !is_quoted,
            other => field.push(other),
        }
    }
    Some(field)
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
pub(crate) fn push_item(item: &str, brackets: [char; 2], escape: fn(char) -> char, out: &mut String) -> Result<()> {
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
    let (dimensions, mut out) = (array.dimensions(), String::new());
    if dimensions.iter().any(|it| it.lower != 1) {
        out = array.bounds_text() + "=";
    }
    out.push('{');
    for (index, text) in texts.enumerate() {
        let lists = array.lists_beginning_at(index);
        if index > 0 {
            out.extend(std::iter::repeat_n('}', lists).chain([',']));
        }
        out.extend(std::iter::repeat_n('{', lists));
        match text? {
            _ if array.items[index].is_null() => out += "NULL",
            text if text.eq_ignore_ascii_case("null") => out.extend(["\"", &text, "\""]),
            text => push_item(&text, ['{', '}'], |_| '\\', &mut out)?,
        }
    }
    Ok(out + &"}".repeat(array.inner.len() + 1))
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
