//! The node's state and links, as the HTTP API asks for them.

use std::sync::Arc;
use std::time::Duration;

use lc_http::{BoxFuture, Inside, KeysRequest, LinkEmulation, Problem, SqlRequest, WatchRequest};
use lc_net::LinkShape;
use lc_node::{ClientExcess, Node, Sample};
use serde_json::Value;

use super::alarms;
use super::alarms::Watcher;
use super::archiver::Archiver;
use super::encryption::{self, Encryption};
use super::reload::Reloads;
use super::traces::SpanCounts;
use crate::client::http::Target;

/// The node's state and links, for the HTTP API.
pub struct Operated {
    pub node: Arc<Node>,
    pub sql: Arc<lc_pg_server::SqlServer>,
    pub reloads: Reloads,
    pub watcher: Arc<Watcher>,
    /// `None` without continuous backup.
    pub archiver: Option<Arc<Archiver>>,
    /// `None` without encryption at rest.
    pub encryption: Option<Encryption>,
    /// `None` while tracing is off.
    pub spans: Option<Arc<SpanCounts>>,
    /// `None` without a name server.
    pub dns: Option<super::dns::Dns>,
    /// The dev world that the node belongs to.
    pub world: Option<Target>,
}

impl Inside for Operated {
    fn left_unread(&self) {
        self.node.client_exceeded(ClientExcess::HttpUnread);
    }

    fn health(&self) -> Result<(), String> {
        let status = self.node.status();
        if status.takes_writes { lc_node::write_obstacle(&self.node).map_or(Ok(()), Err) } else { Err(status.trouble) }
    }

    fn serves_reads(&self) -> Result<(), String> {
        self.node.serves_reads()
    }

    fn status(&self) -> Value {
        let status = serde_json::to_value(self.node.status()).and_then(|mut status| {
            status["files"] = serde_json::to_value(self.reloads.status())?;
            status["archive"] = serde_json::to_value(self.archiver.as_deref().map(Archiver::status))?;
            Ok(status)
        });
        status.unwrap_or_else(|error| serde_json::json!({ "error": error.to_string() }))
    }

    fn samples(&self) -> Vec<Sample> {
        let spans = self.spans.as_deref().map(SpanCounts::samples).unwrap_or_default();
        let archive = self.archiver.as_deref().map(Archiver::samples).unwrap_or_default();
        let dns = self.dns.as_ref().map(super::dns::Dns::samples).unwrap_or_default();
        let sql = super::sql::samples(&self.sql);
        [self.node.metrics(), self.reloads.samples(), self.watcher.samples(), spans, archive, dns, sql].concat()
    }

    fn watch(&self, request: WatchRequest) -> BoxFuture<'_, Result<Value, Problem>> {
        Box::pin(alarms::answer(self, request))
    }

    fn keys(&self, request: KeysRequest) -> BoxFuture<'_, Result<Value, Problem>> {
        Box::pin(encryption::answer(self.node.config(), self.encryption.as_ref(), request))
    }

    fn sql(&self, request: SqlRequest) -> BoxFuture<'_, Result<Value, Problem>> {
        Box::pin(super::sql::answer(&self.sql, request))
    }

    fn emulation_allowed(&self) -> bool {
        self.node.config().emulation
    }

    fn emulate(&self, link: &LinkEmulation) -> Result<(), Problem> {
        self.node.shape_link(link.peer, shape(link)).map_err(|error| Problem::invalid(error.to_string()))
    }
}

/// The shape of a link. The HTTP API has checked the limits, so no duration overflows.
fn shape(link: &LinkEmulation) -> LinkShape {
    LinkShape {
        one_way: Duration::from_secs_f64(link.one_way_ms / 1000.0),
        jitter: Duration::from_secs_f64(link.jitter_ms / 1000.0),
        loss_percent: link.loss_percent,
        bandwidth_bytes_per_s: link.bandwidth_bytes_per_s,
        cut: link.cut,
    }
}
