//! One view of `json` and `jsonb`, so that the functions that read them exist once.

use super::{parser, place, search};
use crate::text::trimmed;
use crate::{Json, Result, Value};

/// A `json` or `jsonb` value, or a part of one.
#[derive(Clone, Copy)]
pub(crate) enum Document<'a> {
    Text(&'a str),
    Tree(&'a Json),
}

impl<'a> Document<'a> {
    pub fn of(value: &'a Value) -> Result<Document<'a>> {
        match value {
            Value::Jsonb(json) => Ok(Document::Tree(json)),
            _ => Ok(Document::Text(trimmed(value.as_str()?))),
        }
    }

    /// The result of `json_typeof`.
    pub fn kind(self) -> &'static str {
        let first = if let Document::Text(text) = self { text.bytes().next() } else { None };
        match (self, first) {
            (Document::Tree(Json::Null), _) | (_, Some(b'n')) => "null",
            (Document::Tree(Json::String(_)), _) | (_, Some(b'"')) => "string",
            (Document::Tree(Json::Bool(_)), _) | (_, Some(b't' | b'f')) => "boolean",
            (Document::Tree(Json::Array(_)), _) | (_, Some(b'[')) => "array",
            (Document::Tree(Json::Object(_)), _) | (_, Some(b'{')) => "object",
            _ => "number",
        }
    }

    /// The keys and children. Fails unless the document is of the given kind.
    pub fn children(self, kind: &str) -> Result<Vec<(String, Document<'a>)>> {
        Ok(match self {
            _ if self.kind() != kind => {
                bail!(INVALID_PARAMETER_VALUE, "expected a JSON {kind}, found a JSON {}", self.kind())
            }
            Document::Text(text) => {
                parser::children(text)?.into_iter().map(|(key, text)| (key, Document::Text(text))).collect()
            }
            Document::Tree(json) => {
                json.children().map(|(key, child)| (key.to_owned(), Document::Tree(child))).collect()
            }
        })
    }

    /// The member that a string names, or the element that an integer does.
    pub fn child(self, step: &Value) -> Result<Option<Document<'a>>> {
        Ok(match (self, step) {
            (Document::Tree(Json::Object(members)), Value::Text(key)) => {
                search(members, key).ok().map(|place| Document::Tree(&members[place].1))
            }
            (Document::Tree(Json::Array(items)), Value::Int(index)) => {
                place(*index, items.len()).map(|place| Document::Tree(&items[place]))
            }
            // To this operator, PostgreSQL's scalars are arrays of one element.
            (Document::Tree(json), Value::Int(0 | -1)) if json.is_scalar() => Some(self),
            (Document::Text(_), Value::Text(key)) if self.kind() == "object" => {
                self.children("object")?.into_iter().rfind(|(own, _)| **own == **key).map(|(_, child)| child)
            }
            (Document::Text(_), Value::Int(index)) if self.kind() == "array" => {
                let items = self.children("array")?;
                place(*index, items.len()).map(|place| items[place].1)
            }
            _ => None,
        })
    }

    /// Follows a path. Each step is a key or an index, according to what it meets.
    pub fn descend(mut self, path: &[Value]) -> Result<Option<Document<'a>>> {
        for step in path {
            let child = match (step, self.kind() == "array") {
                (Value::Text(text), true) => self.child(&text.parse::<i32>().ok().into())?,
                (Value::Int(index), false) => self.child(&index.to_string().into())?,
                _ => self.child(step)?,
            };
            let Some(child) = child else { return Ok(None) };
            self = child;
        }
        Ok(Some(self))
    }

    pub fn to_value(self) -> Value {
        match self {
            Document::Text(text) => text.into(),
            Document::Tree(json) => json.clone().into(),
        }
    }

    pub fn to_json_text(self) -> Result<String> {
        match self {
            Document::Text(text) => Ok(text.to_owned()),
            Document::Tree(json) => json.to_text(false),
        }
    }

    /// As `->>` returns it: a string without its quotes, and NULL for `null`.
    pub fn to_text(self) -> Result<Value> {
        match (self, self.kind()) {
            (_, "null") => Ok(Value::Null),
            (Document::Tree(Json::String(text)), _) => Ok(text.as_str().into()),
            (Document::Text(text), "string") => Document::Tree(&parser::parse(text)?).to_text(),
            _ => self.to_json_text().map(Value::from),
        }
    }
}

/// `target[a][b]`, where each step is an integer or a string.
pub fn jsonb_subscript(target: &Value, path: &[Value]) -> Result<Value> {
    let Value::Jsonb(json) = target else { return Ok(Value::Null) };
    Ok(Document::Tree(json).descend(path)?.map(Document::to_value).into())
}
