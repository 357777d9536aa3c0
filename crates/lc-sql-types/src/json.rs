//! `jsonb`: the tree, its order, containment and text form.

pub(crate) mod convert;
pub(crate) mod document;
pub(crate) mod edit;
pub(crate) mod parser;

use std::cmp::Ordering;

use crate::value::{check_depth, check_size};
use crate::{Environment, Numeric, Result, Value};

/// A `jsonb` value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Json {
    /// `null`.
    Null,
    /// A string.
    String(String),
    /// A finite number.
    Number(Numeric),
    /// `true` or `false`.
    Bool(bool),
    /// An array.
    Array(Vec<Json>),
    /// An object. Its keys are distinct, and ordered by length and then by bytes.
    Object(Vec<(String, Json)>),
}

/// The place of a key among the members of an object.
fn search(members: &[(String, Json)], key: &str) -> Result<usize, usize> {
    members.binary_search_by(|(own, _)| (own.len(), own.as_str()).cmp(&(key.len(), key)))
}

/// The place of an element. Negative indexes count from the end.
fn place(index: i64, length: usize) -> Option<usize> {
    usize::try_from(if index < 0 { index + length as i64 } else { index }).ok().filter(|place| *place < length)
}

impl Json {
    /// Of equal keys, the last one counts.
    pub fn object(mut members: Vec<(String, Json)>) -> Json {
        members.reverse();
        members.sort_by(|(a, _), (b, _)| (a.len(), a).cmp(&(b.len(), b)));
        members.dedup_by(|(a, _), (b, _)| a == b);
        Json::Object(members)
    }

    /// The order of the kinds. It is stored in rows and keys.
    pub(crate) fn rank(&self) -> u8 {
        match self {
            Json::Null => 1,
            Json::String(_) => 2,
            Json::Number(_) => 3,
            Json::Bool(false) => 4,
            Json::Bool(true) => 5,
            Json::Array(_) => 6,
            Json::Object(_) => 7,
        }
    }

    /// PostgreSQL sorts an empty array before everything else, but only at the top level.
    pub(crate) fn is_empty_array(&self) -> bool {
        matches!(self, Json::Array(items) if items.is_empty())
    }

    pub(crate) fn is_scalar(&self) -> bool {
        !matches!(self, Json::Array(_) | Json::Object(_))
    }

    /// The members of an object, or the elements of an array with empty keys.
    pub(crate) fn children(&self) -> impl Iterator<Item = (&str, &Json)> {
        let items = if let Json::Array(items) = self { &items[..] } else { &[] };
        let members = if let Json::Object(members) = self { &members[..] } else { &[] };
        items.iter().map(|item| ("", item)).chain(members.iter().map(|(key, value)| (key.as_str(), value)))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Json>()
            + match self {
                Json::String(text) => text.len(),
                Json::Number(number) => number.heap_bytes(),
                Json::Array(items) => items.iter().map(Json::memory_bytes).sum(),
                _ => self.children().map(|(key, child)| size_of::<String>() + key.len() + child.memory_bytes()).sum(),
            }
    }

    fn depth(&self) -> usize {
        self.children().map(|(_, child)| child.depth() + 1).max().unwrap_or(0)
    }

    /// Makes a value of a tree that may have grown beyond the limits.
    pub(crate) fn checked(self) -> Result<Value> {
        check_depth(self.depth())?;
        check_size(self.memory_bytes())?;
        Ok(self.into())
    }

    /// The member of an object.
    pub(crate) fn member(&self, key: &str) -> Option<&Json> {
        let Json::Object(members) = self else { return None };
        search(members, key).ok().map(|place| &members[place].1)
    }

    /// The texts for which the operator `?` holds.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        let all = self.children().chain(self.is_scalar().then_some(("", self)));
        all.filter_map(move |(key, child)| match (self, child) {
            (Json::Object(_), _) => Some(key),
            (_, Json::String(text)) => Some(&**text),
            _ => None,
        })
    }

    /// The operator `?`.
    pub(crate) fn has_key(&self, key: &str) -> bool {
        if let Json::Object(_) = self { self.member(key).is_some() } else { self.keys().any(|own| own == key) }
    }

    /// The operator `@>`.
    pub(crate) fn contains(&self, part: &Json, env: &dyn Environment) -> Result<bool> {
        match self {
            Json::Array(items) if part.is_scalar() => Ok(items.contains(part)),
            _ => self.contains_nested(part, env),
        }
    }

    fn contains_nested(&self, part: &Json, env: &dyn Environment) -> Result<bool> {
        if self.is_scalar() || self.rank() != part.rank() {
            return Ok(self == part);
        }
        for (key, wanted) in part.children() {
            let found = if let Json::Object(members) = self {
                search(members, key).ok().map(|place| members[place].1.contains_nested(wanted, env))
            } else {
                env.check_interrupt()?;
                self.children().map(|(_, item)| item.contains_nested(wanted, env)).find(|found| *found != Ok(false))
            };
            if !found.unwrap_or(Ok(false))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) fn to_text(&self, pretty: bool) -> Result<String> {
        let mut out = String::new();
        self.write(pretty.then_some(0), &mut out)?;
        Ok(out)
    }

    fn write(&self, indent: Option<usize>, out: &mut String) -> Result<()> {
        let new_line = |indent: Option<usize>| indent.map(|indent| format!("\n{:indent$}", "")).unwrap_or_default();
        match self {
            Json::Null => out.push_str("null"),
            Json::String(text) => write_string(text, out)?,
            Json::Number(number) => out.push_str(&number.to_string()),
            Json::Bool(truth) => out.push_str(if *truth { "true" } else { "false" }),
            Json::Array(_) | Json::Object(_) => {
                let (object, inner) = (matches!(self, Json::Object(_)), indent.map(|indent| indent + 4));
                out.push(if object { '{' } else { '[' });
                for (index, (key, child)) in self.children().enumerate() {
                    if index > 0 {
                        out.push_str(if indent.is_some() { "," } else { ", " });
                    }
                    out.push_str(&new_line(inner));
                    if object {
                        write_string(key, out)?;
                        out.push_str(": ");
                    }
                    child.write(inner, out)?;
                }
                out.push_str(&new_line(indent));
                out.push(if object { '}' } else { ']' });
            }
        }
        check_size(out.len())
    }
}

pub(crate) fn write_string(text: &str, out: &mut String) -> Result<()> {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            ' '.. => out.push(character),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\x08' => out.push_str("\\b"),
            '\x0c' => out.push_str("\\f"),
            _ => out.push_str(&format!("\\u{:04x}", u32::from(character))),
        }
        check_size(out.len())?;
    }
    out.push('"');
    Ok(())
}

impl Ord for Json {
    fn cmp(&self, other: &Json) -> Ordering {
        match (self, other) {
            (Json::String(a), Json::String(b)) => a.cmp(b),
            (Json::Number(a), Json::Number(b)) => a.cmp(b),
            (Json::Array(a), Json::Array(b)) => (a.len(), a).cmp(&(b.len(), b)),
            (Json::Object(a), Json::Object(b)) => (a.len(), a).cmp(&(b.len(), b)),
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl PartialOrd for Json {
    fn partial_cmp(&self, other: &Json) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
