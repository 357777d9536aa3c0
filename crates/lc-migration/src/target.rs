//! Reads and writes whole keys of a Lightcone node, in parts if they are large.

use std::collections::BTreeMap;
use std::io;

use lc_core::limits::VALUE_BYTES_MAX as ARGUMENT_BYTES_MAX;
use lc_rdb::{Dialect, Value};

use super::connection::{Connection, Server};
use super::resp::{Pipeline, Reply};
use super::verification::difference;
use super::{BATCH_BYTES, Content, Key, Lookup, VALUE_BYTES_MAX};

/// Writes that replace whole keys, so that they are safe to repeat.
pub(super) struct Batch {
    pipeline: Pipeline,
    /// Each key with its number of requests.
    keys: Vec<(Key, usize)>,
    /// The outcomes of keys that are not sent.
    refused: Vec<(Key, Option<String>)>,
}

impl Batch {
    pub(super) fn to(node: &Server) -> Batch {
        Batch { pipeline: node.pipeline(), keys: Vec::new(), refused: Vec::new() }
    }

    /// Sets a key, or deletes it.
    pub(super) fn push(&mut self, key: Key, content: Option<Content>, now_ms: u64) {
        let before = self.pipeline.select(key.database).is_select.len();
        match content.and_then(|content| content.at(now_ms)) {
            None => _ = self.pipeline.push(&[b"DEL", &key.name]),
            Some(content) => {
                if let Err(cause) = content.restore(&key.name, &mut |words| _ = self.pipeline.push(words)) {
                    return self.refused.push((key, Some(cause)));
                }
            }
        }
        self.keys.push((key, self.pipeline.is_select.len() - before));
    }

    pub(super) fn is_full(&self) -> bool {
        self.pipeline.bytes.len() >= BATCH_BYTES
    }
}

impl Content {
    /// Emits the commands that replace a key. Fails first if a node would close the connection for an argument's size.
    pub(super) fn restore(self, key: &[u8], emit: &mut impl FnMut(&[&[u8]])) -> Result<(), String> {
        let Content { value, expires_ms } = self;
        let too_large = |bytes: usize| {
            Err(format!("TOOLARGE a value of {bytes} bytes is above the limit of {ARGUMENT_BYTES_MAX} bytes"))
        };
        let expiry = expires_ms.unwrap_or(0).to_string();
        let is_whole = match value {
            Value::String(text) if text.len() > ARGUMENT_BYTES_MAX => return too_large(text.len()),
            // The payload of the longest strings would exceed the limit.
            Value::String(text) if text.len() > PART_BYTES => {
                emit(&[b"SET", key, &text]);
                false
            }
            value => {
                let parts = value.split(PART_BYTES, key.len() + ELEMENT_BYTES).into_iter();
                let payloads: Vec<Vec<u8>> = parts.map(|part| lc_rdb::dump(&part, Dialect::Redis)).collect();
                payloads.iter().map(Vec::len).find(|&bytes| bytes > ARGUMENT_BYTES_MAX).map_or(Ok(()), too_large)?;
                // A key must not expire between its parts.
                let ttl = if payloads.len() == 1 { expiry.as_bytes() } else { b"0" };
                emit(&[b"RESTORE", key, ttl, &payloads[0], b"REPLACE", b"ABSTTL"]);
                payloads[1..].iter().for_each(|payload| emit(&[b"RESTOREPART", key, payload]));
                payloads.len() == 1
            }
        };
        if !is_whole && expires_ms.is_some() {
            emit(&[b"PEXPIREAT", key, expiry.as_bytes()]);
        }
        Ok(())
    }

    /// What is left of the key at this time.
    pub(super) fn at(mut self, now_ms: u64) -> Option<Content> {
        self.value.remove_expired(now_ms);
        (!self.value.is_empty_collection() && self.expires_ms.is_none_or(|at_ms| at_ms > now_ms)).then_some(self)
    }
}

/// How a written key differs when it is read back, or why the node has refused it.
pub(super) type Written = Result<Option<String>, String>;

/// What an import needs to know of a node's tables.
pub(super) struct Tables {
    /// Whether a failover can discard acknowledged writes of some table.
    pub may_discard_writes: bool,
    /// Whether some table has no primary.
    pub has_active_active: bool,
}

/// The Redis listener of a node.
pub(super) struct Lightcone {
    pub connection: Connection,
}

impl Lightcone {
    pub(super) fn at(server: &Server) -> Lightcone {
        Lightcone { connection: Connection::to(server) }
    }

    /// Fails unless the server is a node of this release or a later one. Reads its clock.
    pub(super) async fn check(&mut self) -> io::Result<()> {
        let reply = self.connection.ask(&[b"DUMPPART", b"", b""]).await?;
        match reply.error().is_some_and(|error| error.contains("unknown command")) {
            true => {
                Err(self.connection.server.failure(&"this is not a Lightcone node that supports import and export"))
            }
            false => self.connection.read_clock().await,
        }
    }

    /// Reads the dials of all tables.
    pub(super) async fn tables(&mut self) -> io::Result<Tables> {
        let tables = self.connection.info("tables").await?;
        let has = |table: &str, wanted: &str| table.split(',').any(|field| field == wanted);
        let is_safe =
            |table: &str| ["ack=majority", "ack=all", "ack=leases", "ack=in-sync"].iter().any(|it| has(table, it));
        Ok(Tables {
            may_discard_writes: tables.iter().any(|(_, table)| has(table, "primary=1") && !is_safe(table)),
            has_active_active: tables.iter().any(|(_, table)| has(table, "primary=0")),
        })
    }

    /// Returns each key with the reason why it was refused, if it was. No part of a refused value stays.
    pub(super) async fn write(&mut self, batch: Batch) -> io::Result<Vec<(Key, Option<String>)>> {
        let mut replies = self.connection.send(&batch.pipeline).await?.into_iter();
        let (mut outcomes, mut cleanup) = (batch.refused, self.connection.server.pipeline());
        for (key, requests) in batch.keys {
            let own = replies.by_ref().take(requests);
            let error =
                own.fold(None, |first: Option<String>, reply| first.or_else(|| reply.error().map(str::to_owned)));
            if error.is_some() && requests > 1 {
                cleanup.select(key.database).push(&[b"DEL", &key.name]);
            }
            outcomes.push((key, error));
        }
        self.connection.send(&cleanup).await?;
        Ok(outcomes)
    }

    /// Sets or deletes keys. With `reads_back` it also compares them, while the node has them in memory.
    pub(super) async fn replace(
        &mut self,
        keys: Vec<(Key, Option<Content>)>,
        reads_back: bool,
    ) -> io::Result<Vec<(Key, Written)>> {
        let (names, originals): (Vec<_>, Vec<_>) = keys.iter().filter(|_| reads_back).cloned().unzip();
        let (mut batch, now_ms) = (Batch::to(&self.connection.server), self.connection.server.now_ms());
        keys.into_iter().for_each(|(key, content)| batch.push(key, content, now_ms));
        let (outcomes, copies) = (self.write(batch).await?, self.read(&names).await?);
        let now_ms = self.connection.server.now_ms();
        let differs = |((key, original), copy)| Some((key, difference(Ok(original), copy, true, now_ms)?));
        let mut differences: BTreeMap<Key, _> =
            names.into_iter().zip(originals).zip(copies).filter_map(differs).collect();
        let outcome = |(key, refusal): (Key, Option<String>)| {
            let written = refusal.map_or(Ok(differences.remove(&key)), Err);
            (key, written)
        };
        Ok(outcomes.into_iter().map(outcome).collect())
    }

    pub(super) async fn read(&mut self, keys: &[Key]) -> io::Result<Vec<Lookup>> {
        let mut pipeline = self.connection.server.pipeline();
        keys.iter().for_each(|key| _ = pipeline.select(key.database).push(&[b"DUMPPART", &key.name, b""]));
        let mut lookups = Vec::new();
        for (key, first) in keys.iter().zip(self.connection.send(&pipeline).await?) {
            lookups.push(self.read_rest(key, first).await?);
        }
        Ok(lookups)
    }

    async fn read_rest(&mut self, key: &Key, mut reply: Reply) -> io::Result<Lookup> {
        let mut whole: Option<Value> = None;
        loop {
            let [cursor, payload, Reply::Int(expiry)] = reply.items() else {
                return Ok(reply.error().map_or(Ok(None), |error| Err(error.to_owned())));
            };
            let value = match (lc_rdb::restore(payload.text(), VALUE_BYTES_MAX), whole.take()) {
                (Err(error), _) => return Ok(Err(error.to_string())),
                (Ok(part), None) => part,
                (Ok(part), Some(mut value)) => match value.append(part) {
                    true => value,
                    false => return Ok(Err("its type changed while it was read".to_owned())),
                },
            };
            if cursor.text().is_empty() {
                return Ok(Ok(Some(Content { value, expires_ms: u64::try_from(*expiry).ok() })));
            }
            whole = Some(value);
            let mut next = self.connection.server.pipeline();
            next.select(key.database).push(&[b"DUMPPART", &key.name, cursor.text()]);
            reply = self.connection.send(&next).await?.pop().unwrap_or(Reply::Nil);
        }
    }
}

const PART_BYTES: usize = 512 << 10;
/// Limits a part to 2,048 elements, which a node writes without a snapshot.
const ELEMENT_BYTES: usize = 256;
