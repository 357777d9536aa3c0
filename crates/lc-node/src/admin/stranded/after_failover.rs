//! Stranded writes: writes that a primary executed and a failover then discarded. Operators list, replay or drop
//! them. Every region that holds a table has the same list for it.

pub(crate) mod at_primary;
mod commands;
pub(crate) mod listing;
pub(crate) mod readable;
pub(crate) mod replay;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_api::stranded_operations::{Dropped, ReplayResult, Replayed};
use lc_crdt::{Entry, Op};
use lc_db::{ConsistencyOverride, Reply};
use lc_policy::{Ack, Departure, KeyClass, Read, Tables, slot_of, stranded_key};
use serde_json::Value;

use self::at_primary::{Action, Request};
use self::replay::Replay;
use crate::admin::{Refusal, RefusalKind};
use crate::{Asked, ClientInfo, Connection, Node};

impl Node {
    /// Executes a stranded write again, on the current primary. If it would replace a later value, nothing of it is done and it stays on the
    /// list, unless `body` has `"over": true`. With `"check": true` it only reports what would be left out.
    pub async fn replay_stranded(self: &Arc<Node>, table: &str, id: &str, body: &Value) -> Result<Replayed, Refusal> {
        let request = Request { table: table.to_owned(), id: id.to_owned(), action: Action::Replay(body.clone()) };
        let result = ReplayResult::try_from(&request.run(self).await?).map_err(Refusal::unavailable)?;
        Ok(Replayed { id: id.to_owned(), table: table.to_owned(), result })
    }

    /// Forgets a stranded write.
    pub async fn drop_stranded(self: &Arc<Node>, table: &str, id: &str) -> Result<Dropped, Refusal> {
        Request { table: table.to_owned(), id: id.to_owned(), action: Action::Drop }.run(self).await?;
        Ok(Dropped { id: id.to_owned(), table: table.to_owned() })
    }

    async fn stranded_write(self: &Arc<Node>, table: &str, id: &str) -> Result<Entry, Refusal> {
        self.check_holds(table)?;
        let words = [b"HGET".to_vec(), stranded_key(table), id.as_bytes().to_vec()];
        match self.of_notes(&words).await? {
            Reply::Bulk(bytes) => {
                let entry = Entry::decode(bytes).map_err(Refusal::unavailable)?;
                let is_hidden = !listing::may_show(&self.tables(), &self.config.region, &entry);
                match is_hidden || self.is_obsolete_stranded(&entry)? {
                    true => Err(no_such_write(table, id)),
                    false => Ok(entry),
                }
            }
            _ => Err(no_such_write(table, id)),
        }
    }

    /// Whether a retry has applied a listed write, a restore has erased all its keys, or the other half of a split has it.
    fn is_obsolete_stranded(&self, stranded: &Entry) -> Result<bool, Refusal> {
        if stranded.ops.is_empty() || matches!(departure(&self.tables(), stranded), Some((_, Departure::Split))) {
            return Ok(true);
        }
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

/// A [`ReplayResult`], and whether the write can leave the list.
async fn replay_listed(node: &Arc<Node>, table: &str, id: &str, body: &Value) -> Result<(Value, bool), Refusal> {
    let (over, check) = (body["over"] == true, body["check"] == true);
    let mut attempt = 0;
    let response = loop {
        // Each attempt reads the write again, because an erasure may have changed it.
        let entry = node.stranded_write(table, id).await.and_then(replayable)?;
        let keeps_order = attempt == 0 && !over && !check && body["in_order"] != true;
        if keeps_order && listing::has_earlier_append(node, table, id, &entry).await? {
            break replay::held_back(entry).response;
        }
        let replay = Replay { id: id.to_owned(), over, check, watches_counters: attempt < ATTEMPTS / 2 };
        let outcome = match departure(&node.tables(), &entry) {
            Some((slot, Departure::Move)) => replay.run_in_shard_of(node, slot, &entry).await?,
            _ => replay.run(node, entry).await?,
        };
        attempt += 1;
        if !outcome.has_raced || attempt == ATTEMPTS {
            break outcome.response;
        }
        tokio::time::sleep(FIRST_PAUSE * (1 << (attempt - 1))).await;
    };
    let is_done = !check && ReplayResult::try_from(&response).map_err(Refusal::unavailable)?.left_out.is_empty();
    Ok((response, is_done))
}

/// The slot of a write's first key, and how that slot has left this shard. `None` if the shard has it.
fn departure(tables: &Tables, entry: &Entry) -> Option<(u16, Departure)> {
    let slot = entry.ops.iter().filter_map(Op::key).find_map(|key| slot_of(key))?;
    let shard = tables.shard().filter(|shard| !shard.slots.contains(slot))?;
    Some((slot, tables.splits().departure(shard.number, slot)?))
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

/// A replay is repeated while its keys change between the check and the write, or this node lags behind their primary.
const ATTEMPTS: u32 = 8;
/// It doubles with each attempt.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
