//! The channels on which a session listens, and how far it has read their queues.

use std::collections::BTreeMap;

use lc_sql_txn::{Format, Partition, Partitions, Transaction};
use lc_sql_types::{Error, Result};
use serde::{Deserialize, Serialize};

use super::State;

/// When a session began to listen on a channel. It is kept with the settings, which follow rollbacks and forwarding.
#[derive(Serialize, Deserialize)]
pub(crate) struct Start {
    /// The first number in each partition that the executing node could read. In the others, the time counts.
    pub numbers: BTreeMap<u8, u64>,
    pub time_ms: u64,
}

/// A session's state of notifications.
#[derive(Default)]
pub(crate) struct Notifications {
    pub sent: u64,
    pub positions: BTreeMap<Partition, Position>,
}

/// How far a session has read one partition's queue.
#[derive(Default)]
pub(crate) struct Position {
    /// The next number to read.
    pub next: u64,
    /// The latest time among the notifications that were read since the last skipped one, Unix ms.
    pub latest_ms: Option<u64>,
}

impl Position {
    /// A partition that has lost its last writes uses their numbers again. Moves back before the notifications that
    /// have replaced the lost ones, which are later than any that was read.
    pub fn rewind_after_loss(&mut self, txn: &Transaction, partition: Partition, end: u64) -> Result<()> {
        self.next = self.next.min(end);
        while let (Some(latest_ms), Some(previous)) = (self.latest_ms, self.next.checked_sub(1))
            && txn.notification(partition, previous)?.is_some_and(|it| it.time_ms > latest_ms)
        {
            self.next = previous;
        }
        Ok(())
    }
}

pub(crate) fn readable(txn: &Transaction) -> Result<Partitions> {
    let check = |it| if it == Partition::MAIN { Ok(true) } else { txn.place(it).map(|place| place.is_readable) };
    txn.partitions()?
        .iter()
        .filter_map(|it| check(it).map(|is_readable| is_readable.then_some(it)).transpose())
        .collect()
}

/// A hash that is too short to reveal the name. It is stored, so it must not change.
pub(crate) fn topic(channel: &str) -> u16 {
    channel.bytes().fold(0, |hash: u16, byte| hash.wrapping_mul(31).wrapping_add(byte.into()))
}

impl State {
    /// `LISTEN` or `UNLISTEN`. `None` stands for all channels.
    pub fn listen(&mut self, txn: &Transaction, channel: Option<&String>, listens: bool) -> Result<()> {
        let Some(channel) = channel.filter(|_| listens) else { return self.settings.set_channel(channel, None) };
        txn.require_format(Format::Level15, "LISTEN")?;
        // A partition can be unreadable for a while, and must not keep the session from listening to the others.
        let end = |it: Partition| {
            txn.end_of_notifications(it).inspect_err(|_| _ = txn.take_primary_fault()).ok().map(|end| (it.0, end))
        };
        let (numbers, time_ms) =
            (readable(txn)?.iter().filter_map(end).collect(), (self.host.wall_micros() / 1000).unsigned_abs());
        let start =
            serde_json::to_string(&Start { numbers, time_ms }).map_err(|error| Error::internal(error.to_string()))?;
        self.settings.set_channel(Some(channel), Some(start))
    }
}
