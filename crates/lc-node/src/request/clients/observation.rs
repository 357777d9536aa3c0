//! The node's part of Redis' monitoring: the connections that run `MONITOR`, and `CLIENT PAUSE`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use lc_db::{Call, Error, MONITOR, Monitoring, Reply};
use parking_lot::RwLock;

use crate::Node;
use crate::request::clients::Client;

#[derive(Default)]
pub(crate) struct Observation {
    pub monitoring: Monitoring,
    monitors: RwLock<Vec<Arc<Client>>>,
    /// Whether `monitors` has any, for a check without the lock.
    has_monitors: AtomicBool,
    /// When the journal was last synced, Unix ms; 0: not since the start.
    pub synced_ms: AtomicU64,
    /// The monotonic times until which writes, and all commands, are paused, ms.
    writes_paused_until_ms: AtomicU64,
    all_paused_until_ms: AtomicU64,
}

impl Observation {
    pub(crate) fn has_monitors(&self) -> bool {
        self.has_monitors.load(Ordering::Relaxed)
    }

    pub(crate) fn remove_monitor(&self, id: u64) {
        if self.has_monitors() {
            let mut monitors = self.monitors.write();
            monitors.retain(|client| client.id != id);
            self.has_monitors.store(!monitors.is_empty(), Ordering::Relaxed);
        }
    }

    /// Pauses writes, or all commands. As in Redis, a pause is never shortened by another one.
    pub(crate) fn pause(&self, until: Duration, is_all: bool) {
        let until_ms = u64::try_from(until.as_millis()).unwrap_or(u64::MAX);
        self.writes_paused_until_ms.fetch_max(until_ms, Ordering::Relaxed);
        self.all_paused_until_ms.fetch_max(if is_all { until_ms } else { 0 }, Ordering::Relaxed);
    }

    pub(crate) fn unpause(&self) {
        self.writes_paused_until_ms.store(0, Ordering::Relaxed);
        self.all_paused_until_ms.store(0, Ordering::Relaxed);
    }

    /// Whether a command that writes, or any other, has to wait.
    #[inline]
    pub(crate) fn is_paused(&self, now: Duration, writes: bool) -> bool {
        let until_ms = if writes { &self.writes_paused_until_ms } else { &self.all_paused_until_ms };
        let until_ms = until_ms.load(Ordering::Relaxed);
        until_ms > 0 && now < Duration::from_millis(until_ms)
    }
}

impl Node {
    pub(crate) fn add_monitor(&self, id: u64) -> Result<(), Error> {
        let client = self.clients.of(id).filter(|client| client.is_redis()).ok_or_else(|| {
            Error::NotOffered("MONITOR is not supported on this endpoint; use the Redis protocol".to_owned())
        })?;
        let mut monitors = self.observation.monitors.write();
        monitors.retain(|other| other.id != id);
        monitors.push(client);
        self.observation.has_monitors.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Shows a client's command to every monitor whose user may see it now.
    #[cold]
    pub(crate) fn show_to_monitors(&self, call: &Call<'_>, client: &Client) {
        if call.is_administrative() {
            return;
        }
        let (excerpt, policy) = (call.for_monitor(&self.tables()), self.access.policy());
        let line = call.monitor_line(&excerpt, self.wall_ms(), client.address());
        let message = self.messages.unread.share(Reply::Bulk(line.into()));
        for monitor in self.observation.monitors.read().iter() {
            let user = policy.principal(monitor.user.lock().as_deref().unwrap_or(lc_acl::DEFAULT_USER));
            if excerpt.is_visible_to(&user, &MONITOR, &[]) && !monitor.inbox.put(&message) {
                self.disconnect_subscriber(monitor);
            }
        }
        self.limit_unread_messages();
    }

    /// Records a sync of the journal that began at this time.
    pub(crate) fn note_sync(&self, began: Duration) {
        let now_ms = self.wall_ms();
        self.observation.synced_ms.store(now_ms, Ordering::Relaxed);
        self.observation.monitoring.note_latency("aof-fsync-always", self.now().saturating_sub(began), || now_ms);
    }
}
