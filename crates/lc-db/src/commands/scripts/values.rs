//! Converts between replies and the values of scripts.

use lc_core::Level;
use lc_script::{Value, is_resp3};

use crate::{Error, Reply, float, reply_wire};

/// A reply in the protocol that the running script has chosen.
pub(super) fn value_of(reply: Reply) -> Value {
    let list = |items: Vec<Reply>| items.into_iter().map(value_of).collect();
    let each = |pairs: Vec<(Reply, Reply)>| pairs.into_iter().map(|(one, other)| [value_of(one), value_of(other)]);
    let nested = |pairs| Value::Array(each(pairs).map(|pair| Value::Array(pair.into())).collect());
    match reply {
        Reply::Bool(yes) if is_resp3() => Value::Bool(yes),
        Reply::Double(number) if is_resp3() => Value::Double(number),
        Reply::Set(members) if is_resp3() => Value::Set(list(members)),
        Reply::Map(pairs) | Reply::Named(pairs) if is_resp3() => Value::Map(each(pairs).map(Into::into).collect()),
        Reply::Pairs(pairs) if is_resp3() => nested(pairs),
        Reply::ByProtocol(both) => value_of(both[usize::from(is_resp3())].clone()),
        Reply::Word(word) => Value::Status(word.into()),
        Reply::Int(number) => Value::Int(number),
        Reply::Bulk(bytes) => Value::Bulk(bytes.to_vec()),
        Reply::Nil | Reply::NilArray => Value::Nil,
        Reply::Bool(yes) => Value::Int(i64::from(yes)),
        Reply::Double(number) => Value::Bulk(float::format(number).into_bytes()),
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Several(items) => {
            Value::Array(list(items))
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) => Value::Array(each(pairs).flatten().collect()),
        Reply::Named(pairs) => nested(pairs),
        Reply::Text(text) => Value::Bulk(text.into_bytes()),
        Reply::Error(error) => Value::Error(error.line().into_bytes()),
    }
}

pub(super) fn reply_of(value: Value) -> Reply {
    match value {
        Value::Nil => Reply::Nil,
        Value::Int(number) => Reply::Int(number),
        Value::Bulk(bytes) => Reply::Bulk(bytes.into()),
        Value::Status(word) => reply_wire::word(word.into()),
        Value::Error(text) => Reply::Error(Error::Raised(String::from_utf8_lossy(&text).into_owned())),
        Value::Array(items) => Reply::Array(items.into_iter().map(reply_of).collect()),
        Value::Bool(yes) => Reply::Bool(yes),
        Value::Double(number) => Reply::Double(number),
        Value::Map(pairs) => {
            Reply::Map(pairs.into_iter().map(|(key, value)| (reply_of(key), reply_of(value))).collect())
        }
        Value::Set(members) => Reply::Set(members.into_iter().map(reply_of).collect()),
    }
}

/// Refuses a script's reply that a node of an earlier release could not decode.
pub(super) fn check_depth(reply: Reply, level: Level) -> Result<Reply, Error> {
    if level < Level::CONSENSUS && depth(&reply) > EARLIER_DEPTH_MAX {
        return Err(Error::caller(format!(
            "a reply has at most {EARLIER_DEPTH_MAX} levels until all nodes are upgraded"
        )));
    }
    Ok(reply)
}

fn depth(reply: &Reply) -> usize {
    match reply {
        Reply::Array(items) | Reply::Set(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Reply::Map(pairs) => 1 + pairs.iter().map(|(key, value)| depth(key).max(depth(value))).max().unwrap_or(0),
        _ => 0,
    }
}

const EARLIER_DEPTH_MAX: usize = 7;
