//! Changes to `jsonb` values.

use super::{place, search};
use crate::value::{check_depth, check_size};
use crate::{Json, Result, Value};

/// What to do at the end of a path.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Edit {
    Delete,
    Replace,
    /// Replace or add.
    Set,
    InsertBefore,
    InsertAfter,
    /// Like `Set`, but creates missing parents and pads arrays with nulls.
    Assign,
}

impl Edit {
    pub fn apply(self, target: &Json, path: &[Value], new: &Json) -> Result<Value> {
        if target.is_scalar() {
            bail!(
                INVALID_PARAMETER_VALUE,
                "cannot {} path in scalar",
                if self == Edit::Delete { "delete" } else { "set" }
            );
        }
        check_depth(path.len())?;
        let mut json = target.clone();
        if !target.is_empty_array() || !matches!(self, Edit::Delete | Edit::Replace) {
            self.descend(&mut json, path, new)?;
        }
        json.checked()
    }

    fn descend(self, json: &mut Json, path: &[Value], new: &Json) -> Result<()> {
        let (key, rest) = match path {
            [] => return Ok(()),
            [Value::Null, ..] => bail!(NULL_VALUE_NOT_ALLOWED, "path element is null"),
            [Value::Int(index), rest @ ..] => (index.to_string(), rest),
            [key, rest @ ..] => (key.as_str()?.to_owned(), rest),
        };
        let adds = self == Edit::Assign || (rest.is_empty() && !matches!(self, Edit::Delete | Edit::Replace));
        match json {
            Json::Object(members) => match (search(members, &key), self) {
                (Ok(at), _) if !rest.is_empty() => self.descend(&mut members[at].1, rest, new)?,
                (Ok(at), Edit::Delete) => drop(members.remove(at)),
                (Ok(_), Edit::InsertBefore | Edit::InsertAfter) => {
                    bail!(INVALID_PARAMETER_VALUE, "cannot replace existing key")
                }
                (Ok(at), _) => members[at].1 = new.clone(),
                (Err(at), _) if adds => members.insert(at, (key, wrapped(rest, new)?)),
                (Err(_), _) => {}
            },
            Json::Array(items) => {
                let index: i32 = key
                    .parse()
                    .map_err(|_| error!(INVALID_TEXT_REPRESENTATION, "path element is not an integer: \"{key}\""))?;
                match (place(index.into(), items.len()), self) {
                    (Some(at), _) if !rest.is_empty() => self.descend(&mut items[at], rest, new)?,
                    (Some(at), Edit::Delete) => drop(items.remove(at)),
                    (Some(at), Edit::InsertBefore) => items.insert(at, new.clone()),
                    (Some(at), Edit::InsertAfter) => items.insert(at + 1, new.clone()),
                    (Some(at), _) => items[at] = new.clone(),
                    (None, Edit::Assign) if index < 0 => {
                        bail!(INVALID_PARAMETER_VALUE, "path element is out of range: {index}")
                    }
                    (None, Edit::Assign) => {
                        let last = wrapped(rest, new)?;
                        check_size(index as usize * size_of::<Json>() + last.memory_bytes())?;
                        items.resize(index as usize, Json::Null);
                        items.push(last);
                    }
                    (None, _) if adds => items.insert(if index < 0 { 0 } else { items.len() }, new.clone()),
                    (None, _) => {}
                }
            }
            _ if self == Edit::Assign => bail!(INVALID_PARAMETER_VALUE, "cannot replace existing key"),
            _ => {}
        }
        Ok(())
    }
}

/// `new` inside the containers that `path` implies.
fn wrapped(path: &[Value], new: &Json) -> Result<Json> {
    let mut json = match path.first() {
        None => return Ok(new.clone()),
        Some(Value::Text(key)) if key.parse::<i32>().is_err() => Json::Object(Vec::new()),
        Some(_) => Json::Array(Vec::new()),
    };
    Edit::Assign.descend(&mut json, path, new)?;
    Ok(json)
}

/// The result of `SET target[a][b] = new`.
pub fn jsonb_assign(target: &Value, path: &[Value], new: &Value) -> Result<Value> {
    let empty = if let [Value::Int(_), ..] = path { Json::Array(Vec::new()) } else { Json::Object(Vec::new()) };
    Edit::Assign.apply(
        target.non_null().map_or(Ok(&empty), Value::as_jsonb)?,
        path,
        new.non_null().map_or(Ok(&Json::Null), Value::as_jsonb)?,
    )
}

/// The operator `||`.
pub(crate) fn concatenate(a: &Json, b: &Json) -> Result<Value> {
    let items = |json: &Json| if let Json::Array(items) = json { items.clone() } else { vec![json.clone()] };
    match (a, b) {
        (Json::Object(a), Json::Object(b)) => Json::object([&a[..], b].concat()).checked(),
        _ => Json::Array(items(a).into_iter().chain(items(b)).collect()).checked(),
    }
}

/// The operator `-` with strings.
pub(crate) fn remove_keys(json: &Json, keys: &[Value]) -> Result<Value> {
    let keys = keys
        .iter()
        .filter_map(Value::non_null)
        .map(Value::as_str)
        .collect::<Result<std::collections::BTreeSet<_>>>()?;
    let mut json = json.clone();
    match &mut json {
        Json::Object(members) => members.retain(|(key, _)| !keys.contains(key.as_str())),
        Json::Array(items) => items.retain(|item| !matches!(item, Json::String(text) if keys.contains(text.as_str()))),
        _ => bail!(INVALID_PARAMETER_VALUE, "cannot delete from scalar"),
    }
    Ok(json.into())
}
