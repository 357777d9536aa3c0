//! Keyspace notifications: messages about keys that have changed. Each node makes its own from the entries that it
//! applies, so a message crosses a link only between shards.

mod names;
mod stored;

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::Hlc;
use lc_crdt::{Address, Entry, Kind, Op};
use lc_policy::{KeyClass, client_key};

use crate::databases::{number_of, prefix};
use crate::{End, Message, pushed_at};

pub(crate) use names::events_of_command;
pub use stored::is_reply;
pub(crate) use stored::ops_of_events;

/// The letter of an event's class, and its name.
type Name = (u8, &'static str);

/// A change of a key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Event {
    key: Bytes,
    name: Bytes,
}

/// The letter of an event's class.
fn class_of(event: &[u8]) -> u8 {
    match event {
        b"expired" => b'x',
        b"evicted" => b'e',
        b"new" => b'n',
        b"set" | b"setbit" | b"setrange" | b"append" | b"pfadd" | b"incrby" | b"incrbyfloat" => b'$',
        b"sortstore" | [b'l', ..] | [b'r', b'p', ..] => b'l',
        [b'j', ..] => b'd',
        [b'x', ..] => b't',
        [b'g', ..] => b'z',
        [letter @ (b'h' | b's' | b'z'), ..] => *letter,
        _ => b'g',
    }
}

impl Event {
    fn new(key: Bytes, (letter, name): Name) -> Event {
        debug_assert_eq!(class_of(name.as_bytes()), letter, "{name}");
        Event { key, name: Bytes::from_static(name.as_bytes()) }
    }

    /// A command has added a consumer to a group of this stream.
    pub(crate) fn of_new_consumer(key: &[u8]) -> Event {
        Event::new(Bytes::copy_from_slice(key), (b't', "xgroup-createconsumer"))
    }
}

/// Which changes are told, as the setting `notify-keyspace-events` says in letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Notices(u16);

/// The state of keys around an entry that changes them.
pub trait Keys {
    /// Whether the key exists after the entry.
    fn exists(&self, key: &[u8]) -> bool;
    /// Whether the entry removes it because its time was over.
    fn has_ended(&self, key: &[u8]) -> bool;
    /// Whether its `expired` event was sent before the entry.
    fn is_announced(&self, key: &[u8]) -> bool;
    /// Whether the entry has created the key.
    fn is_new(&self, key: &[u8]) -> bool;
}

impl Notices {
    /// Reads the letters of the setting.
    ///
    /// # Errors
    /// A letter that Redis does not know, or one for what is not told here.
    pub fn parse(letters: &str) -> Result<Notices, &'static str> {
        let mut chosen = Notices::default();
        for letter in letters.bytes() {
            chosen.0 |= match (letter, LETTERS.iter().position(|known| *known == letter)) {
                (b'A', _) => ALL,
                (b'm', _) => return Err("key miss (m) events are not supported"),
                (_, Some(place)) => 1 << place,
                _ => return Err("Invalid event class character. Use 'Ag$lshzxeKEtdn'."),
            };
        }
        Ok(chosen)
    }

    /// The letters of the setting, in the order of Redis.
    pub fn letters(self) -> String {
        let has_all = self.0 & ALL == ALL;
        let shown = LETTERS.iter().enumerate().filter(|(place, _)| self.0 & 1 << place > 0);
        let shown = shown.filter(|(place, _)| !has_all || ALL & 1 << place == 0).map(|(_, letter)| char::from(*letter));
        has_all.then_some('A').into_iter().chain(shown).collect()
    }

    /// Whether anything is told.
    pub fn tell_anything(self) -> bool {
        self.0 & (ALL | NEW_KEYS) > 0 && self.0 & !(ALL | NEW_KEYS) > 0
    }

    /// The changes that either setting tells.
    pub fn union(self, other: Notices) -> Notices {
        Notices(self.0 | other.0)
    }

    /// Whether this setting tells a message that was made for a wider one.
    pub fn tells(self, message: &Message) -> bool {
        let (letter, event) = match message.channel.strip_prefix(b"__keyevent@") {
            Some(rest) => (b'E', rest.rsplit(|byte| *byte == b':').next().unwrap_or_default()),
            None => (b'K', &message.payload[..]),
        };
        self.has(letter) && self.has(class_of(event))
    }

    /// Whether a region may store the key that a notification names.
    pub fn may_reach(tables: &lc_policy::Tables, region: &str, message: &Message) -> bool {
        let mut parts = message.channel.splitn(2, |byte| *byte == b':');
        let (prefix, rest) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let key = if prefix.starts_with(b"__keyevent@") { &message.payload[..] } else { rest };
        tables.may_hold(region, &crate::shard_route::stored_in(message.database, key))
    }

    /// Whether `expired` events are sent.
    pub fn tell_expired(self) -> bool {
        self.tell_anything() && self.has(EXPIRED.0)
    }

    /// Whether `new` events are sent.
    pub fn tell_new(self) -> bool {
        self.tell_anything() && self.has(NEW.0)
    }

    /// The messages about a key that has expired.
    pub fn of_expired(self, key: &Bytes) -> Vec<Message> {
        let mut messages = Vec::new();
        self.add(&Event::new(key.clone(), EXPIRED), &mut messages);
        messages
    }

    /// The messages about keys that were evicted from a cache table.
    pub fn of_evicted(self, keys: &[Bytes]) -> Vec<Message> {
        let mut messages = Vec::new();
        keys.iter().for_each(|key| self.add(&Event::new(key.clone(), (b'e', "evicted")), &mut messages));
        messages
    }

    /// The messages about an entry that was applied. `events` are those of its commands, if this node has run them.
    pub fn of_entry(self, entry: &Entry, events: Option<Vec<Event>>, keys: &dyn Keys) -> Vec<Message> {
        let (mut expired, mut created, mut messages) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for op in &entry.ops {
            // The same entry may set the key again.
            if let Op::Delete { key, .. } = op
                && keys.has_ended(key)
                && expired.insert(key)
                && !keys.is_announced(key)
            {
                self.add(&Event::new(key.clone(), EXPIRED), &mut messages);
            }
        }
        let events = events.or_else(|| stored::events_in(&entry.ops));
        for event in events.unwrap_or_else(|| events_of_ops(&entry.ops, entry.hlc, &|key| keys.exists(key))) {
            let is_deletion = event.name == DEL.1;
            if !is_deletion && keys.is_new(&event.key) && created.insert(event.key.clone()) {
                self.add(&Event::new(event.key.clone(), NEW), &mut messages);
            }
            if !is_deletion || !expired.contains(&event.key) {
                self.add(&event, &mut messages);
            }
        }
        messages
    }

    fn add(self, Event { key, name }: &Event, messages: &mut Vec<Message>) {
        if !self.has(class_of(name)) || !KeyClass::of(key).is_notified() {
            return;
        }
        let number = number_of(key);
        let key = Bytes::copy_from_slice(&client_key(&key[prefix(number).len()..]));
        let mut add = |channel: Vec<u8>, payload| {
            messages.push(Message { is_sharded: false, channel: channel.into(), payload, database: number });
        };
        if self.has(b'K') {
            add([format!("__keyspace@{number}__:").as_bytes(), &key].concat(), name.clone());
        }
        if self.has(b'E') {
            add([format!("__keyevent@{number}__:").as_bytes(), name].concat(), key);
        }
    }

    fn has(self, letter: u8) -> bool {
        LETTERS.iter().position(|known| *known == letter).is_some_and(|place| self.0 & 1 << place > 0)
    }
}

/// The events that ops show by themselves. `exists` tells whether a key exists after them.
pub(crate) fn events_of_ops(ops: &[Op], hlc: Hlc, exists: &dyn Fn(&[u8]) -> bool) -> Vec<Event> {
    let (mut known, mut events) = (BTreeSet::new(), Vec::new());
    let mut add = |key: &Bytes, name: Name| {
        if known.insert((key.clone(), name)) {
            events.push(Event::new(key.clone(), name));
        }
    };
    for (at, op) in ops.iter().enumerate() {
        let Some(key) = op.key() else { continue };
        let has_expired = ops.get(at + 1).is_some_and(|next| crate::field_expiry::removes_expired(op, next));
        has_expired.then_some((b'h', "hexpired")).or_else(|| event_of(op, hlc)).into_iter().for_each(|it| add(key, it));
        if let Op::Put { expires_ms: Some(_), .. } | Op::PutOver { expires_ms: Some(_), .. } = op {
            add(key, EXPIRE);
        }
    }
    let removals = ops.iter().filter(|op| matches!(op, Op::Delete { .. } | Op::Remove { .. } | Op::RemoveSpan { .. }));
    let removals = removals.filter(|op| crate::CopyMarker::of(op).is_none());
    removals.filter_map(Op::key).filter(|key| !exists(key)).for_each(|key| add(key, DEL));
    events
}

/// The letter of an op's kind, and the name that Redis has for the change.
fn event_of(op: &Op, hlc: Hlc) -> Option<(u8, &'static str)> {
    if let Some(change) = crate::json::Change::of(op) {
        return Some((b'd', change.action.event()));
    }
    Some(match op {
        _ if crate::is_bookkeeping(op) => return None,
        Op::Put { at, value, .. } if at.kind == Kind::FieldExpiry && crate::field_expiry::time_of(value).is_none() => {
            (b'h', "hpersist")
        }
        Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } => match at.kind {
            Kind::String => (b'$', "set"),
            Kind::Hash => (b'h', "hset"),
            Kind::Set => (b's', "sadd"),
            Kind::Sorted => (b'z', "zadd"),
            Kind::List => (b'l', put_in_list(at, hlc)),
            Kind::Stream => (b't', "xadd"),
            Kind::Bits => (b'$', "setbit"),
            Kind::Registers => (b'$', "pfadd"),
            Kind::FieldExpiry => (b'h', "hexpire"),
            Kind::Group | Kind::Quota | Kind::Map | Kind::Json => return None,
        },
        Op::Add { at, .. } => match at.kind {
            Kind::Hash => (b'h', "hincrby"),
            Kind::Sorted => (b'z', "zincr"),
            _ => (b'$', "incrby"),
        },
        Op::Remove { at, .. } => match at.kind {
            Kind::Hash => (b'h', "hdel"),
            Kind::Set => (b's', "srem"),
            Kind::Sorted => (b'z', "zrem"),
            Kind::List => (b'l', "lrem"),
            Kind::Stream => (b't', "xdel"),
            Kind::String | Kind::Group | Kind::Bits | Kind::Registers | Kind::FieldExpiry => return None,
            Kind::Quota | Kind::Map | Kind::Json => return None,
        },
        Op::RemoveSpan { kind: Kind::List, .. } => (b'l', "ltrim"),
        Op::RemoveSpan { kind: Kind::Stream, .. } => (b't', "xtrim"),
        Op::Expire { at_ms: Some(_), .. } => EXPIRE,
        Op::Expire { at_ms: None, .. } => (b'g', "persist"),
        Op::RemoveSpan { .. }
        | Op::Delete { .. }
        | Op::Clear { .. }
        | Op::Withheld { .. }
        | Op::Answered { .. }
        | Op::Anchor { .. }
        | Op::Note(_) => {
            return None;
        }
    })
}

fn put_in_list(at: &Address, hlc: Hlc) -> &'static str {
    match pushed_at(&at.field, hlc) {
        Some(End::Left) => "lpush",
        Some(End::Right) => "rpush",
        None => "lset",
    }
}

/// The letters of the setting, in the order in which Redis shows them: the kinds of changes, then the two kinds of channels.
const LETTERS: &[u8; 13] = b"g$lshzxetdnKE";
const ALL: u16 = (1 << 10) - 1;
const NEW_KEYS: u16 = 1 << 10;
const NEW: Name = (b'n', "new");
const DEL: Name = (b'g', "del");
const EXPIRED: (u8, &str) = (b'x', "expired");
const EXPIRE: (u8, &str) = (b'g', "expire");

#[cfg(test)]
mod tests {
    use super::{Keys, Notices};
    use crate::testing::Replica;

    #[test]
    fn letters_are_shown_as_redis_shows_them() {
        let shown = |letters| Notices::parse(letters).map(Notices::letters);
        assert_eq!(shown("KEA"), Ok("AKE".to_owned()));
        assert_eq!(shown("Ex$g"), Ok("g$xE".to_owned()));
        assert_eq!(shown(""), Ok(String::new()));
        for letters in ["K?", "Km"] {
            assert!(shown(letters).is_err(), "{letters}");
        }
        assert!(!Notices::parse("KE").unwrap().tell_anything() && !Notices::parse("A").unwrap().tell_anything());
    }

    struct After {
        exists: bool,
    }

    impl Keys for After {
        fn exists(&self, _key: &[u8]) -> bool {
            self.exists
        }

        fn has_ended(&self, _key: &[u8]) -> bool {
            false
        }

        fn is_announced(&self, _key: &[u8]) -> bool {
            false
        }

        fn is_new(&self, _key: &[u8]) -> bool {
            false
        }
    }

    /// The messages about the last write.
    fn told(letters: &str, lines: &[&str]) -> Vec<String> {
        let mut paris = Replica::new(1);
        for line in lines {
            paris.run(line);
        }
        let last = paris.journal.last().cloned().expect("a write");
        let after = After { exists: paris.run("EXISTS a") == "1" };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let messages = Notices::parse(letters).unwrap().of_entry(&last, None, &after);
        messages.iter().map(|message| format!("{} {}", text(&message.channel), text(&message.payload))).collect()
    }

    #[test]
    fn each_change_has_the_name_that_redis_gives_it() {
        for (lines, events) in [
            (&["SET a 1 EX 100"][..], &["set", "expire"][..]),
            (&["SET a 1", "INCR a"], &["incrby"]),
            (&["HSET a f 1 g 2"], &["hset"]),
            (&["RPUSH a 1 2"], &["rpush"]),
            (&["LPUSH a 1"], &["lpush"]),
            (&["RPUSH a 1 2", "LSET a 0 x"], &["lset"]),
            (&["SADD a 1", "SREM a 1"], &["srem", "del"]),
            (&["ZADD a 1 x"], &["zadd"]),
            (&["XADD a * f v"], &["xadd"]),
            (&["SET a 1", "DEL a"], &["del"]),
            (&["SET a 1 EX 100", "PERSIST a"], &["persist"]),
        ] {
            let events: Vec<String> = events.iter().map(|event| format!("__keyspace@0__:a {event}")).collect();
            assert_eq!(told("KA", lines), events, "{lines:?}");
        }
    }

    #[test]
    fn only_what_was_asked_for_is_told_and_databases_have_channels_of_their_own() {
        assert_eq!(told("E$", &["SELECT 3", "SET a 1"]), ["__keyevent@3__:set a"]);
        assert_eq!(told("KEl", &["SET a 1"]), [""; 0]);
        assert_eq!(told("EA", &["WITH ID x SET a 1"]), ["__keyevent@0__:set a"], "the note of the id is no record");
    }
}
