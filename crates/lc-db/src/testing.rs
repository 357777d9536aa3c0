//! Replicas in memory, for the tests of commands: run commands on one replica, deliver its entries to another.
//!
//! Merging is not mocked: the commands, ops and rows are those of a node, without journal and links.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_core::{Dot, HlcClock, Level, ReplicaId, VersionVector};
use lc_crdt::{Digest, Entry, KeyRows, Op, RowError, RowKind, Rows, Stamp, StoredHead, apply};
use lc_policy::{Policy, Table, Tables, merge_text};

use crate::{
    AckRequirement, Beyond, Bounds, Engine, Error, Host, Message, ReadRequirement, RecordAccess, Reply, Session,
    SessionKey, Subscriptions, Token, Topic, Txn, View, WatchStamp,
};

/// Rows in a map, with a digest.
#[derive(Clone, Default)]
pub struct MapRows {
    rows: BTreeMap<Vec<u8>, Bytes>,
    digest: Digest,
    version: u64,
    visited: Arc<AtomicU64>,
}

impl MapRows {
    /// How many rows all scans have visited.
    pub fn visited(&self) -> u64 {
        self.visited.load(Ordering::Relaxed)
    }

    /// The digest of heads and elements.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// How many rows of any kind there are.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

impl Rows for MapRows {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        Ok(self.rows.get(row).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        let rows = self.rows.range(from.to_vec()..to.to_vec());
        rows.inspect(|_| _ = self.visited.fetch_add(1, Ordering::Relaxed)).all(|(row, value)| visit(row, value));
        Ok(())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        let rows = self.rows.range(from.to_vec()..to.to_vec()).rev();
        rows.inspect(|_| _ = self.visited.fetch_add(1, Ordering::Relaxed)).all(|(row, value)| visit(row, value));
        Ok(())
    }

    fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
        assert_eq!(self.rows.get(&row), old, "a caller gave an old row that is not there");
        if matches!(RowKind::of(&row), RowKind::Head | RowKind::Element) {
            self.digest.replace(&row, old.map(AsRef::as_ref), new.as_deref());
        }
        match new {
            Some(bytes) => self.rows.insert(row, bytes),
            None => self.rows.remove(&row),
        };
    }

    fn touched(&mut self, _key: Option<&[u8]>) {
        self.version += 1;
    }
}

/// One replica and a client of it. Its clock stands still until a test advances it.
#[derive(Default)]
pub struct Replica {
    /// Its rows.
    pub rows: MapRows,
    /// The version vector of its applied entries.
    pub vector: VersionVector,
    /// Every entry that this replica has committed.
    pub journal: Vec<Entry>,
    /// Its clock, Unix ms.
    pub now_ms: u64,
    /// The tables and their dials; none are declared at first.
    pub tables: Arc<Tables>,
    /// The number of regions that it assumes; initially 1.
    pub regions: usize,
    /// The acknowledgements that the last write should wait for. Nothing here waits for them.
    pub promised: Option<AckRequirement>,
    /// How many commands were refused.
    pub refused: u32,
    /// The size limits for its writes and reads.
    pub bounds: Bounds,
    /// How far the records that it reads are ahead of `vector`.
    pub ahead: Option<Beyond>,
    /// The number of writes that the journal still has no space for, and that must be executed again.
    pub crowded: u32,
    /// The number of writes that still find the lease run out when they are executed.
    pub without_lease: u32,
    /// The outcomes of the next forwarded writes, the last one first.
    pub forwarded: Vec<Result<Option<Reply>, Error>>,
    /// The nodes that can hold shares of quotas, and the quotas to rebalance.
    pub quotas: Arc<crate::quotas::QuotaContext>,
    id: u16,
    clock: HlcClock,
    session: Option<Session>,
    password: Option<String>,
    in_cluster_mode: bool,
    region: &'static str,
    /// The payloads of all published messages.
    pub published: RefCell<Vec<String>>,
    subscriptions: RefCell<Subscriptions>,
    /// The one setting that `CONFIG SET` may change.
    timeout: RefCell<String>,
}

impl Replica {
    /// A replica with this id, whose clock shows one million.
    pub fn new(id: u16) -> Replica {
        Replica {
            id,
            now_ms: 1_000_000,
            tables: Arc::new(Tables::default().at_level(Level::NEWEST)),
            regions: 1,
            session: Some(Session::new(1)),
            timeout: RefCell::new("0".to_owned()),
            ..Replica::default()
        }
    }

    /// The same replica with these tables declared.
    pub fn under(self, tables: Arc<Tables>) -> Replica {
        Replica { tables, ..self }
    }

    /// The same replica in this region.
    pub fn in_region(self, region: &'static str) -> Replica {
        Replica { region, ..self }
    }

    /// The same replica in a cluster of this level: it writes nothing that needs a later one.
    pub fn at_level(self, level: Level) -> Replica {
        Replica { tables: Arc::new(self.tables.as_ref().clone().at_level(level)), ..self }
    }

    /// The same replica with cluster support; its client has reached it at 192.0.2.1:7001.
    pub fn in_cluster_mode(self) -> Replica {
        Replica { in_cluster_mode: true, ..self }
    }

    /// Requires this password from clients; the user is `default`.
    pub fn require_password(&mut self, password: &str) {
        self.password = Some(password.to_owned());
    }

    /// Runs a command line (words separated by blanks, "quoted" where needed) and shows the reply as text.
    pub fn run(&mut self, line: &str) -> String {
        let words = words(line);
        let refs: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        show(&self.reply(&refs))
    }

    /// Runs a command and returns the reply itself.
    pub fn reply(&mut self, words: &[&[u8]]) -> Reply {
        let mut session = self.session.take().expect("put back below");
        let reply = session.execute(words, self);
        self.session = Some(session);
        reply
    }

    /// How many of the keys that `line` looks up exist, and how many do not.
    pub fn lookups_of(&mut self, line: &str) -> (u64, u64) {
        let of = |replica: &Replica| replica.session.as_ref().expect("put back after each command").lookups;
        let before = of(self);
        self.run(line);
        let after = of(self);
        (after.hits - before.hits, after.misses - before.misses)
    }

    /// The tables for which the client's commands counted since the last call.
    pub fn counted_for(&mut self) -> Vec<String> {
        let (session, mut tables) = (self.session.as_mut().expect("put back after each command"), Vec::new());
        session.tally.take(|table, _, _| tables.push(String::from_utf8_lossy(table).into_owned()));
        tables
    }

    /// Applies the entries that `other` has committed and this replica lacks.
    pub fn pull(&mut self, other: &Replica) {
        let missing: Vec<Entry> =
            other.journal.iter().filter(|entry| !self.vector.covers(entry.dot)).cloned().collect();
        for entry in missing {
            self.receive(&entry);
        }
    }

    /// Applies one entry of another replica, after encoding and decoding it. The entry's dependencies must be applied.
    pub fn receive(&mut self, entry: &Entry) {
        let mut bytes = Vec::new();
        entry.encode(&mut bytes);
        let entry = Entry::decode(bytes.into()).expect("encode and decode agree");
        assert!(self.vector.covers_all(&entry.deps), "a dependency is missing");
        apply(&mut self.rows, &entry).expect("map rows do not fail");
        self.vector.raise(entry.dot.replica, entry.dot.seq);
        self.clock.recover(entry.hlc);
    }
}

/// Delivers every entry to every replica, and checks that the replicas end equal.
pub fn settle(replicas: &mut [&mut Replica]) {
    // An entry may depend on one from a later replica in the list, so a single pass is not enough.
    loop {
        let journals: Vec<Vec<Entry>> = replicas.iter().map(|replica| replica.journal.clone()).collect();
        let mut carried = 0;
        for replica in replicas.iter_mut() {
            for entry in journals.iter().flatten() {
                if !replica.vector.covers(entry.dot) && replica.vector.covers_all(&entry.deps) {
                    replica.receive(entry);
                    carried += 1;
                }
            }
        }
        if carried == 0 {
            break;
        }
    }
    for pair in replicas.windows(2) {
        assert_eq!(pair[0].vector, pair[1].vector, "an entry was not carried");
        assert_eq!(pair[0].rows.digest(), pair[1].rows.digest(), "equal vectors must mean equal records");
    }
}

/// Tables by name, with their `merge` dials as text; the other dials are the default ones.
pub fn merging(tables: &[(&str, &str)]) -> Arc<Tables> {
    let table = |&(name, rule): &(&str, &str)| {
        let merge = merge_text::parse(rule).expect("a rule that there is");
        let policy = Policy { merge, ..Policy::default() };
        Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
    };
    Arc::new(Tables::new(1, tables.iter().map(table).collect()).at_level(Level::NEWEST))
}

/// Tables by name, with their placements as text; the other dials are the default ones.
pub fn placed(tables: &[(&str, &str)]) -> Arc<Tables> {
    let table = |&(name, regions): &(&str, &str)| {
        let policy = Policy { placement: regions.parse().expect("a placement"), ..Policy::default() };
        Table { name: name.to_owned(), version: 1, policy, placement_version: 1, target: None }
    };
    Arc::new(Tables::new(1, tables.iter().map(table).collect()).at_level(Level::NEWEST))
}

/// The methods of the named trait for a test's engine that is a single node: it has no neighbours, forwards no pipeline, and blocks no client.
#[macro_export]
macro_rules! single_node_engine {
    (Engine) => {
        fn publish(&mut self, message: $crate::Message) -> usize {
            $crate::RecordAccess::host(self).publish(message)
        }
        fn is_unchanged(&mut self, _watched: &[(::bytes::Bytes, $crate::WatchStamp)]) -> bool {
            true
        }
        fn key_state(&mut self, _key: &[u8]) -> Result<u128, $crate::Error> {
            Err($crate::Error::NotOffered("this engine forwards no watched keys".to_owned()))
        }
        fn is_free(&mut self, _keys: &[&[u8]]) -> bool {
            true
        }
        fn join_wait_queue(&mut self, _: &[&[u8]], _: Option<u64>, _: bool) -> Result<$crate::Turn, $crate::Error> {
            Ok($crate::Turn::Over)
        }
        fn is_in_line(&self) -> bool {
            false
        }
        fn is_unblocked(&mut self) -> Result<bool, $crate::Error> {
            Ok(false)
        }
        fn leave_wait_queue(&mut self) {}
    };
    (RecordAccess) => {
        fn forward(&mut self, _write: $crate::Forwardable) -> Result<Option<$crate::Reply>, $crate::Error> {
            self.require($crate::ReadRequirement::default())
        }
        fn fetch(&mut self, _fetch: $crate::RemoteFetch) -> Result<Option<$crate::Reply>, $crate::Error> {
            self.require($crate::ReadRequirement::default())
        }
        fn read_latest(
            &mut self,
            _keys: &[&[u8]],
            _ack_requirement: Option<$crate::AckRequirement>,
            _run: &mut dyn FnMut(&$crate::View<'_>) -> Result<$crate::Reply, $crate::Error>,
        ) -> Result<$crate::Reply, $crate::Error> {
            Err($crate::Error::NotOffered("this engine is no primary".to_owned()))
        }
        fn expect_long(&mut self) {}
        fn list_only(&mut self, _pattern: Option<&[u8]>) {}
        fn has_neighbours(&self) -> bool {
            false
        }
        fn zone_count(&self) -> usize {
            1
        }
        fn node(&self) -> ::lc_core::NodeId {
            ::lc_core::NodeId(0)
        }
        fn check_primary(&mut self, _keys: &[&[u8]]) -> Result<(), $crate::Error> {
            Ok(())
        }
        fn applied(&self) -> ::lc_core::VersionVector {
            ::lc_core::VersionVector::new()
        }
        fn again(&self) -> Option<$crate::Again> {
            None
        }
        fn forward_ahead(&mut self, _write: $crate::Forwardable) -> bool {
            false
        }
        fn next_ahead(&mut self) -> Result<Option<$crate::Reply>, $crate::Error> {
            Ok(None)
        }
        fn take_seen(&mut self) -> ::lc_core::VersionVector {
            ::lc_core::VersionVector::new()
        }
        fn receipt(&mut self) -> $crate::Receipt {
            $crate::Receipt::default()
        }
    };
}

/// Whatever a command stores must pass the checks of a node that receives it by state transfer or in a quorum read.
fn assert_peers_accept(rows: &MapRows, ops: &[Op]) {
    let visited = rows.visited();
    for key in ops.chunk_by(|one, next| one.key() == next.key()).filter_map(|ops| ops[0].key()) {
        // Larger keys would make the tests slow.
        let Ok(stored) = KeyRows::read(rows, key, 8 << 10) else { continue };
        let mut bytes = Vec::new();
        stored.encode(&mut bytes);
        assert_eq!(KeyRows::decode(&mut Reader::new(bytes.into())), Ok(stored), "{key:?}");
    }
    rows.visited.store(visited, Ordering::Relaxed);
}

impl RecordAccess for Replica {
    single_node_engine!(RecordAccess);

    fn host(&self) -> &dyn Host {
        self
    }

    fn read(
        &mut self,
        _keys: &[&[u8]],
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        run(&View::new(&self.rows, self.now_ms, 7)
            .under(&self.tables)
            .with_quotas(Some(&self.quotas))
            .ahead(self.ahead.clone()))
    }

    fn write(&mut self, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        if self.crowded > 0 {
            self.crowded -= 1;
            return Err(Error::Later);
        }
        if self.without_lease > 0 {
            self.without_lease -= 1;
            return Err(Error::NoHome("no lease".to_owned()));
        }
        let before = self.rows.clone();
        let mut part = None;
        loop {
            let seq = self.vector.get(ReplicaId(self.id)) + 1;
            let (dot, hlc, deps) =
                (Dot::new(ReplicaId(self.id), seq), self.clock.next(self.now_ms), self.vector.clone());
            let stamp = Stamp { dot, hlc, deps: &deps };
            let mut txn = Txn::new(&mut self.rows, stamp, self.now_ms, seq)
                .under(&self.tables)
                .in_region(self.region)
                .with_quotas(&self.quotas)
                .resume(part);
            let outcome = run(&mut txn);
            part = txn.next_part();
            let ops = txn.into_ops();
            if outcome.is_err() {
                self.rows = before;
                return outcome;
            }
            if !ops.is_empty() {
                assert_peers_accept(&self.rows, &ops);
                self.vector.raise(ReplicaId(self.id), seq);
                self.journal.push(Entry { dot, prev_seq: seq - 1, hlc, deps, ops });
            }
            if part.is_none() {
                return outcome;
            }
        }
    }

    fn region(&self) -> &str {
        self.region
    }

    fn all_plain(&self) -> bool {
        self.tables.all_plain()
    }

    fn tables(&self) -> Arc<Tables> {
        self.tables.clone()
    }

    fn region_count(&self) -> usize {
        self.regions
    }

    /// Succeeds if the conditions are met here, and otherwise fails at once, because a replica in a test has no others
    /// to ask.
    fn require(&mut self, requirement: ReadRequirement) -> Result<Option<Reply>, Error> {
        if let Some(outcome) = self.forwarded.pop() {
            return outcome;
        }
        if let Some((replica, seq)) = requirement.covers.iter().find(|&(replica, seq)| self.vector.get(replica) < seq) {
            return Err(Error::Behind(format!("this replica lacks {replica}:{seq}")));
        }
        if self.ahead == Some(Beyond::Uneven) {
            return Err(Error::arriving());
        }
        if let Some(quorum) = requirement.quorum {
            let silent = String::new();
            return Err(Error::NoQuorum {
                have: 1,
                need: quorum as u16,
                waited_ms: requirement.wait_ms as u32,
                silent: silent.into(),
            });
        }
        match requirement.fresh_ms {
            Some(ms) => Err(Error::Stale(format!("nobody is known to be fresh within {ms} ms"))),
            None => Ok(None),
        }
    }

    fn has_applied(&self, vector: &VersionVector) -> bool {
        self.vector.covers_all(vector)
    }

    fn refused(&mut self) {
        self.refused += 1;
    }

    fn ack_requirement(&mut self, ack_requirement: AckRequirement) {
        self.promised = Some(ack_requirement);
    }

    fn session_token(&mut self, seen: &VersionVector) -> Result<String, Error> {
        let mut vector = self.vector.clone();
        vector.merge(seen);
        Ok(Token::seal(&vector, &session_key()))
    }

    fn open_token(&mut self, token: &[u8]) -> Result<VersionVector, Error> {
        let vector = Token::open(token, &[session_key()])?;
        let (named, own) = (vector.get(ReplicaId(self.id)), self.vector.get(ReplicaId(self.id)));
        if named > own {
            return Err(Error::Token(format!("it names write {named} of this replica, which has made {own}")));
        }
        Ok(vector)
    }
}

impl Engine for Replica {
    single_node_engine!(Engine);

    fn write_if_unchanged(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<Option<Reply>, Error> {
        // Any change counts, not only a change of a watched key. That is stricter than a node, and enough for tests
        // with one client.
        if watched.iter().any(|(_, stamp)| stamp.version != self.rows.version || stamp.ends_by(self.now_ms)) {
            return Ok(None);
        }
        self.write(run).map(Some)
    }

    fn watch(&mut self, key: &[u8]) -> WatchStamp {
        let head = StoredHead::read(&self.rows, key).expect("map rows do not fail").head;
        WatchStamp::new(self.rows.version, head.expires_ms(), self.now_ms)
    }

    fn unwatch(&mut self, _keys: &[(Bytes, WatchStamp)]) {}
}

/// The key that signs the tokens of all replicas in tests.
fn session_key() -> SessionKey {
    SessionKey::new([7; 32])
}

impl Host for Replica {
    fn bounds(&self) -> Bounds {
        self.bounds
    }
    fn now_ms(&self) -> u64 {
        self.now_ms
    }
    fn info(&self, section: Option<&str>) -> String {
        let is_wanted = matches!(section, None | Some("default" | "replica"));
        if is_wanted { format!("# Replica\r\nid:{}\r\n", ReplicaId(self.id)) } else { String::new() }
    }
    fn config(&self) -> Vec<(String, String)> {
        vec![("maxclients".to_owned(), "100".to_owned()), ("timeout".to_owned(), self.timeout.borrow().clone())]
    }
    fn set_config(&self, name: &str, value: &str) -> Result<(), Error> {
        if name == "timeout" {
            *self.timeout.borrow_mut() = value.to_owned();
            return Ok(());
        }
        Err(Error::caller(format!("CONFIG SET failed - '{name}' can not be changed in a test")))
    }
    fn reset_statistics(&self) {}
    fn password_required(&self) -> bool {
        self.password.is_some()
    }
    fn authenticate(&self, _client: u64, user: &str, password: &[u8]) -> bool {
        user == "default" && self.password.as_ref().is_none_or(|right| right.as_bytes() == password)
    }
    fn clients(&self) -> Vec<(u64, String)> {
        vec![(1, "id=1".to_owned())]
    }
    fn kill_client(&self, id: u64) -> bool {
        id == 1
    }
    fn key_count(&self) -> Option<u64> {
        View::new(&self.rows, 0, 0).key_count(0).ok()
    }
    fn ownership(&self) -> crate::Ownership {
        self.tables.shard().cloned().map_or(crate::Ownership::Unsharded, crate::Ownership::Shard)
    }
    fn cluster_node_id(&self) -> Option<String> {
        self.in_cluster_mode.then(|| format!("{:040x}", self.id))
    }
    fn subscribe(&self, client: u64, topic: Topic, name: &Bytes, database: u8) -> Result<(), Error> {
        self.subscriptions.borrow_mut().enter(topic, name, client, database);
        Ok(())
    }
    fn unsubscribe(&self, client: u64, topic: Topic, name: &Bytes) {
        self.subscriptions.borrow_mut().leave(topic, name, client);
    }
    fn publish(&self, message: Message) -> usize {
        self.published.borrow_mut().push(String::from_utf8_lossy(&message.payload).into_owned());
        self.subscriptions.borrow().receivers(&message).iter().map(|(clients, _)| clients.len()).sum()
    }
    fn subscriptions(&self, topic: Topic) -> Vec<(Bytes, usize)> {
        self.subscriptions.borrow().of(topic).map(|(name, clients)| (name.clone(), clients.count())).collect()
    }
    fn reached_at(&self, _client: u64) -> Option<SocketAddr> {
        Some(SocketAddr::from(([192, 0, 2, 1], 7001)))
    }
}

/// Splits a line into words; `"..."` keeps blanks together and knows `\"`, `\\`, `\n`, `\r`, `\xHH`.
pub fn words(line: &str) -> Vec<Vec<u8>> {
    let mut words = Vec::new();
    let mut left = line.trim_start();
    while !left.is_empty() {
        let (word, rest) = match left.strip_prefix('"') {
            Some(quoted) => quoted_word(quoted),
            None => {
                let end = left.find(char::is_whitespace).unwrap_or(left.len());
                (left.as_bytes()[..end].to_vec(), &left[end..])
            }
        };
        words.push(word);
        left = rest.trim_start();
    }
    words
}

fn quoted_word(quoted: &str) -> (Vec<u8>, &str) {
    let mut word = Vec::new();
    let mut chars = quoted.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return (word, &quoted[at + 1..]),
            '\\' => match chars.next().map(|(_, escaped)| escaped) {
                Some('n') => word.push(b'\n'),
                Some('r') => word.push(b'\r'),
                Some('x') => {
                    let hex: String = chars.by_ref().take(2).map(|(_, digit)| digit).collect();
                    word.push(u8::from_str_radix(&hex, 16).expect("two hex digits after \\x"));
                }
                Some(other) => word.extend_from_slice(other.to_string().as_bytes()),
                None => break,
            },
            other => word.extend_from_slice(other.to_string().as_bytes()),
        }
    }
    panic!("a quote is not closed");
}

/// A reply on one line: bulk strings as they are, lists in brackets, `nil`, errors with their code.
pub fn show(reply: &Reply) -> String {
    let list = |items: &[Reply]| items.iter().map(show).collect::<Vec<_>>().join(" ");
    match reply {
        Reply::Word(word) => (*word).to_owned(),
        Reply::Int(value) => value.to_string(),
        Reply::Bulk(bytes) if bytes.is_empty() => "\"\"".to_owned(),
        Reply::Bulk(bytes) => bytes.escape_ascii().to_string(),
        Reply::Nil | Reply::NilArray => "nil".to_owned(),
        Reply::Bool(yes) => yes.to_string(),
        Reply::Double(value) => crate::float::format(*value),
        Reply::Array(items) => format!("[{}]", list(items)),
        Reply::Set(items) => {
            let mut shown: Vec<String> = items.iter().map(show).collect();
            shown.sort();
            format!("{{{}}}", shown.join(" "))
        }
        Reply::Named(pairs) | Reply::Pairs(pairs) => {
            let shown: Vec<String> =
                pairs.iter().map(|(one, other)| format!("[{} {}]", show(one), show(other))).collect();
            format!("[{}]", shown.join(" "))
        }
        Reply::Map(pairs) => {
            let mut shown: Vec<String> =
                pairs.iter().map(|(key, value)| format!("{}={}", show(key), show(value))).collect();
            shown.sort();
            format!("{{{}}}", shown.join(" "))
        }
        Reply::Text(text) => text.clone(),
        Reply::Push(items) => format!(">[{}]", list(items)),
        Reply::Several(items) => list(items),
        Reply::ByProtocol(both) => list(&both[..1]),
        Reply::Error(error) => error.line(),
    }
}
