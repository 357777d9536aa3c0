//! Stranded writes: writes that a primary acknowledged and a failover then discarded. Operators list, replay or drop
//! them. Every region that holds a table has the same list for it.

pub(crate) mod listing;
pub(crate) mod readable;

use std::sync::Arc;

use bytes::Bytes;
use lc_core::Hlc;
use lc_crdt::{Address, Entry, Kind, Number, Op, score_of_value};
use lc_db::json::{Assembly, Change};
use lc_db::{ConsistencyOverride, CopyMarker, End, Reply, pushed_at};
use lc_policy::{Ack, KeyClass, Read, stranded_key};
use serde_json::{Value, json};

use super::removed_region::line;
use crate::admin::{Refusal, RefusalKind};
use crate::{Asked, ClientInfo, Connection, Node};

impl Node {
    /// Executes a stranded write again, on the current primary. If it would replace a later value, nothing of it is done and it stays on the
    /// list, unless `body` has `"over": true`. With `"check": true` it only reports what would be left out.
    pub async fn replay_stranded(self: &Arc<Node>, table: &str, id: &str, body: &Value) -> Result<Value, Refusal> {
        let entry = self.stranded_write(table, id).await.and_then(replayable).map(Assembly::completed)?;
        let was_retried = self.read_records(|member| member.was_retried_by_client(&entry));
        if was_retried.map_err(Refusal::unavailable)? && body["check"] != true {
            self.drop_stranded(table, id).await?;
            return Ok(json!({ "id": id, "table": table, "replayed": 0, "left_out": [], "retried": true }));
        }
        let over = body["over"].as_bool().unwrap_or(false);
        let (mut commands, mut left_out, mut client_id) = (Vec::new(), Vec::new(), None);
        let ends_copy = entry.ops.iter().any(|op| CopyMarker::of(op).is_some());
        for op in entry.ops.iter().filter(|op| !lc_db::is_bookkeeping(op)) {
            if let Some((mark, given)) = op.key().and_then(|key| Some((key, lc_policy::id_of_mark(key)?))) {
                // The client's own id goes with the write: if the client repeats the request as well, it counts once.
                let marked_key = mark.slice(..mark.len() - lc_policy::mark_of(b"", given).len());
                client_id = Some((Bytes::copy_from_slice(given), marked_key));
                continue;
            }
            let later = self.read_records(|member| member.has_later(op, &entry));
            if !over && later.map_err(Refusal::unavailable)? {
                left_out.extend(line(op));
            } else if ends_copy || changes_place(op, entry.hlc) || matches!(op, Op::Clear { .. }) {
                // The end of a RENAME would only delete its source. No command names an element of a list by its place.
                left_out.extend(line(op));
            } else {
                commands.extend(command_of(op, entry.hlc));
            }
        }
        if ends_copy {
            left_out.iter_mut().for_each(|operation| operation["part_of_copy"] = true.into());
        }
        if body["check"] == true {
            return Ok(json!({ "id": id, "table": table, "replayed": 0, "left_out": left_out, "checked": true }));
        }
        if !left_out.is_empty() {
            return Ok(json!({ "id": id, "table": table, "replayed": 0, "left_out": left_out }));
        }
        let replayed = commands.len();
        let mut connection = self.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        let with_id = match (commands.as_slice(), client_id) {
            ([words], None) => Some((format!("stranded-{id}").into(), words.clone())),
            ([words], Some((client_id, key))) if words[1] == key => Some((client_id, words.clone())),
            // The script's first key finds the client's id, whatever the order of the commands. It reaches no internal key.
            ([_, ..], Some((client_id, key))) => {
                let of_client: Vec<_> =
                    commands.iter().filter(|words| KeyClass::of(&words[1]).is_client_data()).cloned().collect();
                Some((client_id, as_script(key, &of_client)))
            }
            _ => None,
        };
        let reply = match with_id {
            Some((request_id, words)) => {
                let with = [Bytes::from_static(b"WITH"), Bytes::from_static(b"ID"), request_id];
                let answered = connection.call(&[with.as_slice(), &words].concat(), Asked::default()).await;
                answered.map(|answered| answered.reply)
            }
            None if commands.is_empty() => Ok(Reply::OK),
            None => connection.transact(&commands).await,
        };
        match reply.unwrap_or_else(Reply::Error) {
            Reply::Error(error) => return Err(Refusal::unavailable(format!("{}: {error}", error.code()))),
            Reply::Array(replies) => {
                if let Some(Reply::Error(error)) = replies.iter().find(|reply| matches!(reply, Reply::Error(_))) {
                    return Err(Refusal::conflict(format!("{}: {error}", error.code())));
                }
            }
            _ => {}
        }
        self.drop_stranded(table, id).await?;
        Ok(json!({ "id": id, "table": table, "replayed": replayed, "left_out": left_out }))
    }

    /// Forgets a stranded write.
    pub async fn drop_stranded(self: &Arc<Node>, table: &str, id: &str) -> Result<Value, Refusal> {
        self.check_holds(table)?;
        let words = [b"HDEL".to_vec(), stranded_key(table), id.as_bytes().to_vec()];
        match self.of_notes(&words).await? {
            Reply::Int(0) => Err(no_such_write(table, id)),
            _ => Ok(json!({ "id": id, "table": table })),
        }
    }

    async fn stranded_write(self: &Arc<Node>, table: &str, id: &str) -> Result<Entry, Refusal> {
        self.check_holds(table)?;
        let words = [b"HGET".to_vec(), stranded_key(table), id.as_bytes().to_vec()];
        match self.of_notes(&words).await? {
            Reply::Bulk(bytes) => {
                let entry = Entry::decode(bytes).map_err(Refusal::unavailable)?;
                let is_hidden = !listing::may_show(&self.tables(), &self.config.region, &entry);
                match is_hidden || self.was_applied_by_retry(&entry)? {
                    true => Err(no_such_write(table, id)),
                    false => Ok(entry),
                }
            }
            _ => Err(no_such_write(table, id)),
        }
    }

    fn was_applied_by_retry(&self, stranded: &Entry) -> Result<bool, Refusal> {
        self.read_records(|member| member.counts_after_all(stranded)).map_err(Refusal::unavailable)
    }

    pub(in crate::admin) async fn of_notes(self: &Arc<Node>, words: &[Vec<u8>]) -> Result<Reply, Refusal> {
        let mut connection: Connection =
            self.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        let words: Vec<Bytes> = words.iter().cloned().map(Bytes::from).collect();
        // Every region may write these notes, whatever the table's dials ask of its records.
        let asked = Asked {
            overrides: ConsistencyOverride { read: Some(Read::Session), ack: Some(Ack::Local) },
            ..Asked::default()
        };
        match connection.call(&words, asked).await.map(|answered| answered.reply).unwrap_or_else(Reply::Error) {
            Reply::Error(error) => Err(Refusal::unavailable(format!("{}: {error}", error.code()))),
            reply => Ok(reply),
        }
    }
}

fn replayable(entry: Entry) -> Result<Entry, Refusal> {
    if entry.ops.iter().filter_map(Op::key).any(|key| KeyClass::of(key) == KeyClass::Sql) {
        let why = "a SQL transaction cannot be replayed, because that would bypass its indexes and constraints; \
            run its statements again, and drop this write";
        return Err(Refusal::new(RefusalKind::Conflict, why));
    }
    Ok(entry)
}

fn no_such_write(table: &str, id: &str) -> Refusal {
    Refusal::not_found(format!(
        "table {table:?} has no stranded write {id}: it may have been replayed or dropped already"
    ))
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
fn command_of(op: &Op, hlc: Hlc) -> Option<Vec<Bytes>> {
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
