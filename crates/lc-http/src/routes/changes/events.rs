//! The text of a change feed: server-sent events with one JSON object each.

use std::fmt::{Display, Write};

use bytes::Bytes;
use lc_node::SlotSet;
use lc_node::changes::{Change, Cursor, Delivery, Element, Event, Kind, Record, Value, client_key, slot_of};
use serde_json::{Value as Json, json};

use super::sql_events;
use crate::Problem;
use crate::json_bytes::{show, show_number, show_score};

/// The events of a delivery. The `id` of each is its cursor.
pub(super) fn of_delivery(delivery: &Delivery) -> Result<Bytes, Problem> {
    let mut text = String::new();
    for (event, cursor) in &delivery.events {
        put_event(&mut text, event, Some(cursor), None)?;
    }
    Ok(finished(text, delivery))
}

/// The same for a feed over all shards, whose events are those of [`of_shard`].
pub(super) fn of_merged(delivery: &Delivery<String>) -> Bytes {
    finished(delivery.events.iter().flat_map(|(event, cursor)| ["id: ", cursor, "\n", event]).collect(), delivery)
}

/// An event for a feed over all shards, without its `id`.
pub(crate) fn of_shard(event: &Event, place: &Cursor) -> Result<String, lc_db::Error> {
    let mut text = String::new();
    put_event(&mut text, event, None, Some(place)).map(|()| text)
}

fn finished<E>(mut text: String, delivery: &Delivery<E>) -> Bytes {
    if delivery.events.is_empty() {
        let name = if delivery.has_caught_up { "caught_up" } else { "checkpoint" };
        put(&mut text, name, Some(&delivery.cursor), Fields::new());
    }
    text.into()
}

/// The event that ends a stream with an error.
pub(super) fn of_problem(problem: &Problem) -> Bytes {
    let fields =
        vec![("status", json!(problem.status)), ("code", json!(problem.code)), ("detail", json!(problem.detail))];
    let mut text = String::new();
    put(&mut text, "problem", None, fields);
    text.into()
}

/// The members of an object, in the order in which people read them.
type Fields = Vec<(&'static str, Json)>;

fn put(text: &mut String, name: &str, id: Option<&str>, fields: Vec<(&str, impl Display)>) {
    // Writing to a string cannot fail.
    let _ = writeln!(text, "event: {name}");
    text.extend(id.into_iter().flat_map(|id| ["id: ", id, "\n"]));
    let _ = write!(text, "data: {{\"event\":\"{name}\"");
    for (name, value) in fields {
        let _ = write!(text, ",\"{name}\":{value}");
    }
    text.push_str("}\n\n");
}

fn put_event(text: &mut String, event: &Event, id: Option<&str>, place: Option<&Cursor>) -> Result<(), lc_db::Error> {
    let (name, mut fields) = match event {
        Event::Sql(table, event) => {
            let shard = place.map(|place| place.shard().number);
            let (name, fields) = sql_events::fields_of(table, event, shard).map_err(lc_db::Error::Unavailable)?;
            put(text, name, id, fields);
            return Ok(());
        }
        Event::Partial(partitions) => ("partial", vec![("elsewhere", json!(partitions))]),
        Event::Change(change) => ("change", of_change(change, place)),
        Event::Record(record) => ("record", of_record(record)),
        Event::Erased(hash) => ("erased", vec![("key_hash", hex(hash))]),
        Event::SnapshotBegins => ("snapshot_begin", Vec::new()),
        Event::SnapshotEnds => ("snapshot_end", Vec::new()),
        Event::Discarded { replica, after, upto } => {
            ("discarded", vec![("replica", json!(replica.0)), ("after", json!(after)), ("upto", json!(upto))])
        }
        Event::Redefined => ("redefined", Vec::new()),
        Event::Moved { slots, to } => ("moved", vec![of_slots(slots), ("to", json!(to))]),
    };
    if let Some(place) = place {
        fields.push(("shard", json!(place.shard().number)));
        fields.extend(match event {
            Event::Record(record) => Some(("slot", json!(slot_of(&record.key)))),
            Event::SnapshotBegins => Some(of_slots(place.snapshot_slots())),
            Event::Change(change) if change.key.is_none() => Some(of_slots(&place.shard().slots)),
            _ => None,
        });
    }
    put(text, name, id, fields);
    Ok(())
}

fn of_slots(slots: &SlotSet) -> (&'static str, Json) {
    ("slots", slots.ranges().iter().map(|range| json!([range.first(), range.last()])).collect())
}

fn of_change(change: &Change, place: Option<&Cursor>) -> Fields {
    // Replicas have the same numbers in different shards.
    let shard = place.map(|place| format!("{}-", place.shard().number)).unwrap_or_default();
    let (replica, seq) = (change.dot.replica.0, change.dot.seq);
    let mut fields = vec![("id", json!(format!("{shard}{replica}-{seq}-{}", change.index))), ("op", json!(change.op))];
    fields.extend(change.key.as_ref().map(|key| ("key", show(&client_key(key)))));
    if let Some(kind) = change.kind {
        let name = change.element.as_deref().unwrap_or_default();
        fields.push(("type", json!(kind.name())));
        fields.extend(change.element.is_some().then(|| ("element", of_name(kind, name))));
        fields.extend(change.value.as_ref().map(|value| ("value", of_value(kind, name, value))));
    }
    if let Some(Value::Number(digits)) = &change.value {
        // JavaScript rounds integers above 2^53.
        fields.push(("value_text", json!(digits)));
    }
    fields.extend(change.range.as_ref().map(of_range));
    if change.expires_ms.is_some() || change.op == "expire" {
        fields.push(("expires_ms", json!(change.expires_ms)));
    }
    fields.extend([("region", json!(change.region)), ("time_ms", json!(change.time_ms))]);
    fields
}

fn of_record(record: &Record) -> Fields {
    let mut fields = vec![
        ("key", show(&client_key(&record.key))),
        ("type", json!(record.kind.map_or("none", Kind::name))),
        ("replace", json!(record.replaces)),
    ];
    fields.extend(record.expires_ms.map(|ms| ("expires_ms", json!(ms))));
    fields.extend(record.range.as_ref().map(of_range));
    fields.extend(record.value.as_ref().map(|value| ("value", show(value))));
    if let Some(kind) = record.kind.filter(|kind| !matches!(kind, Kind::String | Kind::Json)) {
        fields.push(("elements", record.elements.iter().map(|element| of_element(kind, element)).collect()));
    }
    fields
}

fn of_element(kind: Kind, Element { name, value, expires_ms }: &Element) -> Json {
    let value = value.as_ref().map(|value| of_value(kind, name, value));
    let mut element = json!({ "name": of_name(kind, name), "value": value });
    if let Some(ms) = expires_ms {
        element["expires_ms"] = json!(ms);
    }
    element
}

/// Positions are hexadecimal, so that their texts sort as their bytes do.
fn of_name(kind: Kind, name: &[u8]) -> Json {
    if kind.is_ordered() && kind != Kind::Json { hex(name) } else { show(name) }
}

fn of_range((from, to): &(Bytes, Bytes)) -> (&'static str, Json) {
    ("range", json!([hex(from), hex(to)]))
}

fn of_value(kind: Kind, name: &[u8], value: &Value) -> Json {
    match value {
        Value::Text(bytes) => show(bytes),
        Value::Number(digits) => show_number(digits),
        Value::Member => json!(true),
        Value::Score(score) => show_score(*score),
        Value::Words(words) => {
            let words: Json = words.iter().map(|word| show(word)).collect();
            let Some(id) = name.try_into().ok().filter(|_| kind == Kind::Stream).map(u128::from_be_bytes) else {
                return words;
            };
            json!({ "id": format!("{}-{}", id >> 64, id as u64), "fields": words })
        }
    }
}

fn hex(bytes: &[u8]) -> Json {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    Json::String(digits.filter_map(|digit| char::from_digit(u32::from(digit), 16)).collect())
}
