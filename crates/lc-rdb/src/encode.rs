//! Writes values in the plain encodings, which Redis converts to its compact ones when it loads them.

use crate::decode::{HASH, HASH_WITH_EXPIRY, LIST, SET, SORTED, STREAM_WITH_COUNTERS, STRING, VALKEY_HASH_WITH_EXPIRY};
use crate::decode::{JSON_ID, MODULE, MODULE_END, MODULE_STRING};
use crate::stream::put_stream;
use crate::{Dialect, Field, Value};

/// The type with which a value is written, and the RDB version that a reader needs for it.
pub(crate) fn type_and_version(value: &Value, dialect: Dialect) -> (u8, u16) {
    match (value, dialect) {
        (Value::Hash(_), Dialect::Redis | Dialect::Redis88) if value.has_field_expiry() => {
            (HASH_WITH_EXPIRY, dialect.newest_version())
        }
        (Value::Hash(_), _) if value.has_field_expiry() => (VALKEY_HASH_WITH_EXPIRY, dialect.newest_version()),
        (Value::Hash(_), _) => (HASH, 6),
        (Value::String(_), _) => (STRING, 6),
        (Value::List(_), _) => (LIST, 6),
        (Value::Set(_), _) => (SET, 6),
        (Value::Sorted(_), _) => (SORTED, 8),
        (Value::Stream(_), _) => (STREAM_WITH_COUNTERS, 10),
        (Value::Json(_), _) => (MODULE, 8),
    }
}

/// Writes a value without its type.
pub(crate) fn put_value(out: &mut Vec<u8>, value: &Value, dialect: Dialect) {
    match value {
        Value::String(text) => put_string(out, text),
        Value::List(elements) | Value::Set(elements) => {
            put_length(out, elements.len() as u64);
            elements.iter().for_each(|element| put_string(out, element));
        }
        Value::Sorted(members) => {
            put_length(out, members.len() as u64);
            for (member, score) in members {
                put_string(out, member);
                out.extend(score.to_le_bytes());
            }
        }
        Value::Hash(fields) => put_hash(out, fields, dialect),
        Value::Stream(stream) => put_stream(out, stream, dialect),
        Value::Json(text) => {
            put_length(out, JSON_ID);
            put_length(out, MODULE_STRING);
            put_string(out, text);
            put_length(out, MODULE_END);
        }
    }
}

fn put_hash(out: &mut Vec<u8>, fields: &[Field], dialect: Dialect) {
    let earliest_ms = fields.iter().filter_map(|field| field.expires_ms).min();
    let base_ms = earliest_ms.filter(|_| dialect != Dialect::Valkey);
    out.extend(base_ms.into_iter().flat_map(u64::to_le_bytes));
    put_length(out, fields.len() as u64);
    for field in fields {
        if let Some(base_ms) = base_ms {
            put_length(out, field.expires_ms.map_or(0, |at_ms| (at_ms - base_ms).saturating_add(1)));
        }
        put_string(out, &field.name);
        put_string(out, &field.value);
        if earliest_ms.is_some() && dialect == Dialect::Valkey {
            out.extend(field.expires_ms.unwrap_or(u64::MAX).to_le_bytes());
        }
    }
}

pub(crate) fn put_length(out: &mut Vec<u8>, length: u64) {
    match length {
        0..0x40 => out.push(length as u8),
        0x40..0x4000 => out.extend((length as u16 | 0x4000).to_be_bytes()),
        0x4000..=0xffff_ffff => out.extend([0x80].into_iter().chain((length as u32).to_be_bytes())),
        _ => out.extend([0x81].into_iter().chain(length.to_be_bytes())),
    }
}

pub(crate) fn put_string(out: &mut Vec<u8>, text: &[u8]) {
    put_length(out, text.len() as u64);
    out.extend_from_slice(text);
}
