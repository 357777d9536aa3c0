//! `LISTEN` and `NOTIFY`. A listener reads the queues on its own node, so it needs no primary and survives a failover.

use std::collections::BTreeMap;

use lc_sql_txn::{Format, Partition, Partitions, Transaction};
use lc_sql_types::{Error, Result, Value, bail, error};
use serde::{Deserialize, Serialize};

use super::{Session, State, Status};
use crate::context::Context;

const CHANNEL_BYTES_MAX: usize = 63;
const PAYLOAD_BYTES_MAX: usize = 7999;
/// For each partition in one call of [`Session::notifications`].
const READ_MAX: u64 = 128;

/// A message for a listening client.
pub struct Notification {
    /// The session that has sent it.
    pub pid: u32,
    /// The name after `LISTEN`.
    pub channel: String,
    /// It can be empty.
    pub payload: String,
}

/// When a session began to listen on a channel. It is kept with the settings, which follow rollbacks and forwarding.
#[derive(Serialize, Deserialize)]
struct Start {
    /// The first number in each partition that the executing node could read. In the others, the time counts.
    numbers: BTreeMap<u8, u64>,
    time_ms: u64,
}

/// A session's state of notifications.
#[derive(Default)]
pub(crate) struct Notifications {
    sent: u64,
    /// The next number to read in each partition.
    next: BTreeMap<Partition, u64>,
}

fn readable(txn: &Transaction) -> Result<Partitions> {
    let check = |it| if it == Partition::MAIN { Ok(true) } else { txn.place(it).map(|place| place.is_readable) };
    txn.partitions()?
        .iter()
        .filter_map(|it| check(it).map(|is_readable| is_readable.then_some(it)).transpose())
        .collect()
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

/// `pg_notify`.
pub(super) fn notify(cx: &mut Context, arguments: &[Value]) -> Result<Value> {
    let (channel, payload) = (arguments[0].as_str().unwrap_or_default(), arguments[1].as_str().unwrap_or_default());
    if channel.is_empty() {
        bail!(INVALID_PARAMETER_VALUE, "channel name cannot be empty");
    } else if channel.len() > CHANNEL_BYTES_MAX {
        bail!(INVALID_PARAMETER_VALUE, "channel name too long");
    } else if payload.len() > PAYLOAD_BYTES_MAX {
        bail!(INVALID_PARAMETER_VALUE, "payload string too long");
    }
    cx.txn.require_format(Format::Level15, "NOTIFY")?;
    let message = [&cx.session.pid.to_be_bytes()[..], channel.as_bytes(), &[0], payload.as_bytes()].concat();
    cx.session.notifications.sent += 1;
    cx.txn
        .notify(partition_for_payload(cx)?, cx.session.notifications.sent, topic(channel), &message)
        .map(|()| Value::text(""))
}

/// A payload can have the values of the rows that its statement has seen, so it stays within their placement. Otherwise
/// it reaches every region, and if possible it adds no partition to the commit.
fn partition_for_payload(cx: &Context) -> Result<Partition> {
    let (seen, home) = (cx.session.code.read, cx.txn.home());
    let Some(regions) = cx.schema.regions() else { return Ok(Partition::MAIN) };
    let unrestricted = regions.placement_of(home).is_none().then_some(home);
    let mut candidates = unrestricted.into_iter().chain([Partition::MAIN, home]).chain(seen.iter());
    candidates.find(|inner| seen.iter().all(|outer| *inner == outer || regions.is_within(*inner, outer))).ok_or_else(
        || {
            error!(
                INSUFFICIENT_PRIVILEGE,
                "a statement that has seen the restricted rows of several placements cannot notify"
            )
        },
    )
}

impl Session {
    /// Whether [`Session::notifications`] can return any.
    #[inline]
    pub fn is_listening(&self) -> bool {
        self.state.settings.is_listening
    }

    /// Between transactions: some of the notifications that the client has not got yet, in the order of their commits in
    /// each partition. `None` if nothing is left to read. After an error, the connection must end.
    pub fn notifications(&mut self) -> Result<Option<Vec<Notification>>> {
        if !self.is_listening() || self.status() != Status::Idle {
            return Ok(None);
        }
        let (mut found, mut has_moved) = (Vec::new(), false);
        for partition in readable(&self.txn).unwrap_or_default().iter() {
            match self.read_queue(partition, &mut found) {
                Ok(count) => has_moved |= count > 0,
                // The node is catching up, and the queue keeps its notifications meanwhile.
                Err(_) if self.txn.take_primary_fault().is_some() => {}
                Err(error) => return Err(error),
            }
        }
        self.txn.take_primary_fault();
        Ok((has_moved || !found.is_empty()).then_some(found))
    }

    /// Returns the number of notifications that it has read, for any channel.
    fn read_queue(&mut self, partition: Partition, found: &mut Vec<Notification>) -> Result<u64> {
        let (settings, end) = (&self.state.settings, self.txn.end_of_notifications(partition)?);
        let parse = |text| serde_json::from_str::<Start>(text).map_err(|error| Error::internal(error.to_string()));
        let next = self.state.notifications.next.entry(partition).or_default();
        if *next >= end {
            // A partition that has lost its last writes uses their numbers again.
            *next = end;
            return Ok(0);
        }
        let starts = settings
            .channels()
            .map(|(channel, text)| Ok((channel, parse(text)?)))
            .collect::<Result<BTreeMap<_, _>>>()?;
        let oldest = self.txn.first_notification(partition)?;
        let wanted = starts.values().map(|it| it.numbers.get(&partition.0).copied().unwrap_or(oldest)).min();
        let first = (*next).max(wanted.unwrap_or(end).min(end));
        *next = first;
        for number in first..end.min(first + READ_MAX) {
            let stored = self.txn.notification(partition, number)?.ok_or_else(lagged)?;
            let is_later = |start: &Start| {
                start.numbers.get(&partition.0).map_or(stored.time_ms >= start.time_ms, |first| number >= *first)
            };
            if starts.iter().any(|(channel, start)| topic(channel) == stored.topic && is_later(start)) {
                let it = decode(&stored.message).ok_or_else(lagged)?;
                found.extend(starts.get(&*it.channel).is_some_and(is_later).then_some(it));
            }
            *next = number + 1;
        }
        Ok(*next - first)
    }
}

/// A hash that is too short to reveal the name. It is stored, so it must not change.
fn topic(channel: &str) -> u16 {
    channel.bytes().fold(0, |hash: u16, byte| hash.wrapping_mul(31).wrapping_add(byte.into()))
}

fn lagged() -> Error {
    error!(CONNECTION_FAILURE, "terminating connection because it has missed notifications")
        .with_detail("They are kept for 10 minutes, or until an ERASE. The session did not read them in time.")
}

fn decode(message: &[u8]) -> Option<Notification> {
    let (pid, text) = message.split_first_chunk()?;
    let (channel, payload) = str::from_utf8(text).ok()?.split_once('\0')?;
    Some(Notification { pid: u32::from_be_bytes(*pid), channel: channel.to_owned(), payload: payload.to_owned() })
}
