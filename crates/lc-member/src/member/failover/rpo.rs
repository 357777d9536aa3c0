//! The recovery point (RPO): this node's unreplicated writes, which would be lost if its region failed now.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Hlc, NodeId, ReplicaId};
use lc_crdt::{Entry, Op};
use lc_policy::{KeyClass, Table, Tables};

use crate::Label;
use crate::member::ack_waiters::is_whole_at;
use crate::member::reads::requests::{Requests, Settled, Ticket};
use crate::member::write_path::WritePath;
use crate::member::{Member, Outgoing};
use crate::wire::{self, Answer, Ask};

/// This node's writes to one table that no other region is known to have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Unreplicated {
    /// The number of writes; `None` if no other region with the table has ever reported its progress.
    pub writes: Option<u64>,
    /// When the oldest of them was executed; `None` if there is none.
    pub oldest: Option<Hlc>,
    /// Whether the search stopped early, so that there may be more.
    pub at_least: bool,
}

/// The unreplicated writes of one table, with their keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UnreplicatedTable {
    /// The table's name.
    pub table: String,
    /// The writes.
    pub unreplicated: Unreplicated,
    /// The number of keys that they changed, up to a limit.
    pub key_count: u64,
    /// Some of the keys.
    pub keys: Vec<Bytes>,
}

/// The journal's entries that some table's other regions lack. Decoding them can take 100 ms and more, so they are
/// counted without the member.
pub struct UnreplicatedSearch {
    tables: Arc<Tables>,
    searches: Vec<Search>,
    entries: Vec<Bytes>,
}

/// A search for unreplicated writes in one table.
struct Search {
    table: String,
    /// This node's last write that another region holds.
    held: u64,
    unreplicated: Unreplicated,
    keys: BTreeSet<Bytes>,
}

/// A search for another node.
pub struct UnreplicatedRequest {
    search: UnreplicatedSearch,
    to: NodeId,
    region: String,
}

impl UnreplicatedSearch {
    /// The writes to the table of [`Member::unreplicated`].
    pub fn count(self) -> Unreplicated {
        self.run().first().map(|search| search.unreplicated).unwrap_or_default()
    }

    /// The writes of each table, with up to `keys_max` keys. Tables without such writes are omitted.
    pub fn by_table(self, keys_max: usize) -> Vec<UnreplicatedTable> {
        let told = |search: Search| UnreplicatedTable {
            table: search.table,
            unreplicated: search.unreplicated,
            key_count: search.keys.len() as u64,
            keys: search.keys.into_iter().take(keys_max).collect(),
        };
        self.run().into_iter().filter(|search| search.unreplicated.writes != Some(0)).map(told).collect()
    }

    fn run(mut self) -> Vec<Search> {
        let entries = self.entries.into_iter().filter_map(|payload| Entry::decode_outline(payload).ok());
        entries.for_each(|entry| count_entry(&entry, &self.tables, &mut self.searches));
        self.searches
    }
}

fn count_entry(entry: &Entry, tables: &Tables, searches: &mut [Search]) {
    let mut touched: BTreeMap<&str, Vec<&Bytes>> = BTreeMap::new();
    for key in entry.ops.iter().filter_map(|op| op.key()) {
        touched.entry(&tables.of_key(key).name).or_default().push(key);
    }
    let clears = entry.ops.iter().any(|op| op.key().is_none() && !matches!(op, Op::Anchor { .. } | Op::Note(_)));
    for search in searches.iter_mut().filter(|search| entry.dot.seq > search.held) {
        let keys = touched.get(search.table.as_str());
        if keys.is_none() && !clears {
            continue;
        }
        search.unreplicated.writes = search.unreplicated.writes.map(|writes| writes + 1);
        search.unreplicated.oldest.get_or_insert(entry.hlc);
        let of_clients = keys.into_iter().flatten().filter(|key| KeyClass::of(key).is_user_data());
        search.keys.extend(of_clients.take(KEYS_COUNTED.saturating_sub(search.keys.len())).map(|key| (*key).clone()));
    }
}

impl UnreplicatedRequest {
    /// The response to the request with this id.
    pub fn response(self, id: u64, keys_max: u32) -> Outgoing {
        let (to, label) = (self.to, Label::filtered_by(&self.search.tables));
        Outgoing { to, frame: wire::encode_answer(id, &self.answer(keys_max)), label }
    }

    /// The keys of a table are omitted if its placement excludes the other node's region.
    pub(crate) fn answer(self, keys_max: u32) -> Answer {
        let known = self.search.tables.clone();
        let withheld = |name: &str| known.named(name).is_some_and(|table| !table.receives(&self.region));
        let mut tables = self.search.by_table(keys_max as usize);
        tables.iter_mut().filter(|table| withheld(&table.table)).for_each(|table| table.keys.clear());
        Answer::Unreplicated { tables }
    }
}

impl WritePath {
    fn read_unreplicated(&self, tables: &Arc<Tables>, me: ReplicaId, searches: Vec<Search>) -> UnreplicatedSearch {
        let held = searches.iter().map(|search| search.held).min().unwrap_or(u64::MAX);
        let mut found = UnreplicatedSearch { tables: tables.clone(), searches, entries: Vec::new() };
        if held >= self.last_seq {
            return found;
        }
        let (mut from, mut looked) = (self.journal.seek(me.0, held + 1), 0);
        while from < self.journal.durable() {
            let start = from;
            let read = self.journal.read(from, CHUNK_BYTES, |record| {
                looked += record.payload.len();
                if record.replica == me.0 && record.seq > held {
                    found.entries.push(record.payload);
                }
                ControlFlow::Continue(())
            });
            from = read.unwrap_or(start);
            if from == start || looked > LOOKED_BYTES_MAX {
                found.searches.iter_mut().for_each(|search| search.unreplicated.at_least = true);
                break;
            }
        }
        found
    }
}

impl Requests {
    pub(crate) fn on_unreplicated(&mut self, from: NodeId, ticket: Ticket, tables: Vec<UnreplicatedTable>) {
        if self.questions.remove(&ticket) == Some(from) {
            self.settle(ticket, Settled::Unreplicated(tables));
        }
    }
}

impl Member {
    /// Begins to count this node's writes to `table` that no other region has. Reads the journal from the other
    /// regions' position, usually a few entries, and stops after 8 MiB.
    pub fn unreplicated(&self, table: &Table) -> UnreplicatedSearch {
        self.write_path.read_unreplicated(&self.tables, self.me, vec![self.search(table)])
    }

    /// The same for every table in this region.
    pub fn unreplicated_now(&self) -> UnreplicatedSearch {
        let here = self.tables.iter().filter(|table| table.is_held_in(&self.settings.region));
        self.write_path.read_unreplicated(&self.tables, self.me, here.map(|table| self.search(table)).collect())
    }

    /// The same for another node; `None` if it gets no responses. [`Member::frame`] would count under the lock.
    pub fn unreplicated_for(&self, to: NodeId) -> Option<UnreplicatedRequest> {
        (!self.broken && !self.settings.left.contains(&to)).then(|| self.unreplicated_request(to))
    }

    pub(crate) fn unreplicated_request(&self, to: NodeId) -> UnreplicatedRequest {
        UnreplicatedRequest { search: self.unreplicated_now(), to, region: self.region_of(to).to_owned() }
    }

    fn search(&self, table: &Table) -> Search {
        let peers = self.replicator.peers().filter(|(node, peer)| {
            let region = self.region_of(*node);
            region != self.settings.region && table.is_held_in(region) && is_whole_at(&self.tables, peer)
        });
        let held = peers.map(|(_, peer)| peer.have.get(self.me)).max();
        let writes = held.map(|_| 0);
        Search {
            table: table.name.clone(),
            held: held.unwrap_or(u64::MAX),
            unreplicated: Unreplicated { writes, ..Unreplicated::default() },
            keys: BTreeSet::new(),
        }
    }

    /// Asks another node for its [`Member::unreplicated_now`]. The ticket settles with [`Settled::Unreplicated`] if the node answers.
    pub fn ask_unreplicated(&mut self, to: NodeId, keys_max: usize, out: &mut Vec<Outgoing>) -> Ticket {
        let ticket = self.exchange.requests.ticket();
        self.exchange.requests.questions.insert(ticket, to);
        let ask = Ask::Unreplicated { keys_max: keys_max.min(KEYS_COUNTED) as u32 };
        out.push(Outgoing::metadata(to, wire::encode_ask(ticket.0, &ask)));
        ticket
    }
}

const CHUNK_BYTES: usize = 1 << 20;
const LOOKED_BYTES_MAX: usize = 8 << 20;
/// The most distinct keys that are counted in one table.
const KEYS_COUNTED: usize = 10_000;
