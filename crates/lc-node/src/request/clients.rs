//! The connected clients, for `CLIENT LIST` and `CLIENT KILL`.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use lc_db::{Invalidations, Lookups, Session};
use lc_env::{Random, RealRandom};
use parking_lot::Mutex;

mod observation;
mod proxies;
mod rate;

pub(crate) use observation::Observation;
pub(crate) use rate::Rate;

use crate::request::inbox::Inbox;

/// A client's details, as known by its listener.
#[derive(Clone, Debug, Default)]
pub struct ClientInfo {
    /// Its address, as text.
    pub address: String,
    /// The local address that the client connected to.
    pub local_address: Option<SocketAddr>,
    /// The number of its file descriptor.
    pub descriptor: Option<i32>,
    /// Whether it has connected to the listener for cluster clients.
    pub is_of_cluster_listener: bool,
}

#[derive(Default)]
pub(crate) struct Clients {
    /// 40 hexadecimal digits, new at each start, by which a client notices that the node was restarted.
    pub run_id: String,
    /// Whether the node answers clients in cluster mode.
    pub cluster_enabled: AtomicBool,
    next_id: AtomicU64,
    connected: Mutex<BTreeMap<u64, Arc<Client>>>,
    gateways: Mutex<proxies::Gateways>,
    /// Connections since start.
    pub accepted: AtomicU64,
    /// Commands since start.
    pub commands: AtomicU64,
    /// Commands per second.
    pub rate: Mutex<Rate>,
    /// Bytes per second from clients, and to them.
    pub byte_rates: [Mutex<Rate>; 2],
    /// Keys that were read and were there, since start.
    pub hits: AtomicU64,
    /// Keys that were read and were not there, since start.
    pub misses: AtomicU64,
    /// Bytes read from clients, since start.
    pub read_bytes: AtomicU64,
    /// Bytes sent to clients, since start.
    pub written_bytes: AtomicU64,
    /// Connections turned away because there were too many, since start.
    pub refused: AtomicU64,
    /// Clients stopped by a bound, since start, by [`ClientExcess`].
    pub exceeded: [AtomicU64; ClientExcess::ALL.len()],
    /// Bytes that clients occupy of the shared buffer budget for large requests and replies.
    pub buffer_bytes: AtomicU64,
}

/// A client's behaviour that a bound had to stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientExcess {
    /// The client did not read its replies; closed.
    Unread,
    /// The client sent a part of a large request and then too little; closed.
    Unfinished,
    /// The client's large request exceeded the shared buffer budget; closed.
    NoSpaceToRead,
    /// The client's large reply exceeded the shared buffer budget; replaced by an error.
    NoSpaceToReply,
    /// The client did not read its answer over HTTP; closed.
    HttpUnread,
}

impl ClientExcess {
    /// Every kind.
    pub const ALL: [ClientExcess; 5] = [
        ClientExcess::Unread,
        ClientExcess::Unfinished,
        ClientExcess::NoSpaceToRead,
        ClientExcess::NoSpaceToReply,
        ClientExcess::HttpUnread,
    ];

    /// The kind's name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            ClientExcess::Unread => "replies_not_taken",
            ClientExcess::Unfinished => "request_not_finished",
            ClientExcess::NoSpaceToRead => "no_room_for_request",
            ClientExcess::NoSpaceToReply => "no_room_for_reply",
            ClientExcess::HttpUnread => "http_answer_not_taken",
        }
    }
}

#[derive(Default)]
pub(crate) struct Client {
    pub id: u64,
    info: ClientInfo,
    pub since_ms: u64,
    /// When the client's last commands were answered.
    last_ms: AtomicU64,
    /// Whether a request is being executed, or waits for its reply.
    pub is_in_request: AtomicBool,
    /// Name of the last command; empty before the first.
    last: Mutex<&'static str>,
    /// Commands that wait for `EXEC`; -1 outside `MULTI`.
    queued: AtomicI64,
    /// Keys that the client watches.
    watched: AtomicU64,
    pub killed: AtomicBool,
    /// Told when `killed` becomes true.
    pub kill: tokio::sync::Notify,
    /// The selected database.
    database: AtomicU8,
    /// Whether its command waits for an element.
    pub is_blocked: AtomicBool,
    /// How long its next reply and its next command must wait because of a sign-in.
    pub sign_in_delay_ms: AtomicU64,
    /// Whether `CLIENT PAUSE` holds its command back. `CLIENT UNBLOCK` does not end that wait.
    pub is_paused: AtomicBool,
    /// How `CLIENT UNBLOCK` has ended that wait: [`NOT_UNBLOCKED`], [`WITH_ERROR`] or [`AS_TIMEOUT`].
    pub unblocked: AtomicU8,
    /// Told when `unblocked` changes.
    pub unblock: tokio::sync::Notify,
    /// Messages from channels that the client has subscribed to.
    pub inbox: Inbox,
    /// Invalidations for its cache, or for the caches of connections that redirect to it.
    pub invalidations: Arc<Invalidations>,
    /// Channels, patterns and sharded channels that it has subscribed to.
    subscribed: [AtomicU64; 3],
    /// Name and other details, as last reported by the session.
    pub described: Mutex<String>,
    /// The user that it has signed in as.
    pub user: Mutex<Option<String>>,
    /// Whether it has subscribed, is blocked or tracks keys.
    pub receives_unasked: AtomicBool,
}

impl Clients {
    pub(crate) fn new(cluster_enabled: bool) -> Clients {
        let mut run_id: String = (0..3).map(|_| format!("{:016x}", RealRandom.u64())).collect();
        run_id.truncate(40);
        Clients { run_id, cluster_enabled: AtomicBool::new(cluster_enabled), ..Clients::default() }
    }

    /// Takes note of how much there has been so far.
    pub(crate) fn note_rates(&self, now: Duration, commands: u64) {
        self.rate.lock().note(now, commands);
        for (rate, bytes) in self.byte_rates.iter().zip([&self.read_bytes, &self.written_bytes]) {
            rate.lock().note(now, bytes.load(Ordering::Relaxed));
        }
    }

    /// Resets the counters that `CONFIG RESETSTAT` resets.
    pub(crate) fn reset_statistics(&self) {
        let counts = [&self.accepted, &self.commands, &self.hits, &self.misses, &self.read_bytes, &self.written_bytes];
        counts.into_iter().for_each(|count| count.store(0, Ordering::Relaxed));
    }

    pub(crate) fn count_lookups(&self, lookups: Lookups) {
        for (count, more) in [(&self.hits, lookups.hits), (&self.misses, lookups.misses)] {
            // Most batches have only hits or only misses, and all threads share these counters.
            if more > 0 {
                count.fetch_add(more, Ordering::Relaxed);
            }
        }
    }

    pub(crate) fn enter(&self, info: ClientInfo, now_ms: u64) -> Arc<Client> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed) + 1;
        let client = Arc::new(Client {
            id,
            info,
            since_ms: now_ms,
            last_ms: AtomicU64::new(now_ms),
            queued: AtomicI64::new(-1),
            ..Client::default()
        });
        self.connected.lock().insert(id, client.clone());
        self.accepted.fetch_add(1, Ordering::Relaxed);
        client
    }

    pub(crate) fn of(&self, id: u64) -> Option<Arc<Client>> {
        self.connected.lock().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Client>> {
        self.connected.lock().values().cloned().collect()
    }

    pub(crate) fn leave(&self, id: u64) {
        self.connected.lock().remove(&id);
    }

    pub(crate) fn count(&self) -> usize {
        self.connected.lock().len()
    }

    pub(crate) fn lines(&self, now_ms: u64) -> Vec<(u64, String)> {
        // A killed client may need a moment to go; whoever killed it does not expect to see it again.
        let connected = self.connected.lock();
        let living = connected.values().filter(|client| !client.killed.load(Ordering::Relaxed));
        living.map(|client| (client.id, client.line(now_ms))).collect()
    }

    pub(crate) fn line(&self, id: u64, now_ms: u64) -> Option<String> {
        self.connected.lock().get(&id).map(|client| client.line(now_ms))
    }

    /// The node's own address on the connection of a client.
    pub(crate) fn reached_at(&self, id: u64) -> Option<SocketAddr> {
        self.connected.lock().get(&id)?.info.local_address
    }

    /// Ends the wait of a client's command; false: it does not wait.
    pub(crate) fn unblock(&self, id: u64, with_error: bool) -> bool {
        let connected = self.connected.lock();
        let Some(client) = connected.get(&id).filter(|client| client.is_blocked.load(Ordering::Relaxed)) else {
            return false;
        };
        client.unblocked.store(if with_error { WITH_ERROR } else { AS_TIMEOUT }, Ordering::Relaxed);
        client.unblock.notify_one();
        true
    }

    /// How many clients' commands wait for an element or for the end of a pause.
    pub(crate) fn blocked(&self) -> usize {
        self.connected.lock().values().filter(|client| client.is_waiting()).count()
    }

    /// Closes the connections that wait for other clients' writes or for other nodes.
    pub(crate) fn kill_passive(&self) {
        for client in self.all().iter().filter(|client| client.is_passive()) {
            self.kill(client.id);
        }
    }

    pub(crate) fn kill(&self, id: u64) -> bool {
        match self.connected.lock().get(&id) {
            Some(client) => {
                client.killed.store(true, Ordering::Relaxed);
                client.kill.notify_one();
                true
            }
            None => false,
        }
    }
}

impl Client {
    pub(crate) fn is_of_cluster_listener(&self) -> bool {
        self.info.is_of_cluster_listener
    }

    /// Whether the client is blocked, has subscribed or tracks keys.
    pub(crate) fn is_passive(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed) || self.receives_unasked.load(Ordering::SeqCst)
    }

    fn is_waiting(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed) || self.is_paused.load(Ordering::Relaxed)
    }

    /// Records the details that change with every command.
    pub(crate) fn worked(&self, session: &Session, now_ms: u64) {
        self.last_ms.store(now_ms, Ordering::Relaxed);
        *self.last.lock() = session.last;
        self.queued.store(session.queued().map_or(-1, |queued| queued as i64), Ordering::Relaxed);
        self.is_blocked.store(session.is_waiting(), Ordering::Relaxed);
        if self.receives_unasked.load(Ordering::Relaxed) != session.receives_unasked() {
            self.receives_unasked.store(session.receives_unasked(), Ordering::SeqCst);
        }
        self.database.store(session.database(), Ordering::Relaxed);
        self.watched.store(session.watched() as u64, Ordering::Relaxed);
        for (count, now) in self.subscribed.iter().zip(session.subscriptions()) {
            count.store(now as u64, Ordering::Relaxed);
        }
    }

    pub(crate) fn address(&self) -> &str {
        &self.info.address
    }

    /// Whether the client has yet to wait because of a sign-in.
    #[inline]
    pub(crate) fn is_delayed(&self) -> bool {
        self.sign_in_delay_ms.load(Ordering::Relaxed) > 0
    }

    /// Waits for that delay. If the future is dropped, the next call waits for all of it again.
    pub(crate) async fn wait_after_sign_in(&self) {
        tokio::time::sleep(Duration::from_millis(self.sign_in_delay_ms.load(Ordering::Relaxed))).await;
        self.sign_in_delay_ms.store(0, Ordering::Relaxed);
    }

    /// Whether the client is connected to the Redis listener.
    pub(crate) fn is_redis(&self) -> bool {
        self.info.descriptor.is_some()
    }

    /// Whether the client has sent nothing since this time, and has no request, transaction or subscription open.
    pub(crate) fn is_idle_since(&self, since_ms: u64) -> bool {
        self.last_ms.load(Ordering::Relaxed) <= since_ms
            && !self.is_in_request.load(Ordering::Relaxed)
            && self.queued.load(Ordering::Relaxed) < 0
            && self.subscribed.iter().chain([&self.watched]).all(|count| count.load(Ordering::Relaxed) == 0)
    }

    /// The client's line in the format of Redis; fields that are unknown here are left out.
    fn line(&self, now_ms: u64) -> String {
        let seconds = |since_ms: u64| now_ms.saturating_sub(since_ms) / 1000;
        let (age, idle) = (seconds(self.since_ms), seconds(self.last_ms.load(Ordering::Relaxed)));
        let (queued, watched) = (self.queued.load(Ordering::Relaxed), self.watched.load(Ordering::Relaxed));
        let mut line = format!("id={} addr={}", self.id, self.info.address);
        // Writing to a String cannot fail.
        if let Some(local_address) = &self.info.local_address {
            let _ = write!(line, " laddr={local_address}");
        }
        if let Some(descriptor) = self.info.descriptor {
            let _ = write!(line, " fd={descriptor}");
        }
        let [channels, patterns, shards] = self.subscribed.each_ref().map(|count| count.load(Ordering::Relaxed));
        let flags = match queued {
            0.. => "x",
            _ if self.is_waiting() => "b",
            _ if channels + patterns + shards > 0 => "P",
            _ => "N",
        };
        let database = self.database.load(Ordering::Relaxed);
        let described = self.described.lock();
        let described = if described.is_empty() { "name= resp=2 lib-name= lib-ver=" } else { described.as_str() };
        let last = Some(*self.last.lock()).filter(|last| !last.is_empty()).unwrap_or("NULL");
        let _ = write!(
            line,
            " age={age} idle={idle} flags={flags} db={database} sub={channels} psub={patterns} ssub={shards} multi={queued} watch={watched}"
        );
        let user = self.user.lock();
        let _ = write!(line, " {described} user={} cmd={last}", user.as_deref().unwrap_or(lc_acl::DEFAULT_USER));
        line
    }
}

/// The client's command goes on waiting.
pub(crate) const NOT_UNBLOCKED: u8 = 0;
/// It ends as if its time were over.
const AS_TIMEOUT: u8 = 1;
/// It ends with an error.
pub(crate) const WITH_ERROR: u8 = 2;

#[cfg(test)]
mod tests {
    use super::{ClientInfo, Clients};
    use lc_db::Session;

    #[test]
    fn a_line_says_what_is_known_and_nothing_else() {
        let clients = Clients::default();
        clients.enter(ClientInfo { address: "http".to_owned(), ..ClientInfo::default() }, 1_000);
        let info = ClientInfo {
            address: "10.0.0.1:5".to_owned(),
            local_address: Some(([10, 0, 0, 2], 7001).into()),
            descriptor: Some(31),
            is_of_cluster_listener: false,
        };
        let client = clients.enter(info, 1_000);
        let mut session = Session::new(2);
        session.last = "get";
        client.worked(&session, 4_000);
        let lines: Vec<String> = clients.lines(9_000).into_iter().map(|(_, line)| line).collect();
        assert_eq!(
            lines,
            [
                "id=1 addr=http age=8 idle=8 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 name= resp=2 lib-name= lib-ver= user=default cmd=NULL",
                "id=2 addr=10.0.0.1:5 laddr=10.0.0.2:7001 fd=31 age=8 idle=5 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 name= resp=2 lib-name= lib-ver= user=default cmd=get",
            ]
        );
    }

    #[test]
    fn every_start_has_an_id_of_its_own() {
        let (one, other) = (Clients::new(false).run_id, Clients::new(false).run_id);
        assert!(one.len() == 40 && one != other, "{one} {other}");
    }
}
