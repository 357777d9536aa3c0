//! Probes one node on a connection of its own, so that slow commands do not make the node look dead.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{ErrorKind, RedisResult, cmd};
use tokio::time::{sleep, sleep_until, timeout};

use crate::client::Cluster;
use crate::request::field;
use crate::{Health, now};

/// Runs until its task is aborted.
pub(crate) async fn run(cluster: Arc<Cluster>, node: usize) {
    loop {
        let Err(error) = probe(&cluster, node).await;
        cluster.mark_unreachable(node, &error);
        sleep(cluster.options.probe_interval).await;
    }
}

async fn probe(cluster: &Cluster, node: usize) -> RedisResult<std::convert::Infallible> {
    let mut connection = cluster.open(node).await?;
    let mut round_trips: VecDeque<Duration> = VecDeque::new();
    loop {
        let sent_at = now();
        let info: String =
            timeout(cluster.options.probe_timeout, cmd("INFO").arg("routing").query_async(&mut connection))
                .await
                .map_err(std::io::Error::from)??;
        round_trips.push_front(now() - sent_at);
        round_trips.truncate(SAMPLES);
        let region = field(&info, "region")
            .ok_or((ErrorKind::InvalidClientConfig, "the server is not a Lightcone node that supports this client"))?;
        let health = match field(&info, "health") {
            Some("healthy") => Health::Healthy,
            Some("degraded") => Health::Degraded,
            Some("draining") => Health::Draining,
            _ => Health::Down,
        };
        let version = field(&info, "tables_version").and_then(|version| version.parse().ok());
        if version > cluster.schema.read().tables_version {
            timeout(SCHEMA_TIMEOUT, fetch_schema(cluster, &mut connection, version))
                .await
                .map_err(std::io::Error::from)??;
        }
        let mut sorted = Vec::from(round_trips.clone());
        sorted.sort_unstable();
        cluster.statuses.send_modify(|statuses| {
            let status = &mut statuses[node];
            status.steady_probes = if status.health == health { status.steady_probes.saturating_add(1) } else { 1 };
            (status.health, status.round_trip) = (health, Some(sorted[sorted.len() / 2]));
            status.region = Some(region.to_owned());
        });
        sleep_until(sent_at + cluster.options.probe_interval).await;
    }
}

async fn fetch_schema(
    cluster: &Cluster,
    connection: &mut MultiplexedConnection,
    version: Option<u64>,
) -> RedisResult<()> {
    if !cluster.schema.read().has_commands() {
        let commands = cmd("COMMAND").query_async(connection).await?;
        cluster.schema.write().set_commands(commands);
    }
    let tables: String = cmd("INFO").arg("tables").query_async(connection).await?;
    let mut schema = cluster.schema.write();
    // Another node may have sent newer tables meanwhile.
    if version > schema.tables_version {
        schema.set_tables(&tables);
    }
    Ok(())
}

const SAMPLES: usize = 5;
const SCHEMA_TIMEOUT: Duration = Duration::from_secs(3);
