//! The SQL server's listener, HTTP routes and metrics.

use std::sync::Arc;

use lc_api::to_json;
use lc_http::{Problem, SqlRequest};
use lc_net::ListenerTls;
use lc_node::Sample;
use lc_pg_server::{Counts, Listener, Settings, SqlServer};

use super::metrics::{SQL_FORWARDED, SQL_PANICS, SQL_REFUSED, SQL_SESSIONS};
use crate::Error;

/// `None` if the node has no listener.
pub fn open(settings: &Settings, tls: Option<ListenerTls>) -> Result<Option<Listener>, Error> {
    let Some(listen) = settings.listen else { return Ok(None) };
    let listener = Listener::open(listen, tls).map_err(Error::system(format!("listen for SQL clients on {listen}")))?;
    tracing::info!(%listen, "listening for SQL clients");
    Ok(Some(listener))
}

/// Accepts clients until `stop` resolves, and then ends all sessions. If the future is dropped, they continue.
pub async fn serve(server: Arc<SqlServer>, listener: Option<Listener>, stop: impl Future<Output = ()>) {
    let accepting = listener.map(|listener| tokio::spawn(listener.serve(server.clone())));
    stop.await;
    accepting.iter().for_each(tokio::task::JoinHandle::abort);
    server.stop().await;
}

/// If the future is dropped, a query ends as if its client had disconnected.
pub async fn answer(server: &Arc<SqlServer>, request: SqlRequest) -> Result<serde_json::Value, Problem> {
    let body = match request {
        SqlRequest::Databases => server.databases().await.map(|it| to_json(&it)),
        SqlRequest::Statements(database) => server.slowest(database).await.map(|it| to_json(&it)),
        SqlRequest::Query { user, query } => server.query(user, query).await.map(|it| to_json(&it)),
    };
    body.map_err(|error| Problem::unavailable(&error.message))
}

pub fn samples(server: &SqlServer) -> Vec<Sample> {
    let Counts { client_sessions, forwarded_sessions, refused, forwarded_requests, panics } = server.counts();
    vec![
        SQL_SESSIONS.sample(&[("origin", "client")], client_sessions as f64),
        SQL_SESSIONS.sample(&[("origin", "forwarded")], forwarded_sessions as f64),
        SQL_REFUSED.sample(&[], refused as f64),
        SQL_FORWARDED.sample(&[], forwarded_requests as f64),
        SQL_PANICS.sample(&[], panics as f64),
    ]
}
