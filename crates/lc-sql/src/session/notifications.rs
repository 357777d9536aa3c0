//! Delivers notifications. A listener reads the queues on its own node, so it needs no primary and survives a failover.

use std::collections::BTreeMap;
use std::time::Duration;

use lc_sql_txn::{Partition, Waiter};
use lc_sql_types::{Error, Result, error};

use super::{Session, Status};
use crate::state::notifications::{Position, Start, readable, topic};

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

    /// Calls `on_change` at first, and whenever the end of a queue on this node has moved, until the session is ended.
    pub fn watch_notifications(mut self, interval: Duration, mut on_change: impl FnMut()) {
        let (process, mut known) = (self.state.process.clone(), None);
        process.activity.lock().is_hidden = true;
        while process.check_interrupt().is_ok() {
            let partitions = readable(&self.txn).unwrap_or_default();
            let ends = Some(Vec::from_iter(partitions.iter().map(|it| self.txn.end_of_notifications(it).ok())));
            self.txn.take_primary_fault();
            if ends != known {
                known = ends;
                on_change();
            }
            process.park(interval);
            self.begin_request();
        }
    }

    /// Returns the number of notifications that it has read, for any channel.
    fn read_queue(&mut self, partition: Partition, found: &mut Vec<Notification>) -> Result<u64> {
        let (settings, end) = (&self.state.settings, self.txn.end_of_notifications(partition)?);
        let parse = |text| serde_json::from_str::<Start>(text).map_err(|error| Error::internal(error.to_string()));
        let position = self.state.notifications.positions.entry(partition).or_default();
        position.rewind_after_loss(&self.txn, partition, end)?;
        if position.next == end {
            return Ok(0);
        }
        let starts = settings
            .channels()
            .map(|(channel, text)| Ok((channel, parse(text)?)))
            .collect::<Result<BTreeMap<_, _>>>()?;
        let oldest = self.txn.first_notification(partition)?;
        let wanted = starts.values().map(|it| it.numbers.get(&partition.0).copied().unwrap_or(oldest)).min();
        let first = position.next.max(wanted.unwrap_or(end).min(end));
        if first > position.next {
            *position = Position { next: first, latest_ms: None };
        }
        for number in first..end.min(first + READ_MAX) {
            let stored = self.txn.notification(partition, number)?.ok_or_else(lagged)?;
            let is_later = |start: &Start| {
                start.numbers.get(&partition.0).map_or(stored.time_ms >= start.time_ms, |first| number >= *first)
            };
            if starts.iter().any(|(channel, start)| topic(channel) == stored.topic && is_later(start)) {
                let it = decode(&stored.message).ok_or_else(lagged)?;
                found.extend(starts.get(&*it.channel).is_some_and(is_later).then_some(it));
            }
            *position = Position { next: number + 1, latest_ms: position.latest_ms.max(Some(stored.time_ms)) };
        }
        Ok(position.next - first)
    }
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
