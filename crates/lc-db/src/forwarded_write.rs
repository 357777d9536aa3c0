//! Writes that another node executes: where they go, and how they run there.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_core::{NodeId, VersionVector};
use lc_policy::{Ack, NoHome, Primary, Tables};

use crate::across::{Foreign, Role, Step, Watched};
use crate::command_spec::{Group, Run};
use crate::commands::keyspace::dbsize;
use crate::consistency::{AckRequirement, ConsistencyOverride, Dials, keys_of};
use crate::coordination::{Isolation, fail_over_separately, needs_coordinator, needs_read_locks, obstacle};
use crate::reply_scope::{reply_key, unlisted};
use crate::request_id::{RequestId, earlier_reply, run_once, run_queue_once};
use crate::session::{FORWARDED, Queued};
use crate::{
    Capacity, Error, Expiry, ForwardedCommands, LockMode, LockRequest, Lookups, Reply, ReplyLimits, Txn, View, commands,
};

/// One write, as it is forwarded to the primary.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ForwardedWrite {
    /// Its commands.
    pub commands: ForwardedCommands,
    /// Whether the commands are a transaction, so that the reply is a list.
    pub is_transaction: bool,
    /// Keys that must be as they were when they were watched, with their [`View::key_state`] at that time.
    pub watched: Vec<(Bytes, u128)>,
    /// A vector that covers no write of a watched key after its `WATCH`; empty without watched keys.
    pub seen: VersionVector,
    /// The `ack` setting that the request chose instead of the table's.
    pub ack: Option<Ack>,
    /// The id by which the client tells the request from others, should it send it again.
    pub id: Option<Bytes>,
    /// Whether the client's user or region may not read every key, so that the id must not bring it another request's reply.
    pub is_limited: bool,
    /// Whether it is a blocking command that has waited at the primary before.
    pub has_waited: bool,
    /// Set if the keys have several primaries: the key whose primary coordinates the write.
    pub anchor: Option<Bytes>,
    /// Set if this is a coordinator's request for locks, which has no commands.
    pub lock: Option<Box<LockRequest>>,
    /// Set if it belongs to a transaction across shards.
    pub across: Option<Box<Role>>,
    /// Keys that stand for the tables which its commands use without naming a key. It is routed as if it read them.
    pub stand_ins: Vec<Bytes>,
    /// Set if the sender takes a reply in several frames. Otherwise the reply must fit one.
    pub reply_limits: Option<ReplyLimits>,
}

impl ForwardedWrite {
    /// Whether it is a transaction whose keys may be in other shards. Its anchor is none of its keys.
    pub fn spans_shards(&self) -> bool {
        matches!(self.across.as_deref(), Some(Role::Transaction(_)))
    }

    /// Whether it only asks for the entries that the primary of its stand-ins has applied.
    pub fn is_barrier(&self) -> bool {
        self.commands.is_empty() && !self.stand_ins.is_empty()
    }

    /// The step of such a transaction that it carries.
    pub fn step(&self) -> Option<&Step> {
        if let Role::Step(step) = self.across.as_deref()? { Some(step) } else { None }
    }

    /// The watched keys of either.
    pub fn watched_across(&self) -> &[Watched] {
        match self.across.as_deref() {
            Some(Role::Transaction(watched)) => watched,
            Some(Role::Step(Step::Lock { watched, .. })) => watched.as_slice(),
            _ => &[],
        }
    }

    /// The watched keys of this shard, each with its state and its vector.
    pub fn watched_here<'a>(
        &'a self,
        tables: Option<&'a Tables>,
    ) -> impl Iterator<Item = (&'a Bytes, u128, &'a VersionVector)> {
        let shard = tables.and_then(Tables::shard);
        let own = self.watched_across().iter().filter(move |it| shard.is_none_or(|shard| shard.owns(&it.key)));
        let own = own.map(move |Watched { key, state, shard: number, seen }| {
            (key, if shard.is_some_and(|shard| shard.number == *number) { *state } else { MOVED_STATE }, seen)
        });
        self.watched.iter().map(|(key, state)| (key, *state, &self.seen)).chain(own)
    }

    /// All keys that the write touches or has watched.
    pub fn keys(&self) -> Vec<&[u8]> {
        let mut keys = self.commands.keys();
        keys.extend(self.other_keys());
        keys
    }

    /// Some or all of the keys, with at least the first one of each table, home and primary.
    pub fn sample_keys(&self, tables: &Tables) -> Vec<&[u8]> {
        let mut keys = self.commands.sample_keys(tables);
        keys.extend(self.other_keys());
        keys
    }

    /// The keys that are watched, to be locked, or stand-ins.
    pub fn other_keys(&self) -> impl Iterator<Item = &[u8]> {
        let watched = self.watched.iter().map(|(key, _)| key.as_ref());
        let watched = watched.chain(self.watched_across().iter().map(|it| it.key.as_ref()));
        watched
            .chain(self.stand_ins.iter().map(AsRef::as_ref))
            .chain(self.step().map(Step::key))
            .chain(self.lock.iter().flat_map(|lock| &lock.keys).map(|(key, _)| key.as_ref()))
    }

    /// Keys of each primary that executes the write.
    pub fn routing_keys(&self, tables: &Tables) -> Vec<&[u8]> {
        self.anchor.as_deref().map_or_else(|| self.sample_keys(tables), |anchor| vec![anchor])
    }

    /// Each key once, with the lock that the write needs on it.
    pub fn lock_modes(&self) -> BTreeMap<Bytes, LockMode> {
        let watched = self.watched.iter().map(|(key, _)| (key.clone(), LockMode::Shared));
        let mut modes: BTreeMap<Bytes, LockMode> = watched.collect();
        modes.extend(self.watched_across().iter().map(|it| (it.key.clone(), LockMode::Shared)));
        modes.extend(self.stand_ins.iter().map(|key| (key.clone(), LockMode::Shared)));
        if let Some(Step::Await(key)) = self.step() {
            modes.insert(key.clone(), LockMode::Shared);
        }
        modes.extend(self.lock.iter().flat_map(|lock| lock.keys.iter().cloned()));
        for words in self.commands.iter() {
            let mode = if only_reads(words) { LockMode::Shared } else { LockMode::Exclusive };
            for key in keys_of(words) {
                let strongest = modes.entry(Bytes::copy_from_slice(key)).or_insert(mode);
                *strongest = mode.max(*strongest);
            }
        }
        modes
    }

    /// Whether a coordinator has to run it, unless it is a blocking command.
    pub fn needs_coordinator(&self, tables: &Tables) -> bool {
        let keys = self.sample_keys(tables);
        self.lock.is_none()
            && (needs_coordinator(tables, &keys)
                || fail_over_separately(tables, &keys) && (!self.is_read() || needs_read_locks(tables, &keys)))
    }

    /// Whether it is a command that waits if it finds nothing.
    pub fn is_blocking(&self) -> bool {
        self.waits(&Reply::NilArray).is_some()
    }

    /// Whether no watched key has changed, as far as these records say.
    pub fn is_unchanged(&self, view: &View<'_>) -> Result<bool, Error> {
        for (key, state, _) in self.watched_here(view.tables()) {
            if view.key_state(key)? != state {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether it only reads.
    pub fn is_read(&self) -> bool {
        self.lock.is_none() && self.step().is_none() && self.commands.iter().all(|words| only_reads(words))
    }

    /// How long it waits on the primary, if it is a command that waits and this reply says that there was nothing.
    pub fn waits(&self, reply: &Reply) -> Option<Duration> {
        (matches!(reply, Reply::Nil | Reply::NilArray) && !self.is_transaction).then(|| self.commands.wait())?
    }

    /// Whether a command that waits takes away what it waits for, so that it has to wait for its turn.
    pub fn takes(&self) -> bool {
        let command = self.commands.first().and_then(|words| commands::find(words.first()?));
        command.is_some_and(|command| command.group == Group::Blocking)
    }

    /// Whether another node may be asked for it without doing it twice.
    pub fn is_repeatable(&self) -> bool {
        // A second execution would find the watched keys changed by the first one, and report that nothing was written.
        self.id.is_some() && self.watched.is_empty() && self.watched_across().is_empty()
            || self.step().is_some()
            || self.lock.is_some()
            || self.is_read()
    }

    /// Runs the write on the primary, and stores the reply for the next primary. `mark` is the key of the stored reply; `None`: not every node can read it.
    pub fn answer(&self, txn: &mut Txn<'_>, mark: Option<&[u8]>, again: Option<&Again>) -> Result<Reply, Error> {
        self.answer_with(txn, (mark, again), None)
    }

    /// Like [`ForwardedWrite::answer`], with the keys that its attempt has locked in other shards.
    pub fn answer_with(
        &self,
        txn: &mut Txn<'_>,
        (mark, again): (Option<&[u8]>, Option<&Again>),
        foreign: Option<&Foreign>,
    ) -> Result<Reply, Error> {
        txn.is_forwarded = true;
        if let Some(lock) = &self.lock {
            return lock.run(txn);
        }
        if let Some(stored) = again.and_then(|again| again.reply.clone()).filter(|_| self.is_read()) {
            return repeated_read(&txn.view(), &self.keys(), stored);
        }
        let before = txn.op_count();
        let reply = again_for(txn, again, |txn| match self.anchor.as_ref().zip(foreign) {
            Some(attempt) => txn.run_across(attempt, |txn| self.run(txn)),
            None => self.run(txn),
        })?;
        if let Some(anchor) = self.anchor.as_deref().filter(|_| txn.op_count() > before) {
            txn.anchor_at(anchor);
        }
        if let Some(mark) = mark
            && txn.op_count() > before
            && txn.next_part().is_none()
        {
            txn.note_answer(mark, &reply)?;
        }
        Ok(reply)
    }

    /// Its reply as an entry stores it; empty if the reply is too long, or placement forbids storing it.
    pub fn stored_reply(&self, tables: &Tables, reply: &Reply) -> Bytes {
        let is_storable = tables.restricted().is_empty() || reply_key(tables, &self.keys()).is_some();
        encoded_if(is_storable, reply).into()
    }

    /// Answers a write that its tables do not allow. They may have changed since an earlier attempt with the same id
    /// was executed, and `refusal` would tell its client that nothing was written.
    pub(crate) fn earlier_reply_or(
        &self,
        engine: &mut dyn crate::RecordAccess,
        refusal: Error,
    ) -> Result<Reply, Error> {
        let Some(id) = self.id.as_deref().filter(|_| !self.is_read()) else { return Err(refusal) };
        let id = RequestId { id, is_limited: self.is_limited };
        let queue = self.commands.iter().map(|words| queued(words)).collect::<Result<Vec<_>, Error>>()?;
        let tables = engine.tables();
        if let Some(ack) = self.ack_requirement(&tables, engine.region_count(), engine.region(), engine.zone_count())? {
            engine.ack_requirement(ack);
        }
        engine.write(&mut |txn| earlier_reply(txn, id, &queue, self.is_transaction)?.ok_or_else(|| refusal.clone()))
    }

    /// Runs the write.
    pub(crate) fn run(&self, txn: &mut Txn<'_>) -> Result<Reply, Error> {
        self.commands.charge(&txn.view())?;
        let queue = self.commands.iter().map(|words| queued(words)).collect::<Result<Vec<_>, Error>>()?;
        if let Some(tables) = txn.tables().filter(|tables| !tables.restricted().is_empty()) {
            // Watched keys do not count: the client's region need not hold them.
            let mut used = self.commands.keys();
            used.extend(self.stand_ins.iter().map(AsRef::<[u8]>::as_ref));
            txn.reply_scope.unlisted = unlisted(tables, &used);
            txn.reply_scope.is_unstorable = reply_key(tables, &self.keys()).is_none();
        }
        txn.stand_ins.clone_from(&self.stand_ins);
        let bounds = self.reply_limits.map(|limits| txn.bounds().with_reply_limits(limits));
        bounds.into_iter().for_each(|bounds| txn.bound(bounds));
        let id = self.id.as_deref().map(|id| RequestId { id, is_limited: self.is_limited });
        if !self.is_transaction {
            let [Queued { command, args, .. }] = queue.as_slice() else { return Err(Error::Syntax) };
            let Run::Write(run) = command.run else { return Err(Error::Syntax) };
            txn.run_alone();
            let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
            let keys = commands::keys_of(command, &args);
            return run_once(txn, id, &[(*command, args.as_slice())], &keys, |txn| txn.execute(command, &args, run));
        }
        if self.is_read() {
            txn.isolation = Isolation::Strong;
        }
        let capacity = Capacity::for_reply(bounds.unwrap_or(FORWARDED));
        let mut lookups = Lookups::default();
        let replies = run_queue_once(txn, id, &queue, &capacity, &mut lookups)?;
        txn.add_lookups(lookups);
        Ok(Reply::Array(replies.into_iter().map(|reply| reply.unwrap_or(Reply::Nil)).collect()))
    }

    /// The acknowledgements that the reply waits for, counted from the region `here` with its zones.
    pub fn ack_requirement(
        &self,
        tables: &Tables,
        regions: usize,
        here: &str,
        zones: usize,
    ) -> Result<Option<AckRequirement>, Error> {
        let with = |ack| {
            Dials::of(tables, &self.sample_keys(tables), ConsistencyOverride { ack, read: None }, regions)
                .ack_requirement(here, zones)
        };
        let mut ack_requirement = with(self.ack)?;
        // Locks are released only with the tables' acknowledgements, so a request cannot choose fewer.
        if self.anchor.is_some() {
            ack_requirement = with(None)?.into_iter().chain(ack_requirement).max_by_key(|ack| ack.copies);
        }
        Ok(ack_requirement.map(|ack_requirement| AckRequirement { has_id: self.id.is_some(), ..ack_requirement }))
    }
}

/// The retry of a write that was forwarded to a primary which has failed.
#[derive(Clone, PartialEq, Debug)]
pub struct Again {
    /// The key of the note that it was carried out by whoever took the place of the lost node.
    pub mark: Bytes,
    /// The reply that the lost node gave, as [`lc_crdt::Op::Answered`] has it; `None`: it has not carried the write out.
    pub reply: Option<Bytes>,
}

/// Runs a write, or gives the reply that a lost node has given. Either is noted under the name of the question, so that the write does not count twice
/// should the lost node return with it.
pub(crate) fn again_for(
    txn: &mut Txn<'_>,
    again: Option<&Again>,
    run: impl FnOnce(&mut Txn<'_>) -> Result<Reply, Error>,
) -> Result<Reply, Error> {
    let Some(Again { mark, reply }) = again else { return run(txn) };
    let known = match txn.view().string(mark)? {
        None => reply.clone(),
        known => known,
    };
    let ends = Expiry::At(txn.now_ms() + REPEATED_MS);
    if let Some(told) = known {
        if told.is_empty() {
            return Err(Error::Unknown(
                "the write was applied, but its reply was not stored: it is too long, or placement forbids it"
                    .to_owned(),
            ));
        }
        // As for a request with an id.
        if !txn.has_written(mark)? {
            txn.set_string(mark, &told, ends)?;
        }
        return Reply::decode(&mut Reader::new(told)).map_err(|malformed| Error::Rows(malformed.into()));
    }
    let before = txn.op_count();
    txn.reply_scope.is_retry = true;
    let reply = run(txn)?;
    if txn.op_count() > before && txn.next_part().is_none() {
        txn.set_string(mark, &kept(txn, &reply), ends)?;
    }
    Ok(reply)
}

/// A reply as it is kept for a repeated question; empty: it is too long, or placement forbids storing it.
pub(crate) fn kept(txn: &Txn<'_>, reply: &Reply) -> Vec<u8> {
    encoded_if(!txn.reply_scope.is_unstorable, reply)
}

fn encoded_if(is_storable: bool, reply: &Reply) -> Vec<u8> {
    let mut bytes = Vec::new();
    if is_storable && reply.bytes() <= KEPT_BYTES_MAX {
        reply.encode(&mut bytes);
    }
    bytes
}

/// Answers a read with the reply that a failed primary has stored for it.
pub(crate) fn repeated_read(view: &View<'_>, keys: &[&[u8]], stored: Bytes) -> Result<Reply, Error> {
    if stored.is_empty() {
        return Err(Error::Unavailable(
            "the primary failed, and later writes of the pipeline were applied, but the reply to this read was too long \
             to be stored; read again"
                .to_owned(),
        ));
    }
    // The reply may show writes that are not committed yet. Reading their keys makes it wait for them.
    for key in keys {
        view.head(key)?;
    }
    Reply::decode(&mut Reader::new(stored)).map_err(|malformed| Error::Rows(malformed.into()))
}

/// Matches no key. The shard that has watched a key cannot tell of changes after the key has moved.
const MOVED_STATE: u128 = u128::MAX;
/// How long it is remembered that a write was repeated after the loss of a node, which may return with it: a week.
const REPEATED_MS: u64 = 7 * 24 * 3_600_000;
/// The longest reply that is kept beside each write. A popped job is in its reply alone, so this has to hold the usual ones.
const KEPT_BYTES_MAX: usize = 64 << 10;

fn only_reads(words: &[Bytes]) -> bool {
    let command = words.first().and_then(|name| commands::find(name));
    command.is_some_and(|command| matches!(dbsize::as_read(command).run, Run::Read(_)))
}

fn queued(words: &[Bytes]) -> Result<Queued, Error> {
    let (name, args) = words.split_first().ok_or(Error::Syntax)?;
    let refs: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    let command = commands::offered(name, &refs)?;
    match command.arity.allows(args.len()) {
        true => Ok(Queued { command, args: args.to_vec(), database: 0 }),
        false => Err(Error::Arity(command.name.into())),
    }
}

/// The primary of these keys. It counts as changing while keys of one home have different primaries, because their
/// tables return from a failover or a drill one by one.
///
/// # Errors
/// The keys have no home, or several.
pub fn primary_of<'a>(tables: &'a Tables, keys: &[&[u8]]) -> Result<Primary<'a>, Error> {
    if !tables.has_primaries() {
        return Ok(Primary::Anybody);
    }
    let mut first: Option<(&[u8], Primary<'a>)> = None;
    let mut is_split = false;
    for key in keys {
        let primary = tables.primary(key).map_err(|why| no_home(key, &why))?;
        if primary == Primary::Anybody && key.starts_with(REDISSON_PREFIX) && obstacle(tables, keys).is_some() {
            continue;
        }
        match &first {
            None => first = Some((key, primary)),
            Some((_, same)) if *same == primary => {}
            // The keys may have one primary again once the change is over.
            Some((_, other)) if *other == Primary::Changing || primary == Primary::Changing => {
                first = Some((key, Primary::Changing));
            }
            Some((other, _)) if shared_home(tables, other, key).is_some() => is_split = true,
            Some((other, another)) => {
                let [one, two] = [(*other, another), (*key, &primary)]
                    .map(|(key, primary)| format!("{} {}", shown(key), by(primary)));
                let is_changing = |key: &&[u8]| tables.primary(key) == Ok(Primary::Changing);
                let why = match obstacle(tables, keys) {
                    // The only primary that may store all the tables can be the one that is changing.
                    None if keys.iter().any(is_changing) => return Ok(Primary::Changing),
                    why => why.unwrap_or_else(|| NO_BLOCKING.to_owned()),
                };
                return Err(Error::CrossHome(format!("the keys have different primaries: {one}, {two}; {why}")));
            }
        }
    }
    Ok(if is_split { Primary::Changing } else { first.map_or(Primary::Anybody, |(_, primary)| primary) })
}

/// Redisson's scripts declare a lock's channel and latch as keys, and name them `redisson_...:{lock}`. They belong to
/// the default table. Unless a coordinator can run the script, they are written at the lock's primary, like undeclared
/// keys.
const REDISSON_PREFIX: &[u8] = b"redisson_";

fn shared_home(tables: &Tables, one: &[u8], other: &[u8]) -> Option<Vec<u8>> {
    tables.declared_home(one).filter(|home| tables.declared_home(other).as_ref() == Some(home))
}

/// The error for keys of one home that still have different primaries when their write times out.
pub fn split_home(tables: &Tables, keys: &[&[u8]]) -> Option<Error> {
    let (first, rest) = keys.split_first()?;
    let region_of = |key: &[u8]| match tables.primary(key) {
        Ok(Primary::Node(node, region)) => Some((node, region)),
        _ => None,
    };
    let one = region_of(first)?;
    let (key, other) = rest.iter().find_map(|key| Some((key, region_of(key).filter(|other| *other != one)?)))?;
    let home = String::from_utf8_lossy(&shared_home(tables, first, key)?).into_owned();
    Some(Error::NoHome(format!(
        "tables {} and {} share the home {home}, but since a failover their primaries are in {} and {}; the command \
         was not executed, return both tables to their home with `lightcone home move`",
        tables.of_key(first).name,
        tables.of_key(key).name,
        one.1,
        other.1
    )))
}

/// Whether writes of these keys go to another node than `me`, or wait until it is clear which node is the primary.
pub(crate) fn goes_elsewhere(tables: &Tables, me: NodeId, keys: &[&[u8]]) -> Result<bool, Error> {
    if needs_coordinator(tables, keys) {
        return Ok(true);
    }
    Ok(match primary_of(tables, keys)? {
        Primary::Anybody => false,
        Primary::Node(node, _) => node != me,
        Primary::Changing => true,
    })
}

/// Refuses a command that writes to every key, where tables have homes and the server is not alone.
pub fn check_clears(tables: &Tables) -> Result<(), Error> {
    match crate::keyless::may_clear(tables) {
        true => Ok(()),
        false => Err(Error::CrossHome(
            "the cluster has tables with a home, so a flush takes several writes; send it outside of a transaction or \
                script, or upgrade every node"
                .to_owned(),
        )),
    }
}

fn by(primary: &Primary<'_>) -> String {
    match primary {
        Primary::Anybody => "has no home region".to_owned(),
        Primary::Node(_, region) => format!("has its primary in {region}"),
        Primary::Changing => "is changing its primary".to_owned(),
    }
}

pub(crate) fn awaits_regions(table: &str, awaited: &str) -> Error {
    Error::Unavailable(format!(
        "table {table} was restored from a backup, and has no primary until {awaited}; the command was not executed"
    ))
}

fn no_home(key: &[u8], why: &NoHome) -> Error {
    let NoHome { table, named, right, awaited } = why;
    if let Some(awaited) = awaited {
        return awaits_regions(table, awaited);
    }
    let right = right.join(", ");
    Error::caller(match named {
        Some(named) => {
            format!("{} has no home: '{named}' is not a region of table {table}; regions: {right}", shown(key))
        }
        None => format!(
            "{} has no home: the key lacks the segment that names one of the regions of table {table}: {right}",
            shown(key)
        ),
    })
}

pub(crate) fn shown(key: &[u8]) -> String {
    let text = String::from_utf8_lossy(key);
    let short: String = text.chars().take(SHOWN_CHARS).collect();
    if short.len() < text.len() { format!("{short}...") } else { short }
}

/// The only commands that no coordinator runs although their tables allow it.
const NO_BLOCKING: &str = "a command cannot block on several primaries; use its non-blocking form";
const SHOWN_CHARS: usize = 60;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use lc_core::NodeId;
    use lc_policy::{Homes, Policy, Primary, Table, Tables};

    use super::{primary_of, split_home};
    use crate::Error;

    /// Oslo is back after a failover. It has `stock` again, while Rome still has `orders` and Oslo's users.
    fn during_failback() -> Tables {
        let table = |(name, home): (&str, &str)| {
            let policy = Policy::from_words([("writers", format!("home({home})").as_str())]).expect("valid");
            Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
        };
        let tables = [("stock", "oslo"), ("orders", "rome"), ("users", "segment(2)"), ("sales", "rome")].map(table);
        let homes = Homes {
            nodes: BTreeMap::from([("oslo".into(), NodeId(1)), ("rome".into(), NodeId(2))]),
            declared: BTreeMap::from([("orders".into(), vec!["oslo".into()])]),
            heirs: BTreeMap::from([("users".into(), BTreeMap::from([("oslo".into(), "rome".into())]))]),
            ..Homes::default()
        };
        Tables::new(1, tables.into()).with_homes(homes)
    }

    fn keys(text: &str) -> Vec<&[u8]> {
        text.split(' ').map(str::as_bytes).collect()
    }

    #[test]
    fn keys_of_one_home_wait_while_their_primaries_differ() {
        let tables = during_failback();
        for text in ["stock:1 orders:1", "orders:1 stock:1 orders:2", "stock:1 users:oslo:1"] {
            assert_eq!(primary_of(&tables, &keys(text)), Ok(Primary::Changing), "{text}");
            let error = split_home(&tables, &keys(text)).expect(text).to_string();
            assert!(error.contains("share the home oslo"), "{error}");
        }
        assert_eq!(primary_of(&tables, &keys("orders:1 users:oslo:1")), Ok(Primary::Node(NodeId(2), "rome")));
    }

    #[test]
    fn keys_of_different_homes_are_refused_at_once() {
        let tables = during_failback();
        for text in ["stock:1 sales:1", "stock:1 users:rome:1", "stock:1 orders:1 sales:1", "stock:1 any:1"] {
            assert!(matches!(primary_of(&tables, &keys(text)), Err(Error::CrossHome(_))), "{text}");
        }
    }
}
