//! `RESTORE`, `RESTOREPART`: writes a value that is given in Redis' serialization format.
//!
//! Cost: every element is written, in one entry.

use lc_crdt::{Kind, RowError};
use lc_rdb::{Stream, StreamId, Value};

use crate::arguments::{Args, int, is};
use crate::lists::End;
use crate::streams::{GroupNames, Id, Pending, Removed, moment};
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static RESTORE: Command = Command {
    name: "restore",
    arity: Arity::AtLeast(3),
    group: Group::Keys,
    keys: KeySpec::FIRST,
    syntax: "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
    summary: "Creates a key from the result of DUMP in Lightcone, Redis or Valkey. The payload may \
        have 8 MiB. IDLETIME and FREQ are ignored.",
    concurrent: "Replicates as a DEL and new writes, which other regions apply atomically.",
    run: Run::Write(restore),
};

pub(crate) static RESTORE_ASKING: Command =
    Command { name: "restore-asking", summary: "RESTORE, as MIGRATE sends it from a Redis cluster.", ..RESTORE };

pub(crate) static RESTORE_PART: Command = Command {
    name: "restorepart",
    arity: Arity::Exactly(2),
    syntax: "key serialized-value",
    summary: "Adds the elements of a serialized collection to an existing key, so that a value of any size can be \
        restored in parts.",
    concurrent: "Replicates as the writes of each element.",
    run: Run::Write(restore_part),
    ..RESTORE
};

fn restore(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, (replaces, is_absolute)) = (args[0], options(&args[3..])?);
    if !replaces && txn.view().exists(key)? {
        return Err(Error::Raised("BUSYKEY Target key name already exists.".to_owned()));
    }
    let ttl_ms = u64::try_from(int(args[1])?).map_err(|_| Error::caller("Invalid TTL value, must be >= 0"))?;
    let base_ms = if is_absolute { 0 } else { txn.now_ms() };
    let expires_ms = (ttl_ms > 0).then(|| (base_ms + ttl_ms).min(i64::MAX as u64));
    let value = decoded(txn, args[2])?;
    txn.check_string(key, b"")?;
    let has_expired = expires_ms.is_some_and(|at_ms| at_ms <= txn.now_ms());
    if let Value::Json(text) = &value
        && (!has_expired || txn.part().is_some())
    {
        let document = txn.view().parse_json(text)?;
        return txn.put_json(key, &document, expires_ms).map(|()| Reply::OK);
    }
    txn.clear_destination(key, has_expired)?;
    match value {
        _ if has_expired => {}
        Value::String(text) => txn.set_string(key, &text, expires_ms.map_or(Expiry::Never, Expiry::At))?,
        collection => {
            add(txn, key, collection)?;
            if expires_ms.is_some() && txn.view().exists(key)? {
                txn.expire(key, expires_ms)?;
            }
        }
    }
    Ok(Reply::OK)
}

fn restore_part(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let value = decoded(txn, args[1])?;
    if !txn.view().exists(args[0])? {
        return Err(Error::caller("no such key"));
    }
    add(txn, args[0], value).map(|()| Reply::OK)
}

/// Whether `REPLACE` and `ABSTTL` are given.
fn options(mut words: Args<'_>) -> Result<(bool, bool), Error> {
    let (mut replaces, mut is_absolute, mut has_idle_time, mut has_frequency) = (false, false, false, false);
    while let Some((word, rest)) = words.split_first() {
        words = rest;
        match rest {
            _ if is(word, "replace") => replaces = true,
            _ if is(word, "absttl") => is_absolute = true,
            [seconds, rest @ ..] if is(word, "idletime") && !has_frequency => {
                if int(seconds)? < 0 {
                    return Err(Error::caller("Invalid IDLETIME value, must be >= 0"));
                }
                (has_idle_time, words) = (true, rest);
            }
            [frequency, rest @ ..] if is(word, "freq") && !has_idle_time => {
                if u8::try_from(int(frequency)?).is_err() {
                    return Err(Error::caller("Invalid FREQ value, must be >= 0 and <= 255"));
                }
                (has_frequency, words) = (true, rest);
            }
            _ => return Err(Error::Syntax),
        }
    }
    Ok((replaces, is_absolute))
}

/// A large payload is decoded only once the command runs without the node's lock.
fn decoded(txn: &Txn<'_>, payload: &[u8]) -> Result<Value, Error> {
    let has_budget = txn.view().has_budget();
    if has_budget && payload.len() > BRIEF_BYTES_MAX {
        return Err(RowError::OverBudget.into());
    }
    match lc_rdb::restore(payload, if has_budget { BRIEF_BYTES_MAX } else { DECODED_BYTES_MAX }) {
        Ok(value) if !value.is_empty_collection() => Ok(value),
        Err(lc_rdb::Error::TooLarge(_)) if has_budget => Err(RowError::OverBudget.into()),
        Err(lc_rdb::Error::TooLarge(_)) => Err(Error::Raised(
            "TOOLARGE the value does not fit in one entry; move it with `lightcone import`".to_owned(),
        )),
        Err(lc_rdb::Error::Checksum) => Err(Error::caller(WRONG_FOOTER)),
        Err(error @ lc_rdb::Error::Version(_)) => Err(Error::caller(format!("{WRONG_FOOTER}: {error}"))),
        Err(error @ (lc_rdb::Error::Module(_) | lc_rdb::Error::Array)) => {
            Err(Error::caller(format!("Bad data format: {error}")))
        }
        _ => Err(Error::caller("Bad data format")),
    }
}

fn add(txn: &mut Txn<'_>, key: &[u8], mut collection: Value) -> Result<(), Error> {
    collection.remove_expired(txn.now_ms());
    match collection {
        Value::String(_) => Err(Error::caller("a string cannot be restored in parts")),
        Value::Json(_) => Err(Error::caller("a JSON document cannot be restored in parts")),
        Value::List(elements) => elements.iter().try_for_each(|element| txn.push(key, End::Right, element)),
        Value::Set(members) => members.iter().try_for_each(|it| txn.put_element(key, Kind::Set, it, b"").map(drop)),
        Value::Sorted(members) => members.iter().try_for_each(|(it, score)| txn.set_score(key, it, *score).map(drop)),
        Value::Hash(fields) => fields.iter().try_for_each(|field| {
            txn.put_element(key, Kind::Hash, &field.name, &field.value)?;
            field.expires_ms.map_or(Ok(()), |at_ms| txn.expire_field(key, &field.name, Some(at_ms)))
        }),
        Value::Stream(stream) => add_stream(txn, key, &stream),
    }
}

fn imported(StreamId(ms, seq): StreamId) -> Id {
    Id { ms, seq }
}

fn add_stream(txn: &mut Txn<'_>, key: &[u8], stream: &Stream) -> Result<(), Error> {
    let before = txn.view().last_id(key)?;
    let is_behind = match stream.entries.first() {
        Some((first, _)) => imported(*first) <= before,
        None => imported(stream.last_id) < before,
    };
    if is_behind {
        return Err(Error::caller("the ids of the part must be above the stream's last id"));
    }
    for (id, texts) in &stream.entries {
        txn.add_entry(key, imported(*id), &texts.iter().map(Vec::as_slice).collect::<Vec<_>>())?;
    }
    if stream.entries.last().is_none_or(|(id, _)| *id < stream.last_id) {
        txn.set_last_id(key, imported(stream.last_id))?;
    }
    let count = stream.entries_added.saturating_sub(txn.view().length(key, Kind::Stream)?);
    let removed = Removed { count, deleted_max: imported(stream.deleted_max) };
    if removed != Removed::default() {
        txn.set_removed(key, removed)?;
    }
    stream.groups.iter().try_for_each(|group| add_group(txn, key, group))
}

fn add_group(txn: &mut Txn<'_>, key: &[u8], group: &lc_rdb::Group) -> Result<(), Error> {
    let (names, last) = (GroupNames::of(&group.name), imported(group.last_id));
    txn.put_of_group(key, &names.group(), &last.bytes())?;
    if let Some(read) = group.entries_read {
        let beyond = (read as i64).saturating_sub(txn.view().entries_around(key, &names, last)?.0);
        txn.put_of_group(key, &names.entries_read(), beyond.to_string().as_bytes())?;
    }
    for owner in &group.consumers {
        txn.put_of_group(key, &names.consumer(&owner.name), &moment(owner.seen_ms))?;
        for entry in &owner.pending {
            // The name is stored with each entry, so a small payload could otherwise take any amount of memory.
            txn.view().take(owner.name.len())?;
            let pending =
                Pending { given_ms: entry.delivered_ms, count: entry.deliveries, consumer: owner.name.clone().into() };
            txn.put_of_group(key, &names.pending(imported(entry.id)), &pending.encode())?;
        }
    }
    Ok(())
}

const WRONG_FOOTER: &str = "DUMP payload version or checksum are wrong";
/// Decoding this much takes a few milliseconds.
const BRIEF_BYTES_MAX: usize = 1 << 20;
/// A value that takes more memory fits in no entry.
const DECODED_BYTES_MAX: usize = 64 << 20;

#[cfg(test)]
mod tests {
    use crate::Reply;
    use crate::testing::{Replica, settle, show};

    fn dumped(replica: &mut Replica, key: &str) -> bytes::Bytes {
        let Reply::Bulk(payload) = replica.reply(&[b"DUMP", key.as_bytes()]) else { panic!("{key} exists") };
        payload
    }

    #[test]
    fn every_type_is_restored_with_its_expiry_and_replicated() {
        for (fill, read) in [
            ("INCRBY a 5", "GET b"),
            ("HSET a f 1 g 2;HINCRBY a f 4", "HGETALL b"),
            ("RPUSH a x y x", "LRANGE b 0 -1"),
            ("SADD a x y", "SMEMBERS b"),
            ("ZADD a 1.5 x -inf y", "ZRANGE b 0 -1 WITHSCORES"),
            ("XGROUP CREATE a g $ MKSTREAM", "XINFO STREAM b FULL"),
            (
                "XADD a 1-1 f v;XADD a 2-0 g w;XADD a 3-0 f v;XGROUP CREATE a g 0;XREADGROUP GROUP g me COUNT 1 STREAMS a >;\
                    XDEL a 3-0",
                "XINFO STREAM b FULL",
            ),
        ] {
            let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
            fill.split(';').for_each(|line| _ = paris.run(line));
            let payload = dumped(&mut paris, "a");
            paris.run("SADD b other");
            assert!(show(&paris.reply(&[b"RESTORE", b"b", b"0", &payload])).starts_with("BUSYKEY"));
            assert_eq!(paris.reply(&[b"RESTORE", b"b", b"9000", &payload, b"REPLACE"]), Reply::OK);
            settle(&mut [&mut paris, &mut tokyo]);
            assert_eq!(tokyo.run(read), paris.run(&read.replace(" b", " a")), "{fill}");
            assert_eq!(tokyo.run("TTL b"), "9");
        }
    }

    #[test]
    fn a_large_value_is_dumped_and_restored_in_parts() {
        for (add, length) in [("RPUSH a {}", "LLEN b"), ("HSET a {} v", "HLEN b"), ("XADD a * f {}", "XLEN b")] {
            let mut paris = Replica::new(1);
            (0..50).for_each(|n| _ = paris.run(&add.replace("{}", &format!("{n:030000}"))));
            let (mut cursor, mut parts) = (bytes::Bytes::new(), 0);
            while parts == 0 || !cursor.is_empty() {
                let Reply::Array(reply) = paris.reply(&[b"DUMPPART", b"a", &cursor]) else { panic!("a exists") };
                let [Reply::Bulk(next), Reply::Bulk(part), Reply::Int(-1)] = &reply[..] else { panic!("three") };
                let reply = match parts {
                    0 => paris.reply(&[b"RESTORE", b"b", b"0", part]),
                    _ => paris.reply(&[b"RESTOREPART", b"b", part]),
                };
                assert_eq!(reply, Reply::OK);
                (cursor, parts) = (next.clone(), parts + 1);
            }
            assert_eq!((parts, paris.run(length)), (2, "50".to_owned()));
            assert_eq!(dumped(&mut paris, "a"), dumped(&mut paris, "b"));
        }
    }

    #[test]
    fn a_bad_payload_leaves_the_key_as_it_was() {
        let mut paris = Replica::new(1);
        paris.run("SET a old");
        assert_eq!(paris.run("RESTORE a 0 0123456789ab REPLACE"), "ERR DUMP payload version or checksum are wrong");
        let members = lc_rdb::Value::Set(vec![b"x".to_vec(), vec![0; 40_000]]);
        let payload = lc_rdb::dump(&members, lc_rdb::Dialect::Redis);
        assert!(show(&paris.reply(&[b"RESTORE", b"a", b"0", &payload, b"REPLACE"])).starts_with("TOOLARGE"));
        assert_eq!(paris.run("GET a"), "old");
    }
}
