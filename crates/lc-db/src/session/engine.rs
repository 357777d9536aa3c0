//! The node around a session, as the session sees it: clients, settings, watched keys and wait queues.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;

use crate::{Bounds, Error, Invalidations, Message, RecordAccess, Reply, Topic, Tracker, TrackingOptions, Txn};

/// The node as a client can query and configure it, apart from records.
pub trait Host {
    /// Unix milliseconds.
    fn now_ms(&self) -> u64;
    /// Text of `INFO`, one section or all.
    fn info(&self, section: Option<&str>) -> String;
    /// Settings that `CONFIG GET` shows: (name, value).
    fn config(&self) -> Vec<(String, String)>;
    /// Changes a setting that may change at run time; the error names the settings that may.
    fn set_config(&self, name: &str, value: &str) -> Result<(), Error>;
    /// The size limits for the writes and reads of clients.
    fn bounds(&self) -> Bounds {
        Bounds::default()
    }
    /// Resets the counters that `CONFIG RESETSTAT` covers.
    fn reset_statistics(&self);
    /// Whether a client must authenticate.
    fn password_required(&self) -> bool;
    /// Fails on a joining node that cannot tell yet whether a client must authenticate. Call it before asking that.
    fn check_knows_users(&self) -> Result<(), Error> {
        Ok(())
    }
    /// Whether this password signs the user in. The node counts a failure, and delays the connection's next reply.
    fn authenticate(&self, client: u64, user: &str, password: &[u8]) -> bool;
    /// The users, and the audit log's settings.
    fn access(&self) -> Arc<crate::AccessPolicy> {
        Arc::default()
    }
    /// The epoch of [`Host::access`]. Called for every command.
    fn access_epoch(&self) -> u64 {
        0
    }
    /// Records the user of a connection.
    fn set_client_user(&self, client: u64, user: &str) {
        let _ = (client, user);
    }
    /// Changes users in all regions on behalf of the user `by`, and waits for the outcome.
    fn change_users(&self, by: &str, change: lc_acl::UserChange, is_admin: bool) -> Result<(), Error> {
        let _ = (by, change, is_admin);
        Err(Error::NotOffered("users cannot be changed on this endpoint".to_owned()))
    }
    /// Whether an erasure has removed a stored key at or after this time, in Unix ms.
    fn was_erased_since(&self, key: &[u8], since_ms: u64) -> Result<bool, Error> {
        let _ = (key, since_ms);
        Ok(false)
    }
    /// Fills `into` with bytes that are fit for a password.
    fn fill_random(&self, into: &mut [u8]) -> Result<(), Error> {
        let _ = into;
        Err(Error::NotOffered("passwords cannot be generated on this endpoint".to_owned()))
    }
    /// The id and the `CLIENT LIST` line of each connection.
    fn clients(&self) -> Vec<(u64, String)>;
    /// The line of one connection.
    fn client_line(&self, id: u64) -> Option<String> {
        self.clients().into_iter().find(|it| it.0 == id).map(|it| it.1)
    }
    /// Ends a connection; false if no connection has this id.
    fn kill_client(&self, id: u64) -> bool;
    /// Ends the wait of a client's command, with an error or as if its time were over; false: it does not wait.
    fn unblock_client(&self, id: u64, with_error: bool) -> bool {
        let _ = (id, with_error);
        false
    }
    /// The number of keys in database 0, as [`crate::View::key_count`]; `None` if the node has to count them, or is still
    /// applying a long write.
    fn key_count(&self) -> Option<u64> {
        None
    }
    /// The statistics and logs of clients' commands.
    fn monitoring(&self) -> Option<&crate::Monitoring> {
        None
    }
    /// Starts or stops showing the commands of all clients to a connection.
    fn set_monitor(&self, client: u64, is_on: bool) -> Result<(), Error> {
        let _ = (client, is_on);
        Err(Error::NotOffered("MONITOR is not supported on this endpoint; use the Redis protocol".to_owned()))
    }
    /// Pauses the writes of Redis clients for so many ms, or all their commands. `None` ends the pause.
    fn pause_clients(&self, pause: Option<(u64, bool)>) -> Result<(), Error> {
        let _ = pause;
        Err(Error::NotOffered("clients cannot be paused on this endpoint".to_owned()))
    }
    /// A connection gets what is published under a name from now on. `database` is the one that it has selected.
    fn subscribe(&self, client: u64, topic: Topic, name: &Bytes, database: u8) -> Result<(), Error> {
        let _ = (client, topic, name, database);
        Err(Error::NotOffered("subscriptions are not supported on this endpoint; use the Redis protocol".to_owned()))
    }
    /// Ends a subscription.
    fn unsubscribe(&self, client: u64, topic: Topic, name: &Bytes) {
        let _ = (client, topic, name);
    }
    /// Fails on a removed node, which exchanges no messages with others.
    fn check_is_member(&self) -> Result<(), Error> {
        Ok(())
    }
    /// Sends a message to all who have subscribed; returns how many there are at this node.
    fn publish(&self, message: Message) -> usize {
        let _ = message;
        0
    }
    /// The names that clients of this node have subscribed to, and how many have.
    fn subscriptions(&self, topic: Topic) -> Vec<(Bytes, usize)> {
        let _ = topic;
        Vec::new()
    }

    /// How many clients have subscribed to one name.
    fn subscriber_count(&self, topic: Topic, name: &Bytes) -> usize {
        self.subscriptions(topic).into_iter().find(|(other, _)| other == name).map_or(0, |(_, count)| count)
    }
    /// The table of keys that clients cache.
    fn tracker(&self) -> Option<&Tracker> {
        None
    }
    /// The queue of a connection's invalidations; `None` if no connection has this id.
    fn invalidations(&self, client: u64) -> Option<Arc<Invalidations>> {
        let _ = client;
        None
    }
    /// Starts tracking for a connection, or replaces its options.
    fn start_tracking(&self, client: u64, options: &TrackingOptions) -> Result<(), Error> {
        let _ = (client, options);
        Err(Error::NotOffered("tracking is not supported on this endpoint; use the Redis protocol".to_owned()))
    }
    /// Stops tracking for a connection.
    fn stop_tracking(&self, client: u64) {
        let _ = client;
    }
    /// The node's id for clients in cluster mode: 40 hexadecimal digits, the same after every start. `None`: cluster
    /// support is disabled.
    fn cluster_node_id(&self) -> Option<String> {
        None
    }
    /// The node's place among the shards. Called for every command.
    fn ownership(&self) -> crate::Ownership {
        crate::Ownership::Unsharded
    }
    /// False while some other shard is known to be below format level 14.
    fn are_shards_upgraded(&self) -> bool {
        true
    }
    /// Whether a cluster without shards has spare nodes, and so wants [`Host::note_cross_slot`].
    fn expects_shards(&self) -> bool {
        false
    }
    /// Records the error that a command would get if the cluster had a second shard.
    fn note_cross_slot(&self, _refusal: String) {}
    /// The node's id for the clients of a listener that is always in cluster mode.
    fn id_in_cluster(&self) -> String {
        self.cluster_node_id().unwrap_or_default()
    }
    /// One node of each other shard in this region.
    fn other_shards(&self) -> Vec<crate::SlotOwner> {
        Vec::new()
    }
    /// The node's own address on the connection of a client; `None` if that connection has none.
    fn reached_at(&self, client: u64) -> Option<SocketAddr> {
        let _ = client;
        None
    }
}

/// How a command goes on that has found nothing to take.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Turn {
    /// It runs again at once.
    Again,
    /// It runs again when it is its turn, or when its time is over.
    Later,
    /// It does not wait any longer.
    Over,
}

/// The state of a key when `WATCH` was called.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WatchStamp {
    /// The version of the key.
    pub version: u64,
    /// Whether the key had already expired, so that only its rows still existed.
    pub ended: bool,
    /// When the key ends unless a later write changes that, Unix ms.
    pub(super) end_ms: Option<u64>,
}

/// What Redis commands need beside records: watched keys, messages, and the queues of blocked clients.
pub trait Engine: RecordAccess {
    /// Like [`RecordAccess::write`], but only if no watched key has changed; `None` if one has.
    fn write_if_unchanged(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<Option<Reply>, Error>;

    /// Publishes a message of the last write, once that write is committed. Returns the number of its receivers.
    fn publish(&mut self, message: Message) -> usize;

    /// Starts watching a key.
    fn watch(&mut self, key: &[u8]) -> WatchStamp;

    /// Stops watching; once for each [`Engine::watch`].
    fn unwatch(&mut self, keys: &[(Bytes, WatchStamp)]);

    /// Whether none of these watched keys has changed here.
    fn is_unchanged(&mut self, watched: &[(Bytes, WatchStamp)]) -> bool;

    /// A number that stands for the state of a key, see [`crate::View::key_state`].
    fn key_state(&mut self, key: &[u8]) -> Result<u128, Error>;

    /// Whether a command that takes an element of these keys may run now: nobody who has waited for longer is about to.
    fn is_free(&mut self, keys: &[&[u8]]) -> bool;

    /// Gives the client a place among those that wait for elements of these keys, for so long; `None`: for ever. A client that has one keeps it. One that
    /// does not take elements away need not wait for the others.
    fn join_wait_queue(&mut self, keys: &[&[u8]], left_ms: Option<u64>, takes: bool) -> Result<Turn, Error>;

    /// Whether the client has a place there.
    fn is_in_line(&self) -> bool;

    /// Whether `CLIENT UNBLOCK` has ended the client's wait, or an error if it is to be told so.
    fn is_unblocked(&mut self) -> Result<bool, Error>;

    /// Gives up the client's place.
    fn leave_wait_queue(&mut self);
}

impl WatchStamp {
    /// The stamp of a key with this version and expiry, watched at `now_ms`.
    pub fn new(version: u64, end_ms: Option<u64>, now_ms: u64) -> WatchStamp {
        WatchStamp { version, ended: end_ms.is_some_and(|end_ms| end_ms <= now_ms), end_ms }
    }

    /// Whether the key existed when it was watched and has expired by `now_ms`. Expiry needs no write, so the version
    /// does not show it.
    pub fn ends_by(&self, now_ms: u64) -> bool {
        !self.ended && self.end_ms.is_some_and(|end_ms| end_ms <= now_ms)
    }
}
