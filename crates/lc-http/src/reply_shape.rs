//! Extracts values from the replies of commands. A reply of an unexpected type is a bug, and is reported as an internal error.

use bytes::Bytes;
use lc_db::Reply;
use serde_json::Value;

use crate::errors::Kind;
use crate::{Problem, json_bytes};

/// A whole number.
pub(crate) fn int(reply: Reply) -> Result<i64, Problem> {
    match reply {
        Reply::Int(value) => Ok(value),
        Reply::Bool(yes) => Ok(i64::from(yes)),
        other => Err(unexpected(&other)),
    }
}

/// Bytes, or nothing.
pub(crate) fn bytes_or_none(reply: Reply) -> Result<Option<Bytes>, Problem> {
    match reply {
        Reply::Bulk(bytes) => Ok(Some(bytes)),
        Reply::Nil | Reply::NilArray => Ok(None),
        other => Err(unexpected(&other)),
    }
}

/// Bytes, or a fixed word as bytes.
pub(crate) fn bytes(reply: Reply) -> Result<Bytes, Problem> {
    match reply {
        Reply::Bulk(bytes) => Ok(bytes),
        Reply::Word(word) => Ok(Bytes::from_static(word.as_bytes())),
        Reply::Text(text) => Ok(text.into()),
        Reply::ByProtocol(both) => bytes(both[0].clone()),
        other => Err(unexpected(&other)),
    }
}

/// Text.
pub(crate) fn text(reply: Reply) -> Result<String, Problem> {
    let bytes = bytes(reply)?;
    String::from_utf8(bytes.into()).map_err(|_| Problem::new(Kind::INTERNAL, "expected a string in a command's reply"))
}

/// A list or set.
pub(crate) fn list(reply: Reply) -> Result<Vec<Reply>, Problem> {
    match reply {
        Reply::Array(items) | Reply::Set(items) => Ok(items),
        Reply::Nil | Reply::NilArray => Ok(Vec::new()),
        other => Err(unexpected(&other)),
    }
}

/// A list of bytes.
pub(crate) fn bytes_list(reply: Reply) -> Result<Vec<Bytes>, Problem> {
    list(reply)?.into_iter().map(bytes).collect()
}

/// A map, a list of pairs, or a flat list of alternating names and values.
pub(crate) fn pairs(reply: Reply) -> Result<Vec<(Reply, Reply)>, Problem> {
    match reply {
        Reply::Map(pairs) | Reply::Pairs(pairs) => Ok(pairs),
        other => {
            let mut items = list(other)?.into_iter();
            let mut pairs = Vec::with_capacity(items.len() / 2);
            while let Some(one) = items.next() {
                let other =
                    items.next().ok_or_else(|| Problem::new(Kind::INTERNAL, "incomplete pair in a command's reply"))?;
                pairs.push((one, other));
            }
            Ok(pairs)
        }
    }
}

/// Pairs of names and values.
pub(crate) fn named(reply: Reply) -> Result<Vec<(Bytes, Bytes)>, Problem> {
    pairs(reply)?.into_iter().map(|(name, value)| Ok((bytes(name)?, bytes(value)?))).collect()
}

/// A page of a scan: the cursor of the next page, if there is one, and the elements found.
pub(crate) fn page(reply: Reply) -> Result<(Option<String>, Reply), Problem> {
    let mut parts = list(reply)?.into_iter();
    match (parts.next(), parts.next(), parts.next()) {
        (Some(cursor), Some(found), None) => Ok((Some(text(cursor)?).filter(|cursor| cursor != "0"), found)),
        _ => Err(Problem::new(Kind::INTERNAL, "expected a cursor and a list in a command's reply")),
    }
}

/// A number in any of the forms in which commands return one.
pub(crate) fn number(reply: Reply) -> Result<Value, Problem> {
    match reply {
        Reply::Int(value) => Ok(Value::from(value)),
        Reply::Double(value) => Ok(json_bytes::show_score(value)),
        other => Ok(json_bytes::show_number(&text(other)?)),
    }
}

/// The same number as text, with every digit that the command returned.
pub(crate) fn digits(reply: &Reply) -> Result<String, Problem> {
    match reply {
        Reply::Int(value) => Ok(value.to_string()),
        Reply::Double(value) => Ok(lc_db::float::format(*value)),
        other => text(other.clone()),
    }
}

/// Reports the type of the reply but not its content, which may be confidential.
fn unexpected(reply: &Reply) -> Problem {
    let shape = match reply {
        Reply::Error(error) => return Problem::from(error.clone()),
        Reply::Word(_) => "a status",
        Reply::Int(_) => "an integer",
        Reply::Bulk(_) => "bytes",
        Reply::Nil | Reply::NilArray => "nothing",
        Reply::Bool(_) => "a boolean",
        Reply::Double(_) => "a float",
        Reply::Array(_) => "a list",
        Reply::Map(_) => "a map",
        Reply::Named(_) | Reply::Pairs(_) => "a list of pairs",
        Reply::Set(_) => "a set",
        Reply::Text(_) => "a string",
        Reply::ByProtocol(_) => "a reply of a JSON command",
        Reply::Push(_) | Reply::Several(_) => "a subscription",
    };
    Problem::new(Kind::INTERNAL, format!("unexpected reply from a command: {shape}"))
}
