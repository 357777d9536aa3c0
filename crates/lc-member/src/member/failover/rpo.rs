//! The recovery point (RPO): this node's unreplicated writes, which would be lost if its region failed now.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;
use lc_core::{Hlc, NodeId};
use lc_crdt::{Entry, Op};
use lc_policy::{Table, is_mark};
use lc_repl::Time;

use crate::member::reads::requests::{Settled, Ticket};
use crate::member::{Member, Outgoing};
use crate::wire::{self, Ask};

/// This node's writes to one table that no other region is known to have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Unheld {
    /// The number of writes; `None` if no other region with the table has ever reported its progress.
    pub writes: Option<u64>,
    /// When the oldest of them was executed; `None` if there is none.
    pub oldest: Option<Hlc>,
    /// Whether the search stopped early, so that there may be more.
    pub at_least: bool,
}

/// The unreplicated writes of one table, with their keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UnheldTable {
    /// The table's name.
    pub table: String,
    /// The writes.
    pub unheld: Unheld,
    /// The number of keys that they changed, up to a limit.
    pub key_count: u64,
    /// Some of the keys.
    pub keys: Vec<Bytes>,
}

/// A search for unreplicated writes in one table.
struct Search<'a> {
    table: &'a Table,
    /// This node's last write that another region holds.
    held: u64,
    unheld: Unheld,
    keys: BTreeSet<Bytes>,
}

impl Member {
    /// Counts this node's writes to `table` that no other region has. Reads the journal from the other regions'
    /// position, usually a few entries, and stops after 8 MiB.
    pub fn unheld(&self, table: &Table) -> Unheld {
        let mut searches = [self.search(table)];
        self.look_for_unheld(&mut searches);
        searches[0].unheld
    }

    /// Counts the unreplicated writes of every table in this region, with up to `keys_max` keys each. Tables without
    /// such writes are omitted.
    pub fn unheld_now(&self, keys_max: usize) -> Vec<UnheldTable> {
        let tables = self.tables.clone();
        let here = tables.iter().filter(|table| table.is_held_in(&self.settings.region));
        let mut searches: Vec<Search<'_>> = here.map(|table| self.search(table)).collect();
        self.look_for_unheld(&mut searches);
        let told = |search: Search<'_>| UnheldTable {
            table: search.table.name.clone(),
            unheld: search.unheld,
            key_count: search.keys.len() as u64,
            keys: search.keys.into_iter().take(keys_max).collect(),
        };
        searches.into_iter().filter(|search| search.unheld.writes != Some(0)).map(told).collect()
    }

    fn search<'a>(&self, table: &'a Table) -> Search<'a> {
        let peers = self.replicator.peers().filter(|(node, peer)| {
            let region = self.region_of(*node);
            region != self.settings.region && table.is_held_in(region) && self.is_whole_at(peer)
        });
        let held = peers.map(|(_, peer)| peer.have.get(self.me)).max();
        let writes = held.map(|_| 0);
        Search {
            table,
            held: held.unwrap_or(u64::MAX),
            unheld: Unheld { writes, ..Unheld::default() },
            keys: BTreeSet::new(),
        }
    }

    fn look_for_unheld(&self, searches: &mut [Search<'_>]) {
        let held = searches.iter().map(|search| search.held).min().unwrap_or(u64::MAX);
        if held >= self.write_path.last_seq {
            return;
        }
        let (mut from, mut looked) = (self.write_path.journal.seek(self.me.0, held + 1), 0);
        while from < self.write_path.journal.durable() {
            let start = from;
            let read = self.write_path.journal.read(from, CHUNK_BYTES, |record| {
                looked += record.payload.len();
                if record.replica == self.me.0 && record.seq > held {
                    self.count_unheld(&record.payload, searches);
                }
                ControlFlow::Continue(())
            });
            from = read.unwrap_or(start);
            if from == start || looked > LOOKED_BYTES_MAX {
                searches.iter_mut().for_each(|search| search.unheld.at_least = true);
                break;
            }
        }
    }

    fn count_unheld(&self, payload: &Bytes, searches: &mut [Search<'_>]) {
        let Ok(entry) = Entry::decode_outline(payload.clone()) else { return };
        let mut touched: BTreeMap<&str, Vec<&Bytes>> = BTreeMap::new();
        for key in entry.ops.iter().filter_map(|op| op.key()) {
            touched.entry(&self.tables.of_key(key).name).or_default().push(key);
        }
        let clears = entry.ops.iter().any(|op| op.key().is_none() && !matches!(op, Op::Anchor { .. }));
        for search in searches.iter_mut().filter(|search| entry.dot.seq > search.held) {
            let keys = touched.get(search.table.name.as_str());
            if keys.is_none() && !clears {
                continue;
            }
            search.unheld.writes = search.unheld.writes.map(|writes| writes + 1);
            search.unheld.oldest.get_or_insert(entry.hlc);
            let of_clients = keys.into_iter().flatten().filter(|key| !is_mark(key));
            search
                .keys
                .extend(of_clients.take(KEYS_COUNTED.saturating_sub(search.keys.len())).map(|key| (*key).clone()));
        }
    }

    /// Asks another node for its [`Member::unheld_now`]. The ticket settles with [`Settled::Unheld`] if the node answers.
    pub fn ask_unheld(&mut self, to: NodeId, keys_max: usize, out: &mut Vec<Outgoing>) -> Ticket {
        let ticket = self.exchange.requests.ticket();
        self.exchange.requests.questions.insert(ticket, to);
        let ask = Ask::Unheld { keys_max: keys_max.min(KEYS_COUNTED) as u32 };
        out.push(Outgoing::metadata(to, wire::encode_ask(ticket.0, &ask)));
        ticket
    }

    pub(crate) fn on_unheld(&mut self, from: NodeId, ticket: Ticket, tables: Vec<UnheldTable>) {
        if self.exchange.requests.questions.remove(&ticket) == Some(from) {
            self.exchange.requests.settle(ticket, Settled::Unheld(tables));
        }
    }

    /// How old a write is by this node's time.
    pub fn age_of(&self, wall_ms: u64, decided: Hlc) -> Time {
        Time::from_millis(self.clocks.right(wall_ms).saturating_sub(decided.ms()))
    }
}

const CHUNK_BYTES: usize = 1 << 20;
const LOOKED_BYTES_MAX: usize = 8 << 20;
/// The most distinct keys that are counted in one table.
const KEYS_COUNTED: usize = 10_000;
