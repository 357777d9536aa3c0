//! Executes a stranded write again, as the commands that have its effects.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use lc_api::stranded_operations::{Operation, ReplayResult};
use lc_core::Level;
use lc_core::wire::Reader;
use lc_crdt::{Entry, Kind, Op};
use lc_db::json::Assembly;
use lc_db::{CopyMarker, Error, Reply};
use lc_member::{Member, ReplayHistory, ReplayedWrite};
use lc_policy::{KeyClass, mark_of};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::commands::{as_script, changes_place, command_of};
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
    /// A [`ReplayResult`]. As JSON, so that its serde code is not compiled in this crate.
    pub response: Value,
    /// Whether nothing was executed because a key changed after its check. Another attempt may succeed.
    pub has_raced: bool,
}

impl From<ReplayResult> for Outcome {
    fn from(result: ReplayResult) -> Outcome {
        Outcome { response: result.into(), has_raced: false }
    }
}

impl Replay {
    /// Executes all of the write in this shard, or nothing. If the future is dropped, it may still be executed.
    pub(crate) async fn run(mut self, node: &Arc<Node>, entry: Entry) -> Result<Outcome, Refusal> {
        let entry = Assembly::completed(entry);
        let mut foreign = foreign_operations(node, &entry);
        if !foreign.is_empty() {
            foreign.iter_mut().for_each(|operation| operation.in_other_shard = true);
            return Ok(ReplayResult { left_out: foreign, ..ReplayResult::default() }.into());
        }
        let mut write = ConditionalWrite::watch(node, &self.watched_keys(&entry));
        if self.watches_counters && !matching(node, &entry, ReplayHistory::would_add_to_later)?.is_empty() {
            self.watches_counters = false;
            write = ConditionalWrite::watch(node, &self.watched_keys(&entry));
        }
        let was_retried = node.read_records(|member| {
            Ok::<_, Error>(member.was_retried_by_client(&entry)? || member.counts_after_all(&entry)?)
        });
        if was_retried.map_err(Refusal::unavailable)? && !self.check {
            return Ok(ReplayResult { retried: true, ..ReplayResult::default() }.into());
        }
        let commands: Vec<_> = effects(&entry).filter_map(|op| command_of(op, entry.hlc)).collect();
        let Some(request) = self.request(node, &entry, &commands) else {
            return Ok(self.skipped(obstacles(node, &entry, !self.over)?));
        };
        // An earlier attempt may have been executed without its acknowledgements. This one only waits for them.
        let reply_dot = |member: &Member| ReplayHistory::dot_of_reply(member, &request.reply_key);
        let was_executed = request.has_own_id && node.read_records(reply_dot).map_err(Refusal::unavailable)?.is_some();
        let mut left_out = if was_executed { Vec::new() } else { failing(node, &entry)? };
        if left_out.is_empty() {
            left_out = obstacles(node, &entry, !self.over && !was_executed)?;
        }
        if self.check || !left_out.is_empty() {
            return Ok(self.skipped(left_out));
        }
        if !was_executed {
            let replayed = ReplayedWrite { hlc: entry.hlc, hides_increments: !self.watches_counters };
            node.replays.lock().begin(request.reply_key, replayed);
        }
        let reply = write.execute(request.id, &request.commands, request.is_one_command).await;
        let all = || effects(&entry).filter_map(line).collect();
        let replies = match reply.unwrap_or_else(Reply::Error) {
            Reply::NilArray => return Ok(Outcome { has_raced: true, ..self.skipped(all()) }),
            Reply::Array(replies) => replies,
            reply @ Reply::Error(Error::WrongType) => vec![reply],
            Reply::Error(error) => return Err(Refusal::unavailable(format!("{}: {error}", error.code()))),
            _ => Vec::new(),
        };
        // A key that is not watched may have changed its type after the check, and a counter may overflow.
        let Some(Reply::Error(error)) = replies.iter().find(|reply| matches!(reply, Reply::Error(_))) else {
            return Ok(ReplayResult { replayed: commands.len(), ..ReplayResult::default() }.into());
        };
        let replayed = replies.iter().filter(|reply| !matches!(reply, Reply::Error(_))).count();
        let error = format!("{}: {error}", error.code());
        Ok(ReplayResult { replayed, left_out: all(), error: Some(error), ..ReplayResult::default() }.into())
    }

    fn skipped(&self, left_out: Vec<Operation>) -> Outcome {
        ReplayResult { left_out, checked: self.check, ..ReplayResult::default() }.into()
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
        let takes_id = node.tables().level() >= Level::LIFECYCLE;
        let Some((reply_key, id, reply)) = entry.ops.iter().find_map(client_id) else {
            let id = Bytes::from(format!("stranded-{}", self.id));
            let (reply_key, is_one_command) = (mark_of(first_key, &id), commands.len() == 1);
            let id = (takes_id || is_one_command).then_some(id);
            return Some(Request { id, has_own_id: true, reply_key, commands: commands.to_vec(), is_one_command });
        };
        // The client's own id goes with the write: if the client repeats the request as well, it counts once.
        let key = reply_key.slice(..reply_key.len() - mark_of(b"", id).len());
        // The retry of a transaction needs one reply for each of its commands.
        let array_length = if let Some(Reply::Array(replies)) = reply { Some(replies.len()) } else { None };
        let (commands, is_one_command) = match array_length {
            None if commands.len() == 1 && *first_key == key => (commands.to_vec(), true),
            Some(length) if commands.len() == length && *first_key == key && takes_id => (commands.to_vec(), false),
            // The script's first key finds the client's id, whatever the order of the commands. It reaches no internal key.
            _ => {
                let of_client = commands.iter().filter(|words| KeyClass::of(&words[1]).is_client_data());
                (vec![as_script(key, &of_client.cloned().collect::<Vec<_>>(), array_length)], true)
            }
        };
        let id = Some(Bytes::copy_from_slice(id));
        Some(Request { id, has_own_id: false, reply_key: reply_key.to_vec(), commands, is_one_command })
    }
}

/// The outcome of a write that must wait for an earlier one.
pub(super) fn held_back(entry: Entry) -> Outcome {
    let left_out = effects(&Assembly::completed(entry)).filter_map(line).collect();
    ReplayResult { left_out, held_back: Some("earlier write".to_owned()), ..ReplayResult::default() }.into()
}

/// The atomic request that replays a write.
struct Request {
    id: Option<Bytes>,
    /// Whether the id is not the client's.
    has_own_id: bool,
    /// The key under which the reply is stored.
    reply_key: Vec<u8>,
    commands: Vec<Vec<Bytes>>,
    /// False for a transaction.
    is_one_command: bool,
}

/// The key of the reply that an op has stored for a client's id, that id, and the reply unless it is erased.
fn client_id(op: &Op) -> Option<(&Bytes, &[u8], Option<Reply>)> {
    let key = op.key().filter(|_| !lc_db::is_bookkeeping(op))?;
    let id = lc_policy::id_of_mark(key)?;
    let (Op::Put { value, .. } | Op::PutOver { value, .. }) = op else { return Some((key, id, None)) };
    Some((key, id, Reply::decode(&mut Reader::new(value.clone())).ok()))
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

/// The operations whose commands would fail. A transaction would still run its other commands.
fn failing(node: &Node, entry: &Entry) -> Result<Vec<Operation>, Refusal> {
    let (now_ms, mut changed, mut failing) = (node.right_ms(), BTreeSet::new(), Vec::new());
    for op in effects(entry) {
        // The write itself may change a key's type.
        if !changed.contains(&op.key()) {
            let fails = node.read_records(|member| lc_member::would_fail(member, op, now_ms));
            failing.extend(fails.map_err(Refusal::unavailable)?.then(|| line(op)).flatten());
        }
        if !matches!(op, Op::Add { .. }) {
            changed.insert(op.key());
        }
    }
    failing.iter_mut().for_each(|operation| operation.has_other_type = true);
    Ok(failing)
}

/// The operations that would replace a later value, or that no command can repeat.
fn obstacles(node: &Node, entry: &Entry, keeps_later: bool) -> Result<Vec<Operation>, Refusal> {
    let later = if keeps_later { matching(node, entry, ReplayHistory::would_overwrite)? } else { BTreeSet::new() };
    // The end of a RENAME would only delete its source. No command names an element of a list by its place.
    let ends_copy = entry.ops.iter().any(|op| CopyMarker::of(op).is_some());
    let has_no_command = |op| ends_copy || changes_place(op, entry.hlc) || matches!(op, Op::Clear { .. });
    let ops = effects(entry).enumerate().filter(|(at, op)| later.contains(at) || has_no_command(op));
    let mut left_out: Vec<Operation> = ops.filter_map(|(_, op)| line(op)).collect();
    if ends_copy {
        left_out.iter_mut().for_each(|operation| operation.part_of_copy = true);
    }
    Ok(left_out)
}

fn foreign_operations(node: &Node, entry: &Entry) -> Vec<Operation> {
    let Some(shard) = node.shard() else { return Vec::new() };
    let is_foreign = |key: &Bytes| KeyClass::of(key).is_client_data() && !shard.owns(key);
    entry.ops.iter().filter(|op| op.key().is_some_and(is_foreign)).filter_map(line).collect()
}
