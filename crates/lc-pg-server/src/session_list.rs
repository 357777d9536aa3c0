//! A database's sessions for the HTTP API. Unlike a query of `pg_stat_activity`, the list needs no session of its own
//! and no primary, and it names the nodes that have not answered.

use std::sync::Arc;

use lc_api::proxies::SilentNode;
use lc_api::sql::{SqlSession, SqlSessions};
use lc_core::NodeId;
use lc_env::Clock;
use lc_sql::{Activity, Overview, Viewer};
use lc_sql_types::{Result, bail};

use crate::peers::{self, Request};
use crate::sessions::node_of;
use crate::{SqlServer, access, shards};

/// With 1 KiB of text each, they fit a message between shards.
const SESSIONS_MAX: usize = 300;

/// The list as a user would see it in SQL. `None` is an operator.
pub(crate) fn for_caller(server: &Arc<SqlServer>, user: Option<String>, database: String) -> Result<SqlSessions> {
    let Some(info) = shards::database(server, &database)? else { return Err(shards::missing(server, &database)) };
    let principal = user.as_ref().map(|user| server.node.principal(user, server.region()));
    if principal.as_ref().is_some_and(|it| !it.sql_rights(&database, info.oid).may_connect()) {
        bail!(INSUFFICIENT_PRIVILEGE, "permission denied for database \"{database}\"");
    }
    let user = user.filter(|_| principal.as_ref().is_some_and(|it| !access::is_superuser(it)));
    shards::sessions(server, database, Viewer { user, regions: vec![server.region().to_owned()] })
}

/// Asks all nodes of this shard, which has the database.
pub(crate) fn of_shard(server: &Arc<SqlServer>, database: &str, mut viewer: Viewer) -> SqlSessions {
    viewer.regions.push(server.region().to_owned());
    let (catalogue, mut overview) = (server.node.catalogue(), server.engine.overview(&viewer));
    let others: Vec<_> = catalogue.active_nodes().filter(|node| node.id.0 != server.node_id()).collect();
    let ids: Vec<u16> = others.iter().map(|node| node.id.0).collect();
    let mut silent = Vec::new();
    for (node, answer) in others.iter().zip(peers::ask::<Overview>(server, &ids, &Request::Overview(viewer))) {
        match answer {
            Some(answer) => overview.merge(answer),
            None => silent.push(SilentNode { node: node.id.0, region: node.region.clone() }),
        }
    }
    let mut all: Vec<&Activity> = overview.sessions.values().filter(|it| it.database == database).collect();
    all.sort_by_key(|it| it.transaction_micros.unwrap_or(i64::MAX));
    let now_ms = server.clock.wall_ms();
    let shown = |it: &&Activity| {
        let wait = overview.awaited_by(it.pid).and_then(|lock| lock.wait.as_ref());
        SqlSession {
            pid: it.pid,
            user: it.user.clone(),
            region: catalogue.node(NodeId(node_of(it.pid))).map(|node| node.region.clone()),
            application: it.application_name.clone(),
            address: it.client.map(|client| client.to_string()),
            state: it.state.to_string(),
            transaction_ms: it.transaction_micros.map(|began| now_ms.saturating_sub(began as u64 / 1000)),
            blocked_by: wait.into_iter().flat_map(|(_, blockers)| blockers.iter().copied()).collect(),
            query: it.query.clone(),
            progress: it.progress_text(),
        }
    };
    let sessions = all.iter().take(SESSIONS_MAX).map(shown).collect();
    SqlSessions { sessions, truncated: all.len() > SESSIONS_MAX, silent }
}
