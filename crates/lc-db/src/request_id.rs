//! Writes with an id: a write is executed once, and its retries get the stored reply.
//!
//! The reply is an ordinary record beside the request's most restricted key, so it replicates together with the write.
//! It is followed by a fingerprint of the request. A client that may not read every key gets the reply only for a request
//! with the same fingerprint: that request has passed the checks of permissions and placement for all that the reply shows.

mod sources;

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_core::{Dot, Level};
use lc_crdt::{Entry, Op};
use lc_policy::{DEFAULT_TABLE, KeyClass, Tables, erasure_list_key, id_of_mark, mark_of};
use sha2::{Digest, Sha256};

use crate::arguments::Args;
use crate::crossing::named_fields;
use crate::erasure::hash_of;
use crate::permissions::ScriptScope;
use crate::permissions::keys::{Need, needed};
use crate::reply_scope::{possible_reply_keys, reply_key, unlisted};
use crate::session::{Queued, is_of_records, run_queue};
use crate::{Bounds, Capacity, Command, Error, Expiry, Group, Lookups, Reply, Txn, View, commands};
pub use sources::may_show_erased;
use sources::{Sources, has_text};

/// The id that a client has given its request.
#[derive(Clone, Copy)]
pub(crate) struct RequestId<'a> {
    pub id: &'a [u8],
    /// Whether the client's user or region may not read every key.
    pub is_limited: bool,
}

/// The commands of a request, each with its arguments.
type Commands<'a> = &'a [(&'a Command, Args<'a>)];

/// Refuses an id whose stored reply would be taken for another internal key.
pub(crate) fn check_id(id: &[u8]) -> Result<(), Error> {
    if id.is_empty() || id.len() > ID_BYTES_MAX {
        return Err(Error::caller(format!("an ID must be 1 to {ID_BYTES_MAX} bytes long")));
    }
    let mark = mark_of(b"key", id);
    if id_of_mark(&mark) != Some(id) || KeyClass::of(&mark) != KeyClass::RequestId {
        return Err(Error::caller("this binary ID is reserved; the command was not executed, send the ID as text"));
    }
    Ok(())
}

/// Runs a write unless one with the same id was applied to its keys; returns the stored reply in that case.
pub(crate) fn run_once(
    txn: &mut Txn<'_>,
    id: Option<RequestId<'_>>,
    commands: Commands<'_>,
    keys: &[&[u8]],
    run: impl FnOnce(&mut Txn<'_>) -> Result<Reply, Error>,
) -> Result<Reply, Error> {
    let is_stored = id.is_some() || txn.reply_scope.is_retry;
    let stand_ins = if is_stored && keys.is_empty() { txn.stand_ins.clone() } else { Vec::new() };
    let stand_ins: Vec<&[u8]> = stand_ins.iter().map(AsRef::as_ref).collect();
    let keys = if keys.is_empty() { &stand_ins } else { keys };
    let Some(&(mut key)) = keys.first().filter(|_| is_stored) else { return run(txn) };
    if let Some(tables) = txn.tables() {
        let narrowest = reply_key(tables, keys);
        key = narrowest.unwrap_or(key);
        txn.reply_scope.is_unstorable |= narrowest.is_none();
        txn.reply_scope.unlisted = unlisted(tables, keys);
    }
    let Some(id) = id else { return run(txn) };
    if let Some(StoredReply { reply, mark, stored }) = stored_reply(txn, id, commands, keys)? {
        // The client's reply waits for this node's last write. A reply that another node has stored may be here alone.
        if !txn.has_written(&mark)? {
            txn.set_string(&mark, &stored, Expiry::Keep)?;
        }
        return Ok(reply);
    }
    let before = txn.op_count();
    txn.reply_scope.is_stored = true;
    let reply = run(txn)?;
    if txn.next_part().is_some() {
        return Err(Error::caller("a value that needs several entries cannot be written with an ID"));
    }
    if txn.op_count() > before && !found_nothing(commands, &reply) {
        let is_unstorable = txn.reply_scope.is_unstorable;
        if is_unstorable && !shows_nothing(&reply) {
            return Err(Error::caller(NO_PLACE_FOR_REPLY));
        }
        let mut stored = Vec::new();
        reply.encode(&mut stored);
        // The fingerprint depends on all keys of the request, so it needs a place that may hold them.
        if !is_unstorable && txn.level() >= Level::LIFECYCLE {
            let sources = Sources::of(&reply, key, keys, txn.reply_scope.has_undeclared_keys);
            stored.extend(fingerprint(txn, commands, &sources));
            sources.encode(&mut stored);
        }
        txn.set_string(&mark_of(key, id.id), &stored, Expiry::At(txn.now_ms() + REMEMBERED_MS))?;
    }
    Ok(reply)
}

/// Like [`run_queue`], once for each id. A transaction that only reads needs no id.
pub(crate) fn run_queue_once(
    txn: &mut Txn<'_>,
    id: Option<RequestId<'_>>,
    queue: &[Queued],
    capacity: &Capacity,
    lookups: &mut Lookups,
) -> Result<Vec<Option<Reply>>, Error> {
    if id.is_none() || !queue.iter().any(|queued| queued.command.run.writes()) {
        return run_queue(txn, queue, capacity, lookups);
    }
    let run =
        |txn: &mut Txn<'_>| Ok(Reply::Array(run_queue(txn, queue, capacity, lookups)?.into_iter().flatten().collect()));
    let replies =
        with_commands(queue, |commands, keys| one_for_each(commands, run_once(txn, id, commands, keys, run)?));
    let mut replies = replies?.into_iter();
    Ok(queue.iter().map(|queued| if is_of_records(queued) { replies.next() } else { None }).collect())
}

/// The stored reply to these commands, if an earlier attempt has executed them. This node need not be their primary.
pub(crate) fn earlier_reply(
    txn: &mut Txn<'_>,
    id: RequestId<'_>,
    queue: &[Queued],
    is_transaction: bool,
) -> Result<Option<Reply>, Error> {
    with_commands(queue, |commands, keys| {
        let Some(StoredReply { reply, mark, .. }) = stored_reply(txn, id, commands, keys)? else { return Ok(None) };
        // As in `run_once`, the acknowledgements of a later write prove the copies of another node's. Every node may
        // write a tombstone, and this one is for the empty id, which no request has.
        if !txn.has_written(&mark)? {
            keep_request_id(txn, &mark_of(lc_policy::record_key(&mark), b""))?;
        }
        Ok(Some(if is_transaction { Reply::Array(one_for_each(commands, reply)?) } else { reply }))
    })
}

/// Calls `run` with the queued commands that use records, and with their keys.
fn with_commands<T>(queue: &[Queued], run: impl FnOnce(Commands<'_>, &[&[u8]]) -> T) -> T {
    let of_records = || queue.iter().filter(|queued| is_of_records(queued));
    let args: Vec<Vec<&[u8]>> = of_records().map(|queued| queued.args.iter().map(AsRef::as_ref).collect()).collect();
    let commands: Vec<(&Command, Args<'_>)> =
        of_records().zip(&args).map(|(queued, args)| (queued.command, args.as_slice())).collect();
    let keys: Vec<&[u8]> = commands.iter().flat_map(|(command, args)| commands::keys_of(command, args)).collect();
    run(&commands, &keys)
}

fn one_for_each(commands: Commands<'_>, reply: Reply) -> Result<Vec<Reply>, Error> {
    match reply {
        Reply::Array(replies) if replies.len() == commands.len() => Ok(replies),
        _ => Err(Error::caller(OTHER_COMMANDS)),
    }
}

/// A reply, with the key and the value of its record.
struct StoredReply {
    reply: Reply,
    mark: Vec<u8>,
    stored: Bytes,
}

/// The reply that an earlier attempt with this id stored.
fn stored_reply(
    txn: &mut Txn<'_>,
    id: RequestId<'_>,
    commands: Commands<'_>,
    keys: &[&[u8]],
) -> Result<Option<StoredReply>, Error> {
    // Placements may have changed since that attempt, and with them the most restricted key.
    for key in possible_reply_keys(keys).take(if txn.has_placements { usize::MAX } else { 1 }) {
        let mark = mark_of(key, id.id);
        let Some(stored) = txn.view().string(&mark)? else {
            let tombstone = tombstone_key(txn.catalogue, &mark);
            if txn.view().exists(&tombstone)? {
                return Err(Error::caller(ERASED));
            }
            continue;
        };
        if stored.is_empty() {
            return Err(Error::caller(ERASED));
        }
        let mut reader = Reader::new(stored.clone());
        let reply = Reply::decode(&mut reader).map_err(|malformed| Error::Rows(malformed.into()))?;
        let is_readable = || match reader.rest().split_first_chunk() {
            Some((of_request, sources)) => *of_request == fingerprint(txn, commands, &Sources::decode(sources)),
            // It was stored below level 14, for an unknown request.
            None => !has_text(&reply),
        };
        if id.is_limited && !is_readable() {
            return Err(Error::NoPerm(WITHHELD.to_owned()));
        }
        return Ok(Some(StoredReply { reply, mark, stored }));
    }
    Ok(None)
}

/// The writes that have executed the request of an entry which is not applied yet. They have its id and its fingerprint,
/// and would have got its reply if the entry had arrived at once.
pub fn retries_of(view: &View<'_>, entry: &Entry) -> Result<Vec<Dot>, Error> {
    let mut retries = Vec::new();
    for op in &entry.ops {
        if let Op::Put { at, value, expires_ms: Some(expires_ms), .. } = op
            && KeyClass::of(&at.key) == KeyClass::RequestId
            && let Some(request) = stored_fingerprint(value)
            && let Some(head) = view.stored_head(&at.key)?
        {
            let same = head.string.siblings.iter().filter(|reply| {
                !entry.stamp().saw(reply.dot)
                    && reply.expires_ms.is_some_and(|at_ms| at_ms.abs_diff(*expires_ms) < REMEMBERED_MS)
                    && stored_fingerprint(&reply.value) == Some(request)
            });
            retries.extend(same.map(|reply| reply.dot));
        }
    }
    Ok(retries)
}

fn stored_fingerprint(stored: &Bytes) -> Option<[u8; FINGERPRINT_BYTES]> {
    let mut reader = Reader::new(stored.clone());
    Reply::decode(&mut reader).ok()?;
    reader.rest().first_chunk().copied()
}

/// Prepares the erasure of a key. A stored reply is named after its record, so it cannot stay; a tombstone with the hash
/// of that name then keeps a retry from being executed again.
pub fn keep_request_id(txn: &mut Txn<'_>, key: &[u8]) -> Result<(), Error> {
    if KeyClass::of(key) != KeyClass::RequestId || txn.level() < Level::LIFECYCLE {
        return Ok(());
    }
    // The node's limits are for clients' keys.
    txn.bound(Bounds::default());
    txn.set_string(&tombstone_key(txn.catalogue, key), b"", Expiry::At(txn.now_ms() + REMEMBERED_MS))
}

/// The key of a stored reply's tombstone. It is named like a list of erased keys within the reply's table, and follows
/// the same rules.
pub fn tombstone_key(tables: Option<&Tables>, reply_key: &[u8]) -> Vec<u8> {
    let table = tables.map_or(DEFAULT_TABLE, |tables| &tables.of_key(reply_key).name);
    erasure_list_key(&format!("{table}:{:032x}", u128::from_be_bytes(hash_of(reply_key))))
}

/// Whether a command that can wait has found nothing yet. Its writes, such as the creation of a consumer, are safe to
/// repeat, and its next attempt must look again.
fn found_nothing(commands: Commands<'_>, reply: &Reply) -> bool {
    matches!((commands, reply), ([(command, _)], Reply::Nil | Reply::NilArray) if commands::can_wait(command))
}

fn shows_nothing(reply: &Reply) -> bool {
    *reply == Reply::OK || matches!(reply, Reply::Array(replies) if replies.iter().all(|reply| *reply == Reply::OK))
}

/// A hash of all words that determine which stored data a request's reply can show. It is the same on the client's node
/// and on the primary.
fn fingerprint(txn: &Txn<'_>, commands: Commands<'_>, sources: &Sources) -> [u8; FINGERPRINT_BYTES] {
    let mut hash = Sha256::new();
    let mut add = |words: &[&[u8]]| {
        hash.update((words.len() as u64).to_le_bytes());
        for word in words {
            hash.update((word.len() as u64).to_le_bytes());
            hash.update(word);
        }
    };
    for &(command, args) in commands {
        let keys = commands::keys_of(command, args);
        let only_writes = !keys.is_empty() && (0..keys.len()).all(|at| needed(command, args, at) == Need::Write);
        if command.group == Group::Scripts {
            // A script may use any key that its user may use. It is forwarded as text, even if the client has sent its SHA-1.
            let (limits, args) = ScriptScope::limits_of(command, args);
            let script = args.first().copied().unwrap_or_default();
            let name = match command.name {
                name if name.contains("fcall") => [b"function ".as_slice(), script].concat(),
                name if name.starts_with("evalsha") => script.to_ascii_lowercase(),
                _ => lc_script::library::sha1_of(script).into_bytes(),
            };
            add(&[b"script".as_slice(), limits.as_slice(), name.as_slice()]);
            add(args.get(1..).unwrap_or_default());
        } else if only_writes || command.group == Group::Blocking || command.reads_streams() {
            // A retry may write newer values, and a forwarded command waits for less time.
            add(&[b"keys".as_slice(), command.name.as_bytes()]);
            add(&keys);
            add(&named_fields(command, args).unwrap_or_default());
        } else {
            add(&[b"arguments".as_slice(), command.name.as_bytes()]);
            add(commands::before_wait(command, args).unwrap_or(args));
        }
    }
    if *sources == Sources::Any {
        // A retry passes no check for the keys that it does not name, so no placement may have changed since.
        for table in txn.tables().iter().flat_map(|tables| tables.restricted()) {
            add(&[table.name.as_bytes(), table.policy.placement.to_string().as_bytes()]);
        }
    }
    let digest: [u8; 32] = hash.finalize().into();
    std::array::from_fn(|at| digest[at])
}

const FINGERPRINT_BYTES: usize = 16;
const ID_BYTES_MAX: usize = 128;
/// How long a request with an id is remembered.
const REMEMBERED_MS: u64 = 3_600_000;
const NO_PLACE_FOR_REPLY: &str = "the reply to a request with an ID must be stored, but the placements of these keys \
    do not allow that; the write was not applied: put a key first whose regions also store all the other keys, or \
    write one table at a time";
const WITHHELD: &str = "a write with this ID was applied already, with other commands or permissions or before an \
    upgrade was complete, and its reply may show keys that this user or region may not read; this request was not \
    executed, do not retry it, and give each write its own ID";
const ERASED: &str = "a write with this ID was applied already, and an erasure has removed its reply; this request was \
    not executed, do not retry it";
const OTHER_COMMANDS: &str = "a write with this ID was applied already, with other commands; this transaction was not \
    executed, use a new ID for each write";

#[cfg(test)]
mod tests;
