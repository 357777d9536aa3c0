//! The commands that have the effects of a stranded write's ops.

use bytes::Bytes;
use lc_core::Hlc;
use lc_crdt::{Address, Kind, Number, Op, score_of_value};
use lc_db::json::Change;
use lc_db::{End, pushed_at};

/// One `EVAL` that runs these commands; the second word of each is its key. An id is stored beside `first_key`. The reply
/// is `OK`, or an array of `array_length` of them.
pub(super) fn as_script(first_key: Bytes, commands: &[Vec<Bytes>], array_length: Option<usize>) -> Vec<Bytes> {
    const RUN: &str = "local at, ok = 1, redis.status_reply('OK') \
        while at <= #ARGV do local last = at + ARGV[at] redis.call(unpack(ARGV, at + 1, last)) at = last + 1 end";
    let script = match array_length {
        Some(length) => format!("{RUN} local all = {{}} for at = 1, {length} do all[at] = ok end return all"),
        None => format!("{RUN} return ok"),
    };
    let count = |count: usize| Bytes::from(count.to_string());
    let mut words = vec![Bytes::from_static(b"EVAL"), script.into(), count(1 + commands.len()), first_key];
    words.extend(commands.iter().map(|command| command[1].clone()));
    for command in commands {
        words.push(count(command.len()));
        words.extend(command.iter().cloned());
    }
    words
}

/// Whether an op changes an element of a list or a JSON array that was there before.
pub(super) fn changes_place(op: &Op, hlc: Hlc) -> bool {
    if let Some(change) = Change::of(op) {
        return change.command().is_none();
    }
    match op {
        Op::Put { at, .. } => at.kind == Kind::List && pushed_at(&at.field, hlc).is_none(),
        Op::Remove { at, .. } => at.kind.is_ordered(),
        Op::RemoveSpan { .. } => true,
        _ => false,
    }
}

/// The command that does what an op with this stamp did; `None`: it changed nothing here.
pub(super) fn command_of(op: &Op, hlc: Hlc) -> Option<Vec<Bytes>> {
    if let Some(change) = Change::of(op) {
        return change.command();
    }
    let words = |words: &[&[u8]]| Some(words.iter().map(|word| Bytes::copy_from_slice(word)).collect());
    match op {
        Op::Put { at, value, expires_ms, .. }
        | Op::PutOver { at, value, expires_ms, .. }
        | Op::Collapse { at, value, expires_ms, .. } => match at.kind {
            Kind::String => match expires_ms {
                Some(at_ms) => words(&[b"SET", &at.key, value, b"PXAT", at_ms.to_string().as_bytes()]),
                None => words(&[b"SET", &at.key, value]),
            },
            Kind::Hash => words(&[b"HSET", &at.key, &at.field, value]),
            Kind::List => match pushed_at(&at.field, hlc)? {
                End::Left => words(&[b"LPUSH", &at.key, value]),
                End::Right => words(&[b"RPUSH", &at.key, value]),
            },
            Kind::Stream => entry_command(at, value),
            // Entries that a group has given out are not given out again.
            Kind::Group | Kind::Quota | Kind::Map | Kind::Json => None,
            Kind::Bits | Kind::Registers | Kind::FieldExpiry => lc_db::command_of_patch(op),
            Kind::Set => words(&[b"SADD", &at.key, &at.field]),
            Kind::Sorted => {
                let score = score_of_value(value);
                words(&[b"ZADD", &at.key, score.to_string().as_bytes(), &at.field])
            }
        },
        Op::Add { at, added } => {
            let (by, is_whole) = match added.after.minus(added.before) {
                Number::Int(by) => (by.to_string(), true),
                Number::Float(by) => (by.to_string(), false),
                Number::Decimal(by) => (by.to_string(), false),
            };
            let by = by.as_bytes();
            match (at.kind, is_whole) {
                (Kind::String, true) => words(&[b"INCRBY", &at.key, by]),
                (Kind::String, false) => words(&[b"INCRBYFLOAT", &at.key, by]),
                (Kind::Hash, true) => words(&[b"HINCRBY", &at.key, &at.field, by]),
                (Kind::Hash, false) => words(&[b"HINCRBYFLOAT", &at.key, &at.field, by]),
                (Kind::Sorted, _) => words(&[b"ZINCRBY", &at.key, by, &at.field]),
                _ => None, // No other kind has increments.
            }
        }
        Op::Remove { at, .. } => removal(at),
        Op::Delete { key, .. } => words(&[b"DEL", key]),
        Op::Expire { key, at_ms: Some(at_ms) } => words(&[b"PEXPIREAT", key, at_ms.to_string().as_bytes()]),
        Op::Expire { key, at_ms: None } => words(&[b"PERSIST", key]),
        Op::RemoveSpan { .. }
        | Op::Clear { .. }
        | Op::Withheld { .. }
        | Op::Answered { .. }
        | Op::Anchor { .. }
        | Op::Note(_) => None,
    }
}

/// The command that adds an entry to a stream. It gets a new id: later ones may be there by now.
fn entry_command(at: &Address, value: &Bytes) -> Option<Vec<Bytes>> {
    let begin = [Bytes::from_static(b"XADD"), at.key.clone(), Bytes::from_static(b"*")];
    Some(begin.into_iter().chain(lc_db::texts_of_entry(value.clone())).collect())
}

fn removal(at: &Address) -> Option<Vec<Bytes>> {
    let command: &'static [u8] = match at.kind {
        Kind::String => return Some(vec![Bytes::from_static(b"DEL"), at.key.clone()]),
        Kind::List | Kind::Stream | Kind::Group | Kind::Bits | Kind::Registers | Kind::FieldExpiry | Kind::Quota => {
            return None;
        }
        Kind::Map | Kind::Json => return None,
        Kind::Hash => b"HDEL",
        Kind::Set => b"SREM",
        Kind::Sorted => b"ZREM",
    };
    Some(vec![Bytes::from_static(command), at.key.clone(), at.field.clone()])
}

#[cfg(test)]
mod tests {
    use lc_core::Hlc;
    use lc_crdt::{Added, Address, Kind, Number, Op};

    use super::command_of;

    #[test]
    fn each_op_becomes_the_command_that_does_the_same() {
        let cell = |kind| Address { key: "k".into(), kind, field: "f".into() };
        let put = |kind, value: &'static [u8], expires_ms| Op::Put {
            at: cell(kind),
            value: value.into(),
            expires_ms,
            resets: Vec::new(),
        };
        let add =
            |kind, after| Op::Add { at: cell(kind), added: Added { before_seq: 0, before: Number::Int(3), after } };
        for (op, right) in [
            (put(Kind::String, b"v", None), "SET k v"),
            (put(Kind::String, b"v", Some(7)), "SET k v PXAT 7"),
            (put(Kind::Hash, b"v", None), "HSET k f v"),
            (put(Kind::Set, b"", None), "SADD k f"),
            (put(Kind::Sorted, &const { 2.5_f64.to_le_bytes() }, None), "ZADD k 2.5 f"),
            (add(Kind::String, Number::Int(5)), "INCRBY k 2"),
            (add(Kind::Hash, Number::Int(2)), "HINCRBY k f -1"),
            (add(Kind::Sorted, Number::Float(3.5)), "ZINCRBY k 0.5 f"),
            (Op::Remove { at: cell(Kind::Set), resets: Vec::new() }, "SREM k f"),
            (Op::Expire { key: "k".into(), at_ms: None }, "PERSIST k"),
        ] {
            let words = command_of(&op, Hlc(9)).expect("a command");
            let text = words.iter().map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ");
            assert_eq!(text, right);
        }
    }
}
