//! A Redis or Valkey server: its cluster, and reads of its keys at a known offset of its replication stream.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;

use lc_core::Slot;
use lc_env::{Clock, RealClock};
use lc_rdb::Dialect;

use super::connection::{Connection, Scan, Server};
use super::databases::Databases;
use super::resp::{Pipeline, Reply};
use super::{Content, DATABASES, Key, Lookup, VALUE_BYTES_MAX};

/// One master, or the only server.
pub(super) struct Redis {
    pub connection: Connection,
    /// The slots that it serves.
    pub slots: Vec<RangeInclusive<i64>>,
    /// False before Redis 7.0, which can only report the time that a key has left.
    pub has_exact_expiry: bool,
}

impl Redis {
    /// The server itself, or all masters of its cluster.
    pub(super) async fn masters(server: &Server) -> io::Result<Vec<Redis>> {
        let mut first = Connection::to(server);
        let is_cluster = first.info("cluster").await?.iter().any(|(name, is)| name == "cluster_enabled" && is == "1");
        let has_exact_expiry =
            !first.ask(&[b"PEXPIRETIME", b""]).await?.error().is_some_and(|it| it.contains("unknown"));
        if !is_cluster {
            return Ok(vec![Redis {
                connection: first,
                slots: vec![0..=i64::from(Slot::COUNT) - 1],
                has_exact_expiry,
            }]);
        }
        let mut masters: Vec<Redis> = Vec::new();
        for range in first.call(&[b"CLUSTER", b"SLOTS"]).await?.items() {
            let [Reply::Int(from), Reply::Int(to), master, ..] = range.items() else { continue };
            let [host, Reply::Int(port), ..] = master.items() else { continue };
            let mut node = server.clone();
            node.port = *port as u16;
            if !matches!(host.text(), b"" | b"?") {
                node.host = String::from_utf8_lossy(host.text()).into_owned();
            }
            match masters.iter_mut().find(|known| known.connection.server.to_string() == node.to_string()) {
                Some(known) => known.slots.push(*from..=*to),
                None => masters.push(Redis {
                    connection: Connection::to(&node),
                    slots: vec![*from..=*to],
                    has_exact_expiry,
                }),
            }
        }
        let served: i64 = masters.iter().flat_map(|it| &it.slots).map(|range| range.end() - range.start() + 1).sum();
        if served != i64::from(Slot::COUNT) {
            return Err(server.failure(&"some slots of the cluster have no master"));
        }
        Ok(masters)
    }

    /// The same server over another connection.
    pub(super) fn another(&self) -> Redis {
        Redis { connection: Connection::to(&self.connection.server), slots: self.slots.clone(), ..*self }
    }

    pub(super) fn serves(&self, key: &Key) -> bool {
        let slot = i64::from(Slot::of(&key.name).number());
        self.slots.iter().any(|range| range.contains(&slot))
    }

    /// A scan of the selected databases. A proxy may leave some out of `INFO`, so that only adds to them.
    pub(super) async fn begin_scan(&mut self, databases: &Databases) -> io::Result<Scan> {
        let fields = self.connection.info("keyspace").await?;
        let used = fields.iter().filter_map(|(name, _)| name.strip_prefix("db")?.parse::<u64>().ok());
        let usual = 0..self.database_count().await?.max(1);
        let all: BTreeSet<u64> = usual.chain(used).chain(databases.named()).collect();
        Ok(Scan::of(all.into_iter().filter(|database| databases.selects(*database))))
    }

    /// How many of Lightcone's databases the server has. A Redis cluster has one.
    pub(super) async fn database_count(&mut self) -> io::Result<u64> {
        let mut pipeline = Pipeline::default();
        (0..DATABASES).for_each(|number| _ = pipeline.push(&[b"SELECT", number.to_string().as_bytes()]));
        Ok(self.connection.send(&pipeline).await?.iter().take_while(|reply| reply.error().is_none()).count() as u64)
    }

    /// The encoding of streams that the server reads.
    pub(super) async fn dialect(&mut self) -> io::Result<Dialect> {
        let fields = self.connection.info("server").await?;
        let is_from = |product: &str, least: [u32; 2]| {
            let versions = fields.iter().filter(|(name, _)| name == product);
            versions.map(|(_, it)| it.split('.').map(|part| part.parse::<u32>().unwrap_or(0))).any(|it| it.ge(least))
        };
        let redis = if is_from("redis_version", [8, 8]) { Dialect::Redis88 } else { Dialect::Redis };
        Ok(if is_from("valkey_version", [9, 1]) { Dialect::Valkey } else { redis })
    }

    /// The end of the replication stream.
    pub(super) async fn offset(&mut self) -> io::Result<u64> {
        let role = self.connection.call(&[b"ROLE"]).await?;
        self.offset_in(&role)
    }

    pub(super) async fn is_replica(&mut self) -> io::Result<bool> {
        Ok(self.connection.call(&[b"ROLE"]).await?.items().first().is_some_and(|role| role.text() != b"master"))
    }

    fn offset_in(&self, role: &Reply) -> io::Result<u64> {
        match role.items() {
            [_, Reply::Int(offset @ 0..), _] | [_, _, _, _, Reply::Int(offset @ 0..)] => Ok(*offset as u64),
            _ => Err(self.connection.server.failure(&"the server is neither a master nor a connected replica")),
        }
    }

    /// Reads keys, each at its own moment.
    pub(super) async fn read(&mut self, keys: &[Key]) -> io::Result<Vec<Lookup>> {
        let mut pipeline = Pipeline::default();
        keys.iter().for_each(|key| self.push_read(pipeline.select(key.database), key));
        let replies = self.connection.send(&pipeline).await?;
        Ok(replies.as_chunks().0.iter().map(|[payload, expiry]| self.lookup(payload, expiry)).collect())
    }

    /// Reads keys, each with the offset of the replication stream at that moment. A cluster allows only one slot in a
    /// transaction, so each key has its own.
    pub(super) async fn read_with_offsets(&mut self, keys: &[Key]) -> io::Result<Vec<(Lookup, u64)>> {
        let mut pipeline = Pipeline::default();
        for key in keys {
            self.push_read(pipeline.select(key.database).push(&[b"MULTI"]), key);
            pipeline.push(&[b"ROLE"]).push(&[b"EXEC"]);
        }
        let replies = self.connection.send(&pipeline).await?;
        let read = |(key, replies): (&Key, &[Reply; 5])| match replies[4].items() {
            [payload, expiry, role] => Ok((self.lookup(payload, expiry), self.offset_in(role)?)),
            _ => {
                let error = replies.iter().find_map(Reply::error).unwrap_or("unexpected reply");
                Err(self.connection.server.failure(&format_args!("{key} cannot be read: {error}")))
            }
        };
        keys.iter().zip(replies.as_chunks().0).map(read).collect()
    }

    fn push_read(&self, pipeline: &mut Pipeline, key: &Key) {
        let expiry: &[u8] = if self.has_exact_expiry { b"PEXPIRETIME" } else { b"PTTL" };
        pipeline.push(&[b"DUMP", &key.name]).push(&[expiry, &key.name]);
    }

    fn lookup(&self, payload: &Reply, expiry: &Reply) -> Lookup {
        match (payload, expiry) {
            (Reply::Error(error), _) | (_, Reply::Error(error)) => Err(error.clone()),
            (Reply::Text(payload), Reply::Int(expiry @ -1..)) => {
                let base_ms = if self.has_exact_expiry { 0 } else { RealClock::default().wall_ms() };
                let value = lc_rdb::restore(payload, VALUE_BYTES_MAX).map_err(|error| error.to_string())?;
                Ok(Some(Content { value, expires_ms: u64::try_from(*expiry).ok().map(|ms| base_ms + ms) }))
            }
            _ => Ok(None),
        }
    }
}
