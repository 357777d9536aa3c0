//! Client-side caching (`CLIENT TRACKING`): which clients may have cached which keys.
//!
//! A session registers a key *before* it reads it, and the member reports every changed row under its write lock. So a
//! change is either visible to the read or invalidates it. A connection never sends an invalidation between a read and
//! its reply.

use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashMap;
use lc_policy::KeyClass;
use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;

use crate::databases;

mod invalidations;

pub use invalidations::Invalidations;

/// The options of `CLIENT TRACKING ON`.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TrackingOptions {
    /// The connection that gets the invalidations instead of this one.
    pub redirect: Option<u64>,
    /// Which keys are tracked.
    pub mode: TrackingMode,
    /// In broadcast mode: the prefixes of the tracked keys; at least one, which may be empty.
    pub prefixes: Vec<Bytes>,
    /// Whether the connection's own writes cause no invalidation.
    pub no_loop: bool,
    /// Whether it needs the changes of other shards too, because its commands are forwarded to them.
    pub all_shards: bool,
}

/// Which keys a connection tracks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TrackingMode {
    /// Every key that it reads.
    #[default]
    Reads,
    /// The keys that it reads right after `CLIENT CACHING YES`.
    OptIn,
    /// The keys that it reads, except right after `CLIENT CACHING NO`.
    OptOut,
    /// Every key with one of its prefixes, whether it was read or not.
    Broadcast,
}

/// The tracking clients of a node, and their keys.
pub struct Tracker {
    state: Mutex<State>,
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    clients: HashMap<u64, Client, RandomState>,
    /// The readers of each key, sorted. They may include clients that have stopped tracking.
    keys: Keys,
    /// The keys before [`Tracker::all_changed`], which runs under the member's lock. The next reader frees them.
    discarded: Option<Box<Keys>>,
    /// The prefixes of all clients in broadcast mode.
    prefixes: Vec<(Bytes, u64)>,
    bytes: usize,
    /// The client whose write is being executed.
    writer: Option<u64>,
}

/// In parts, because a hash table grows all at once: 80 ms for half a million keys.
#[derive(Default)]
struct Keys {
    hasher: RandomState,
    parts: [HashMap<Bytes, Readers, RandomState>; 32],
}

type Readers = SmallVec<Reader, 2>;

impl Keys {
    fn part_of(&mut self, key: &[u8]) -> &mut HashMap<Bytes, Readers, RandomState> {
        &mut self.parts[self.hasher.hash_one(key) as usize % self.parts.len()]
    }

    fn len(&self) -> usize {
        self.parts.iter().map(HashMap::len).sum()
    }
}

struct Client {
    own: Arc<Invalidations>,
    target: Arc<Invalidations>,
    redirect: Option<u64>,
    no_loop: bool,
    all_shards: bool,
    is_redirect_broken: bool,
}

/// A client, and the database in which it read a key. The client knows the key without that database's prefix.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Reader {
    client: u64,
    database: u8,
}

impl Default for Tracker {
    fn default() -> Tracker {
        Tracker { state: Mutex::default(), bytes_max: TABLE_BYTES_MAX }
    }
}

impl Tracker {
    /// Starts tracking for a client, or replaces its options. `own` is its queue, and `target` gets its invalidations.
    pub fn start(&self, id: u64, options: &TrackingOptions, own: Arc<Invalidations>, target: Arc<Invalidations>) {
        let mut state = self.state.lock();
        let TrackingOptions { redirect, no_loop, all_shards, .. } = *options;
        state.clients.insert(id, Client { own, target, redirect, no_loop, all_shards, is_redirect_broken: false });
        state.prefixes.retain(|(_, client)| *client != id);
        state.prefixes.extend(options.prefixes.iter().map(|prefix| (prefix.clone(), id)));
    }

    /// Stops tracking for a client.
    pub fn stop(&self, id: u64) {
        let mut state = self.state.lock();
        if state.clients.remove(&id).is_some() {
            state.prefixes.retain(|(_, client)| *client != id);
        }
        if state.clients.is_empty() {
            let unused = std::mem::take(&mut *state);
            // Writes need the lock, and a full table takes tens of milliseconds to free.
            drop(state);
            drop(unused);
        }
    }

    /// A connection has ended. Its redirect target must drop its cache, because nothing invalidates it from now on.
    /// Clients that redirect to the connection are told that it is gone.
    pub fn disconnected(&self, id: u64) {
        for (other, client) in &mut self.state.lock().clients {
            if *other == id {
                client.target.push_all();
            } else if client.redirect == Some(id) {
                client.is_redirect_broken = true;
                client.own.push_broken_redirect(id);
            }
        }
        self.stop(id);
    }

    /// Registers keys that a client is about to read. `database` is the one that it has selected.
    pub(crate) fn track(&self, client: u64, database: u8, keys: &[&[u8]]) {
        for keys in keys.chunks(KEYS_AT_ONCE) {
            let mut state = self.state.lock();
            keys.iter().for_each(|key| state.add(key, Reader { client, database }));
            while state.bytes > self.bytes_max {
                state.evict();
            }
            let discarded = state.discarded.take();
            MutexGuard::unlock_fair(state);
            drop(discarded);
        }
    }

    /// Invalidates keys for one client, so that it does not cache the reply that it is about to get.
    pub(crate) fn invalidate_for(&self, client: u64, database: u8, keys: &[&[u8]]) {
        let target = self.state.lock().clients.get(&client).map(|client| client.target.clone());
        if let Some(target) = target {
            keys.iter().for_each(|key| target.push_key(name_in(database, key)));
        }
    }

    /// A key has changed or expired.
    pub fn changed(&self, key: &[u8]) {
        self.invalidate(key, true);
    }

    /// The same in another shard.
    pub fn changed_elsewhere(&self, key: &[u8]) {
        self.invalidate(key, false);
    }

    fn invalidate(&self, key: &[u8], is_here: bool) {
        let mut state = self.state.lock();
        let writer = state.writer.filter(|_| is_here);
        if let Some(readers) = state.keys.part_of(key).remove(key) {
            state.bytes -= bytes_of(key, readers.len());
            readers.iter().for_each(|reader| state.notify(reader.client, name_in(reader.database, key), writer));
        }
        if state.prefixes.is_empty() || !KeyClass::of(key).is_client_data() {
            return;
        }
        let key: &[u8] = &lc_policy::client_key(key);
        // A key of another database has two names, because database 0 shows it with its prefix.
        let short = Some(name_in(databases::number_of(key), key)).filter(|short| short.len() < key.len());
        for name in short.into_iter().chain([key]) {
            let matching = state.prefixes.iter().filter(|(prefix, _)| name.starts_with(prefix));
            // Other shards are clients too, and must not get their own changes back.
            let matching = matching.filter(|(_, client)| is_here || state.of_all_shards(*client).is_some());
            matching.for_each(|(_, client)| state.notify(*client, name, writer));
        }
    }

    /// Any key may have changed.
    pub fn all_changed(&self) {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.bytes) > 0 {
            state.discarded = Some(Box::new(std::mem::take(&mut state.keys)));
        }
        state.clients.values().for_each(|client| client.target.push_all());
    }

    /// Any key of another shard may have changed.
    pub fn all_changed_elsewhere(&self) {
        let state = self.state.lock();
        state.clients.values().filter(|client| client.all_shards).for_each(|client| client.target.push_all());
    }

    /// Another shard has begun to report the keys with this prefix. Their earlier changes were missed.
    pub fn prefix_begins_elsewhere(&self, prefix: &[u8]) {
        let state = self.state.lock();
        let clients =
            state.prefixes.iter().filter(|(it, _)| it == prefix).filter_map(|(_, id)| state.of_all_shards(*id));
        clients.for_each(|client| client.target.push_all());
    }

    /// The prefixes of the clients that need the changes of other shards; `None` without such clients.
    pub fn prefixes_elsewhere(&self) -> Option<BTreeSet<Bytes>> {
        let state = self.state.lock();
        let wanted = state.prefixes.iter().filter(|(_, id)| state.of_all_shards(*id).is_some());
        state.clients.values().any(|client| client.all_shards).then(|| wanted.map(|(it, _)| it.clone()).collect())
    }

    /// Names the client whose write causes the next changes, for `NOLOOP`. The caller holds the member's write lock.
    pub fn set_writer(&self, writer: Option<u64>) {
        self.state.lock().writer = writer;
    }

    /// Whether the connection that gets a client's invalidations has ended.
    pub(crate) fn is_redirect_broken(&self, id: u64) -> bool {
        self.state.lock().clients.get(&id).is_some_and(|client| client.is_redirect_broken)
    }

    /// The number of tracking clients.
    pub fn client_count(&self) -> usize {
        self.state.lock().clients.len()
    }

    /// The number of tracked keys.
    pub fn key_count(&self) -> usize {
        self.state.lock().keys.len()
    }
}

impl State {
    fn add(&mut self, key: &[u8], reader: Reader) {
        let part = self.keys.part_of(key);
        let Some(readers) = part.get_mut(key) else {
            part.insert(Bytes::copy_from_slice(key), SmallVec::from([reader]));
            self.bytes += bytes_of(key, 1);
            return;
        };
        let Err(at) = readers.binary_search(&reader) else { return };
        self.bytes -= bytes_of(key, readers.len());
        readers.insert(at, reader);
        // A key that never changes would otherwise keep every connection that has ever read it.
        if readers.len() > 2 * self.clients.len() {
            readers.retain(|reader| self.clients.contains_key(&reader.client));
        }
        self.bytes += bytes_of(key, readers.len());
    }

    fn of_all_shards(&self, id: u64) -> Option<&Client> {
        self.clients.get(&id).filter(|client| client.all_shards)
    }

    fn notify(&self, id: u64, name: &[u8], writer: Option<u64>) {
        if let Some(client) = self.clients.get(&id).filter(|client| !client.no_loop || writer != Some(id)) {
            client.target.push_key(name);
        }
    }

    /// Invalidates and forgets a share of the keys, in the arbitrary order of their hashes.
    fn evict(&mut self) {
        let mut count = 0;
        let mut is_kept = |key: &Bytes, readers: &mut Readers| {
            count += 1;
            if count % EVICT_ONE_IN != 1 {
                return true;
            }
            self.bytes -= bytes_of(key, readers.len());
            for reader in readers.iter() {
                if let Some(client) = self.clients.get(&reader.client) {
                    client.target.push_key(name_in(reader.database, key));
                }
            }
            false
        };
        self.keys.parts.iter_mut().for_each(|part| part.retain(&mut is_kept));
    }
}

/// A key as a client sees it that has selected `database`.
fn name_in(database: u8, key: &[u8]) -> &[u8] {
    key.strip_prefix(databases::prefix(database)).unwrap_or(key)
}

fn bytes_of(key: &[u8], readers: usize) -> usize {
    KEY_OVERHEAD_BYTES + key.len() + readers * size_of::<Reader>()
}

/// About half a million short keys.
const TABLE_BYTES_MAX: usize = 64 << 20;
const KEY_OVERHEAD_BYTES: usize = 96;
/// Keys that a reader registers in one hold of the lock, which every write needs too.
const KEYS_AT_ONCE: usize = 256;
/// The evicted keys of a full table fit into one client's queue.
const EVICT_ONE_IN: usize = 64;

#[cfg(test)]
mod tests;
