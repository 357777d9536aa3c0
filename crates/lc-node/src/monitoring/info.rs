//! The sections of `INFO`, with the field names that Redis' tools expect. A field whose value is unknown is left out.

use std::sync::atomic::{AtomicU64, Ordering};

use lc_db::Topic;

use crate::{Node, Status};

mod caches;
mod peers;
mod routing;

/// A section's name, and its fields in order.
pub(crate) type Section = (&'static str, Vec<(&'static str, String)>);

impl Node {
    pub(crate) fn sections(&self) -> Vec<Section> {
        let status = self.status();
        let journal_position = self.member.read().durable().0;
        vec![
            ("Server", self.server(&status)),
            (
                "Clients",
                vec![
                    ("connected_clients", self.clients.count().to_string()),
                    ("maxclients", self.config.clients_max.to_string()),
                    ("blocked_clients", self.clients.blocked().to_string()),
                    ("tracking_clients", self.tracking.tracker.client_count().to_string()),
                ],
            ),
            ("Memory", memory(&status, self.default_cache())),
            (
                "Persistence",
                vec![
                    ("loading", "0".to_owned()),
                    ("rdb_last_save_time", self.last_sync_s().to_string()),
                    ("aof_enabled", "1".to_owned()),
                    ("journal_bytes", status.journal_bytes.to_string()),
                    ("dirty_bytes", status.dirty_bytes.to_string()),
                ],
            ),
            ("Stats", self.statistics(&status)),
            ("Replication", replication(&status, journal_position)),
            ("CPU", processor_time()),
            ("Cluster", vec![("cluster_enabled", u8::from(self.cluster_enabled()).to_string())]),
            ("Keyspace", self.keyspace()),
        ]
    }

    fn server(&self, status: &Status) -> Vec<(&'static str, String)> {
        let port = self.config.shown.iter().find(|(name, _)| name == "port").map(|(_, port)| port.clone());
        let mut fields = vec![
            // Clients choose their dialect by this version; the commands follow Redis 7.
            ("redis_version", "7.0.15".to_owned()),
            ("lightcone_version", env!("CARGO_PKG_VERSION").to_owned()),
            ("redis_mode", if self.cluster_enabled() { "cluster" } else { "standalone" }.to_owned()),
            ("os", operating_system()),
            ("arch_bits", usize::BITS.to_string()),
            ("process_id", std::process::id().to_string()),
            ("run_id", self.clients.run_id.clone()),
        ];
        fields.extend(port.map(|port| ("tcp_port", port)));
        fields.extend([
            ("server_time_usec", (self.wall_ms() * 1000).to_string()),
            ("uptime_in_seconds", status.uptime_s.to_string()),
            ("uptime_in_days", (status.uptime_s / 86_400).to_string()),
            ("region", status.region.clone()),
            ("node", status.node_id.to_string()),
            ("replica", status.replica.clone()),
        ]);
        fields
    }

    fn statistics(&self, status: &Status) -> Vec<(&'static str, String)> {
        // A guard in the list below would still be held when a later field takes the lock again.
        let evicted_keys = self.member.read().evicted_keys();
        let clients = &self.clients;
        let count = |count: &AtomicU64| count.load(Ordering::Relaxed).to_string();
        let subscribed = |topic| self.messages.subscriptions.read().of(topic).count().to_string();
        let mut fields = vec![
            ("total_connections_received", count(&clients.accepted)),
            ("total_commands_processed", count(&clients.commands)),
            ("total_error_replies", self.observation.monitoring.error_count().to_string()),
            ("tracking_total_keys", self.tracking.tracker.key_count().to_string()),
        ];
        fields.extend(clients.rate.lock().per_second().map(|rate| ("instantaneous_ops_per_sec", rate.to_string())));
        let rates = ["instantaneous_input_kbps", "instantaneous_output_kbps"].into_iter().zip(&clients.byte_rates);
        fields.extend(rates.filter_map(|(name, rate)| {
            rate.lock().per_second().map(|bytes| (name, format!("{:.2}", bytes as f64 / 1024.0)))
        }));
        fields.extend([
            ("total_net_input_bytes", count(&clients.read_bytes)),
            ("total_net_output_bytes", count(&clients.written_bytes)),
            ("rejected_connections", count(&clients.refused)),
            ("expired_keys", status.counters.keys_expired.to_string()),
            ("evicted_keys", evicted_keys.to_string()),
            ("keyspace_hits", count(&clients.hits)),
            ("keyspace_misses", count(&clients.misses)),
            ("pubsub_channels", subscribed(Topic::Channel)),
            ("pubsub_patterns", subscribed(Topic::Pattern)),
            ("pubsubshard_channels", subscribed(Topic::Shard)),
            ("messages_dropped", count(&self.messages.dropped)),
            ("elements_popped_twice", self.popped_twice().iter().map(|(_, of)| of.elements).sum::<u64>().to_string()),
            ("entries_decided", status.counters.entries_decided.to_string()),
            ("entries_applied", status.counters.entries_applied.to_string()),
        ]);
        fields
    }

    fn keyspace(&self) -> Vec<(&'static str, String)> {
        let member = self.member.read();
        let (keys, expiries) = (member.keys_by_database(), member.expiries_by_database(self.wall_ms()));
        let databases = keys.into_iter().flatten().enumerate().filter(|(_, keys)| *keys > 0);
        let line = |(number, keys): (usize, u64)| {
            let expiries = expiries.map(|all| format!(",expires={},avg_ttl={}", all[number].0, all[number].1));
            (DATABASES[number], format!("keys={keys}{}", expiries.unwrap_or_default()))
        };
        databases.map(line).collect()
    }

    /// The Unix time of the last journal sync. Until the first one, everything was on disk at the start.
    fn last_sync_s(&self) -> u64 {
        match self.observation.synced_ms.load(Ordering::Relaxed) {
            0 => self.wall_ms().saturating_sub(self.now().as_millis() as u64) / 1000,
            synced_ms => synced_ms / 1000,
        }
    }
}

fn replication(status: &Status, journal_position: u64) -> Vec<(&'static str, String)> {
    let up = status.peers.iter().filter(|peer| peer.up).count();
    vec![
        // Every region takes writes, so to a Redis client each is a master.
        ("role", "master".to_owned()),
        ("connected_slaves", "0".to_owned()),
        ("master_repl_offset", journal_position.to_string()),
        ("peers", status.peers.len().to_string()),
        ("peers_up", up.to_string()),
        ("vector", status.applied_text.clone()),
        ("digest", status.digest.clone()),
    ]
}

fn memory(status: &Status, cache: lc_policy::Cache) -> Vec<(&'static str, String)> {
    let memory = &status.memory;
    let mut fields = Vec::new();
    if let Some(resident) = memory.resident_bytes {
        fields.extend([
            ("used_memory", resident.to_string()),
            ("used_memory_human", human(resident)),
            ("used_memory_rss", resident.to_string()),
            ("used_memory_rss_human", human(resident)),
        ]);
    }
    if let Some(peak) = crate::monitoring::memory::peak_bytes() {
        fields.extend([("used_memory_peak", peak.to_string()), ("used_memory_peak_human", human(peak))]);
    }
    if let Some(there_is) = memory.there_is_bytes {
        fields.extend([("total_system_memory", there_is.to_string()), ("total_system_memory_human", human(there_is))]);
    }
    fields.extend([
        ("maxmemory", cache.bytes_max().unwrap_or(0).to_string()),
        ("maxmemory_human", human(cache.bytes_max().unwrap_or(0))),
        ("maxmemory_policy", cache.redis_policy().to_owned()),
        ("mem_clients_normal", memory.client_buffers_bytes.to_string()),
        ("maxmemory_clients", memory.client_buffers_bytes_max.to_string()),
        ("clean_rows_bytes", memory.clean_rows_bytes.to_string()),
        ("clean_rows_bytes_max", memory.clean_rows_bytes_max.to_string()),
        ("dirty_rows_bytes", memory.dirty_rows_bytes.to_string()),
        ("dirty_rows_bytes_max", memory.dirty_rows_bytes_max.to_string()),
        ("journal_pending_bytes", memory.journal_pending_bytes.to_string()),
        ("journal_pending_bytes_max", memory.journal_pending_bytes_max.to_string()),
        ("writes_waiting", memory.writes_waiting.to_string()),
        ("inbox_bytes", memory.inbox_bytes.to_string()),
        ("inbox_bytes_max", memory.inbox_bytes_max.to_string()),
        ("links_queued_bytes", memory.links_queued_bytes.to_string()),
        ("link_queue_bytes_max", memory.link_queue_bytes_max.to_string()),
        ("links_unread_bytes", memory.links_unread_bytes.to_string()),
        ("link_unread_bytes_max", memory.link_unread_bytes_max.to_string()),
    ]);
    fields
}

/// Bytes in Redis' human-readable format: `918.97K`.
fn human(bytes: u64) -> String {
    let units = [(1u64 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K")];
    let unit = units.into_iter().find(|&(size, _)| bytes >= size);
    unit.map_or_else(|| format!("{bytes}B"), |(size, name)| format!("{:.2}{name}", bytes as f64 / size as f64))
}

/// Such as `Linux 6.1.0 x86_64`.
fn operating_system() -> String {
    let told = |file: &str| std::fs::read_to_string(format!("/proc/sys/kernel/{file}")).ok();
    let kernel = told("ostype").zip(told("osrelease"));
    let kernel = kernel.map(|(name, release)| format!("{} {}", name.trim(), release.trim()));
    format!("{} {}", kernel.unwrap_or_else(|| std::env::consts::OS.to_owned()), std::env::consts::ARCH)
}

/// The system and user time of this process since its start.
pub(super) fn processor_seconds() -> Option<[f64; 2]> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The program's name stands in brackets and may contain anything. User and system time are the 12th and 13th field after it.
    let mut fields = stat.rsplit(')').next()?.split_whitespace().skip(11);
    let mut seconds = || Some(fields.next()?.parse::<u64>().ok()? as f64 / TICKS_PER_SECOND);
    let (user, system) = (seconds()?, seconds()?);
    Some([system, user])
}

fn processor_time() -> Vec<(&'static str, String)> {
    let seconds = processor_seconds().into_iter().flatten().map(|seconds| format!("{seconds:.6}"));
    ["used_cpu_sys", "used_cpu_user"].into_iter().zip(seconds).collect()
}

const DATABASES: [&str; 16] = [
    "db0", "db1", "db2", "db3", "db4", "db5", "db6", "db7", "db8", "db9", "db10", "db11", "db12", "db13", "db14",
    "db15",
];
/// USER_HZ: the unit of `/proc/self/stat`, independent of the kernel's own tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::{human, processor_time};

    #[test]
    fn bytes_are_written_as_redis_does() {
        let shown = [0, 1_023, 1_024, 941_024, 12_206_080, 25_276_178_432].map(human);
        assert_eq!(shown, ["0B", "1023B", "1.00K", "918.97K", "11.64M", "23.54G"]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_process_knows_its_processor_time() {
        let names: Vec<&str> = processor_time().into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["used_cpu_sys", "used_cpu_user"]);
    }
}
