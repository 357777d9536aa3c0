//! Executes a stranded write again, as the commands that have its effects.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Hlc, Level};
use lc_crdt::{Address, Entry, Kind, Number, Op, score_of_value};
use lc_db::json::{Assembly, Change};
use lc_db::{CopyMarker, End, Reply, pushed_at};
use lc_member::{Member, ReplayHistory, ReplayedWrite};
use lc_policy::{KeyClass, mark_of};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Node;
use crate::admin::Refusal;
use crate::admin::stranded::removed_region::line;
use crate::request::conditional_write::ConditionalWrite;

/// One attempt at an operator's request to replay a write.
#[derive(Serialize, Deserialize)]
pub(crate) struct Replay {
    /// The write's id.
    pub id: String,
    /// Whether it may replace later values.
    pub over: bool,
    /// Whether to report only what would be left out.
    pub check: bool,
    /// Whether the counters that it increments must be unchanged too. Only then may a later replay replace them.
    pub watches_counters: bool,
}

/// The result of an attempt.
#[derive(Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// The body of the response.
    pub response: Value,
    /// Whether nothing was executed because a key changed after its check. Another attempt may succeed.
    pub has_raced: bool,
}

impl From<Value> for Outcome {
    fn from(response: Value) -> Outcome {
        Outcome { response, has_raced: false }
    }
}

impl Replay {
    /// Executes all of the write in this shard, or nothing. If the future is dropped, it may still be executed.
    pub(crate) async fn run(mut self, node: &Arc<Node>, entry: Entry) -> Result<Outcome, Refusal> {
        let entry = Assembly::completed(entry);
        let mut foreign = foreign_operations(node, &entry);
        if !foreign.is_empty() {
            foreign.iter_mut().for_each(|operation| operation["in_other_shard"] = true.into());
            return Ok(json!({ "replayed": 0, "left_out": foreign }).into());
        }
        let mut write = ConditionalWrite::watch(node, &self.watched_keys(&entry));
        if self.watches_counters && !matching(node, &entry, ReplayHistory::would_add_to_later)?.is_empty() {
            self.watches_counters = false;
            write = ConditionalWrite::watch(node, &self.watched_keys(&entry));
        }
        let was_retried = node.read_records(|member| {
            Ok::<_, lc_db::Error>(member.was_retried_by_client(&entry)? || member.counts_after_all(&entry)?)
        });
        if was_retried.map_err(Refusal::unavailable)? && !self.check {
            return Ok(json!({ "replayed": 0, "left_out": [], "retried": true }).into());
        }
        let commands: Vec<_> = effects(&entry).filter_map(|op| command_of(op, entry.hlc)).collect();
        let Some(request) = self.request(node, &entry, &commands) else {
            return Ok(self.skipped(left_out(node, &entry, !self.over)?));
        };
        // An earlier attempt may have been executed without its acknowledgements. This one only waits for them.
        let was_executed = node.read_records(|member| ReplayHistory::dot_of_reply(member, &request.reply_key));
        let was_executed = was_executed.map_err(Refusal::unavailable)?.is_some() && request.has_own_id;
        let left_out = left_out(node, &entry, !self.over && !was_executed)?;
        if self.check || !left_out.is_empty() {
            return Ok(self.skipped(left_out));
        }
        if !was_executed {
            let replayed = ReplayedWrite { hlc: entry.hlc, hides_increments: !self.watches_counters };
            node.replays.lock().begin(request.reply_key, replayed);
        }
        let replies = match write.execute(request.id, &request.commands).await.unwrap_or_else(Reply::Error) {
            Reply::NilArray => {
                let left_out: Vec<_> = effects(&entry).filter_map(line).collect();
                return Ok(Outcome { has_raced: true, ..self.skipped(left_out) });
            }
            Reply::Array(replies) => replies,
            Reply::Error(error) => return Err(Refusal::unavailable(format!("{}: {error}", error.code()))),
            _ => Vec::new(),
        };
        match replies.iter().find(|reply| matches!(reply, Reply::Error(_))) {
            Some(Reply::Error(error)) => Err(Refusal::conflict(format!("{}: {error}", error.code()))),
            _ => Ok(json!({ "replayed": commands.len(), "left_out": [] }).into()),
        }
    }

    fn skipped(&self, left_out: Vec<Value>) -> Outcome {
        let mut response = json!({ "replayed": 0, "left_out": left_out });
        if self.check {
            response["checked"] = true.into();
        }
        response.into()
    }

    /// The keys that must not change between their check and the write. Busy queues and counters are not among them.
    fn watched_keys(&self, entry: &Entry) -> BTreeSet<Bytes> {
        let is_watched = |op: &&Op| match op {
            Op::Add { .. } => self.watches_counters,
            Op::Put { at, .. } if matches!(at.kind, Kind::List | Kind::Stream | Kind::Registers) => false,
            _ => !self.over,
        };
        effects(entry).filter(is_watched).filter_map(Op::key).cloned().collect()
    }

    /// `None` if there are no commands.
    fn request(&self, node: &Node, entry: &Entry, commands: &[Vec<Bytes>]) -> Option<Request> {
        let first_key = &commands.first()?[1];
        let Some((reply_key, id)) = entry.ops.iter().find_map(client_id) else {
            let id = Bytes::from(format!("stranded-{}", self.id));
            let (reply_key, commands) = (mark_of(first_key, &id), commands.to_vec());
            let takes_id = commands.len() == 1 || node.tables().level() >= Level::LIFECYCLE;
            return Some(Request { id: takes_id.then_some(id), has_own_id: true, reply_key, commands });
        };
        // The client's own id goes with the write: if the client repeats the request as well, it counts once.
        let key = reply_key.slice(..reply_key.len() - mark_of(b"", id).len());
        let command = match commands {
            [words] if *first_key == key => words.clone(),
            // The script's first key finds the client's id, whatever the order of the commands. It reaches no internal key.
            _ => {
                let of_client = commands.iter().filter(|words| KeyClass::of(&words[1]).is_client_data());
                as_script(key, &of_client.cloned().collect::<Vec<_>>())
            }
        };
        let id = Some(Bytes::copy_from_slice(id));
        Some(Request { id, has_own_id: false, reply_key: reply_key.to_vec(), commands: vec![command] })
    }
}

/// The atomic request that replays a write.
struct Request {
    id: Option<Bytes>,
    /// Whether the id is not the client's.
    has_own_id: bool,
    /// The key under which the reply is stored.
    reply_key: Vec<u8>,
    commands: Vec<Vec<Bytes>>,
}

/// The key of the reply that an op has stored for a client's id, and that id.
fn client_id(op: &Op) -> Option<(&Bytes, &[u8])> {
    op.key().filter(|_| !lc_db::is_bookkeeping(op)).and_then(|key| Some((key, lc_policy::id_of_mark(key)?)))
}

/// The ops that a replay must repeat.
fn effects(entry: &Entry) -> impl Iterator<Item = &Op> {
    entry.ops.iter().filter(|op| !lc_db::is_bookkeeping(op) && client_id(op).is_none())
}

type Comparison = fn(&mut ReplayHistory, &Member, &Op, &Entry) -> Result<bool, lc_member::Error>;

/// The positions among the [`effects`] for which a comparison with this node's records holds.
fn matching(node: &Node, entry: &Entry, holds: Comparison) -> Result<BTreeSet<usize>, Refusal> {
    let mut found = BTreeSet::new();
    for (at, op) in effects(entry).enumerate() {
        let is_match = node.read_records(|member| holds(&mut node.replays.lock(), member, op, entry));
        found.extend(is_match.map_err(Refusal::unavailable)?.then_some(at));
    }
    Ok(found)
}

/// The operations that prevent a replay.
fn left_out(node: &Node, entry: &Entry, keeps_later: bool) -> Result<Vec<Value>, Refusal> {
    let later = if keeps_later { matching(node, entry, ReplayHistory::would_overwrite)? } else { BTreeSet::new() };
    // The end of a RENAME would only delete its source. No command names an element of a list by its place.
    let ends_copy = entry.ops.iter().any(|op| CopyMarker::of(op).is_some());
    let has_no_command = |op| ends_copy || changes_place(op, entry.hlc) || matches!(op, Op::Clear { .. });
    let ops = effects(entry).enumerate().filter(|(at, op)| later.contains(at) || has_no_command(op));
    let mut left_out: Vec<Value> = ops.filter_map(|(_, op)| line(op)).collect();
    if ends_copy {
        left_out.iter_mut().for_each(|operation| operation["part_of_copy"] = true.into());
    }
    Ok(left_out)
}

fn foreign_operations(node: &Node, entry: &Entry) -> Vec<Value> {
    let Some(shard) = node.shard() else { return Vec::new() };
    let is_foreign = |key: &Bytes| KeyClass::of(key).is_client_data() && !shard.owns(key);
    entry.ops.iter().filter(|op| op.key().is_some_and(is_foreign)).filter_map(line).collect()
}

/// One `EVAL` that runs these commands; the second word of each is its key. An id is stored beside `first_key`.
fn as_script(first_key: Bytes, commands: &[Vec<Bytes>]) -> Vec<Bytes> {
    const SCRIPT: &str = "local at = 1 \
        while at <= #ARGV do local last = at + ARGV[at] redis.call(unpack(ARGV, at + 1, last)) at = last + 1 end \
        return redis.status_reply('OK')";
    let count = |count: usize| Bytes::from(count.to_string());
    let mut words = vec![Bytes::from_static(b"EVAL"), Bytes::from_static(SCRIPT.as_bytes())];
    words.extend([count(1 + commands.len()), first_key]);
    words.extend(commands.iter().map(|command| command[1].clone()));
    for command in commands {
        words.push(count(command.len()));
        words.extend(command.iter().cloned());
    }
    words
}

/// Whether an op changes an element of a list or a JSON array that was there before.
fn changes_place(op: &Op, hlc: Hlc) -> bool {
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
