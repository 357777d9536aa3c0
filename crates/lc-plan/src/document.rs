//! A plan's text as named values with their lines: TOML, read more leniently than by its rules, where only one meaning is possible.

use std::borrow::Cow;

use lc_policy::suggestion;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::Error;

/// A section of the file, or its top.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Section {
    /// Its name, in lower case; empty for the top.
    pub name: String,
    /// The line that names it.
    pub line: usize,
    entries: Vec<Entry>,
}

#[derive(Clone, PartialEq, Debug)]
struct Entry {
    name: String,
    line: usize,
    value: Value,
}

#[derive(Clone, PartialEq, Debug)]
enum Value {
    Number(f64),
    Text(String),
    Flag(bool),
    Names(Vec<String>),
    Section(Section),
}

/// A value, and the line that gives it.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Given<T> {
    pub value: T,
    pub line: usize,
}

/// The numbers that a setting takes.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Range {
    /// From 0 on.
    Amount,
    /// Above 0.
    Positive,
    /// 0 to 100.
    Percent,
    /// From the first to the second.
    Between(f64, f64),
}

/// Reads the whole text.
pub(crate) fn parse(text: &str) -> Result<Section, Error> {
    let text = with_points(text)?;
    let line_at = |byte: usize| 1 + text.bytes().take(byte).filter(|&byte| byte == b'\n').count();
    let root = DeTable::parse(&text).map_err(|error| {
        let line = line_at(error.span().map_or(0, |span| span.start));
        Error::at(line, format!("invalid TOML: {}{}", error.message().trim_end(), decimal_comma(&text, line)))
    })?;
    section(String::new(), 1, root.get_ref(), &line_at)
}

impl Section {
    /// A section that the file does not have.
    pub fn absent() -> Section {
        Section { name: String::new(), line: 1, entries: Vec::new() }
    }

    /// Refuses every name that is not in the list.
    pub fn only(&self, known: &[&str]) -> Result<(), Error> {
        let Some(entry) = self.entries.iter().find(|entry| !known.contains(&entry.name.as_str())) else {
            return Ok(());
        };
        let near = suggestion(&entry.name, known.iter().copied());
        let place = if self.name.is_empty() { "at the top level".to_owned() } else { format!("in [{}]", self.name) };
        Err(Error::at(
            entry.line,
            format!("unknown setting '{}' {place}{near}\nknown: {}", entry.name, known.join(", ")),
        ))
    }

    /// The sections inside, in their order.
    pub fn sections(&self) -> Result<Vec<&Section>, Error> {
        let each = self.entries.iter().map(|entry| match &entry.value {
            Value::Section(section) => Ok(section),
            _ => Err(Error::at(
                entry.line,
                format!("'{0}' must be a section of its own: [{1}.{0}]", entry.name, self.name),
            )),
        });
        each.collect()
    }

    /// The section of this name; `None` if it is absent.
    pub fn section(&self, name: &str) -> Result<Option<&Section>, Error> {
        match self.entry(name) {
            None => Ok(None),
            Some(Entry { value: Value::Section(section), .. }) => Ok(Some(section)),
            Some(entry) => Err(Error::at(entry.line, format!("{name} must be a section: [{name}]"))),
        }
    }

    /// A number within its range.
    pub fn number(&self, name: &str, range: Range) -> Result<Option<Given<f64>>, Error> {
        let Some(entry) = self.entry(name) else { return Ok(None) };
        let Value::Number(value) = entry.value else {
            return Err(Error::at(entry.line, format!("{name} must be a number, without quotes")));
        };
        match range.wrong(value) {
            None => Ok(Some(Given { value, line: entry.line })),
            Some(why) => Err(Error::at(entry.line, format!("{name} = {value}: {why}"))),
        }
    }

    /// `true` or `false`.
    pub fn flag(&self, name: &str) -> Result<Option<Given<bool>>, Error> {
        match self.entry(name) {
            None => Ok(None),
            Some(Entry { value: Value::Flag(value), line, .. }) => Ok(Some(Given { value: *value, line: *line })),
            Some(entry) => Err(Error::at(entry.line, format!("{name} must be true or false"))),
        }
    }

    /// A word, in lower case.
    pub fn word(&self, name: &str) -> Result<Option<Given<String>>, Error> {
        match self.entry(name) {
            None => Ok(None),
            Some(Entry { value: Value::Text(text), line, .. }) => {
                Ok(Some(Given { value: text.trim().to_lowercase(), line: *line }))
            }
            Some(entry) => Err(Error::at(entry.line, format!("{name} must be a quoted string"))),
        }
    }

    /// A list of words in lower case; a single one needs no brackets.
    pub fn words(&self, name: &str) -> Result<Option<Given<Vec<String>>>, Error> {
        match self.entry(name) {
            Some(Entry { value: Value::Names(names), line, .. }) => {
                Ok(Some(Given { value: names.clone(), line: *line }))
            }
            _ => Ok(self.word(name)?.map(|one| Given { value: vec![one.value], line: one.line })),
        }
    }

    /// Adds a value. Sections whose names differ by letter case alone are one.
    fn add(&mut self, entry: Entry) -> Result<(), Error> {
        let Some(known) = self.entries.iter_mut().find(|known| known.name == entry.name) else {
            self.entries.push(entry);
            return Ok(());
        };
        match (&mut known.value, entry.value) {
            (Value::Section(known), Value::Section(more)) => {
                more.entries.into_iter().try_for_each(|entry| known.add(entry))
            }
            _ => Err(Error::at(entry.line, format!("'{}' is already defined in line {}", entry.name, known.line))),
        }
    }

    fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.name == name)
    }
}

impl Range {
    fn wrong(self, value: f64) -> Option<String> {
        let (is_right, right) = match self {
            Range::Amount => (value >= 0.0, "it must not be negative".to_owned()),
            Range::Positive => (value > 0.0, "it must be more than 0".to_owned()),
            Range::Percent => ((0.0..=100.0).contains(&value), "it must be from 0 to 100 percent".to_owned()),
            Range::Between(least, most) => {
                ((least..=most).contains(&value), format!("it must be from {least} to {most}"))
            }
        };
        match value.is_finite() && value <= NUMBER_MAX {
            true => (!is_right).then_some(right),
            false => Some("the number is out of range".to_owned()),
        }
    }
}

fn section(name: String, line: usize, table: &DeTable<'_>, line_at: &dyn Fn(usize) -> usize) -> Result<Section, Error> {
    let mut read_section = Section { name, line, entries: Vec::new() };
    let mut members: Vec<_> = table.iter().collect();
    members.sort_by_key(|(key, _)| key.span().start);
    for (key, value) in members {
        let line = line_at(key.span().start);
        // Names differ by their letters only; a phone's keyboard begins a line with a capital one.
        let name = key.get_ref().trim().to_lowercase();
        let value = read(&name, line, value, line_at)?;
        read_section.add(Entry { name, line, value })?;
    }
    Ok(read_section)
}

fn read(
    name: &str,
    line: usize,
    value: &Spanned<DeValue<'_>>,
    line_at: &dyn Fn(usize) -> usize,
) -> Result<Value, Error> {
    match value.get_ref() {
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map(|number| Value::Number(number as f64))
            .map_err(|_| Error::at(line, format!("{name} = {number}: the number is out of range"))),
        DeValue::Float(number) => float(name, line, number.as_str()).map(Value::Number),
        DeValue::Boolean(flag) => Ok(Value::Flag(*flag)),
        DeValue::String(text) => Ok(Value::Text(text.to_string())),
        DeValue::Array(items) => {
            let names = items.iter().map(|item| item.get_ref().as_str().map(|name| name.trim().to_lowercase()));
            let names: Option<Vec<String>> = names.collect();
            names.map(Value::Names).ok_or_else(|| Error::at(line, format!("{name} must be a list of quoted names")))
        }
        DeValue::Table(table) => section(name.to_owned(), line, table, line_at).map(Value::Section),
        DeValue::Datetime(_) => Err(Error::at(line, format!("{name} must not be a date"))),
    }
}

/// A fraction. One such as `5.000` has two meanings, because half of the world writes five thousand like that.
fn float(name: &str, line: usize, text: &str) -> Result<f64, Error> {
    let number: f64 = text.parse().map_err(|_| Error::at(line, format!("{name} = {text}: not a number")))?;
    match text.strip_suffix(".000") {
        Some(whole) => Err(Error::at(line, two_meanings(name, text, whole, &format!("{whole}000")))),
        None => Ok(number),
    }
}

fn two_meanings(name: &str, text: &str, small: &str, large: &str) -> String {
    format!("{name} = {text} is ambiguous: write {small} or {large}")
}

/// The text with a point in each decimal number that has a comma: `price = 1,5` has one meaning, though not in TOML. Bytes keep their places.
fn with_points(text: &str) -> Result<Cow<'_, str>, Error> {
    let mut corrected = Cow::Borrowed(text);
    let mut start = 0;
    for (line, number) in text.split_inclusive('\n').zip(1..) {
        if let Some((name, value)) = line.split_once('=') {
            let value = value.split('#').next().unwrap_or_default().trim();
            if let Some((whole, fraction)) = value.split_once(',').filter(|&(whole, part)| is_number(whole, part)) {
                if fraction.len() == 3 && !whole.trim_start_matches(['-', '+', '0']).is_empty() {
                    let (small, large) = (format!("{whole}.{fraction}"), format!("{whole}{fraction}"));
                    return Err(Error::at(number, two_meanings(name.trim(), value, &small, &large)));
                }
                let comma = start + line.find(value).unwrap_or_default() + whole.len();
                corrected.to_mut().replace_range(comma..=comma, ".");
            }
        }
        start += line.len();
    }
    Ok(corrected)
}

fn is_number(whole: &str, fraction: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    digits(whole.trim_start_matches(['-', '+'])) && digits(fraction)
}

/// An extra hint for a line whose decimal comma cannot be corrected.
fn decimal_comma(text: &str, line: usize) -> &'static str {
    let line = text.lines().nth(line - 1).unwrap_or_default().as_bytes();
    let has_one = line.windows(3).any(|part| part[0].is_ascii_digit() && part[1] == b',' && part[2].is_ascii_digit());
    if has_one { "; use a decimal point, as in 1.5" } else { "" }
}

/// More than the bytes that all disks of the world hold.
const NUMBER_MAX: f64 = 1e24;

#[cfg(test)]
mod tests;
