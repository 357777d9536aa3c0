//! The SQL server's listener, HTTP routes and metrics.

use std::sync::Arc;

use lc_api::to_json;
use lc_http::errors::Kind;
use lc_http::{Problem, SqlPart, SqlRequest};
use lc_net::ListenerTls;
use lc_node::Sample;
use lc_pg_server::{Counts, DatabaseHealth, Listener, Listing, Settings, SqlServer};
use lc_watch::SqlDatabase;

use super::metrics::{
    SQL_ERRORS, SQL_FORWARDED, SQL_LOCK_WAIT, SQL_LOCK_WAITS, SQL_PANICS, SQL_REFUSED, SQL_SESSIONS, SQL_SLOW,
    SQL_TEMPORARY, SQL_TRANSACTION_AGE,
};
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
        SqlRequest::Databases { user } => server.databases(user).await.map(|it| to_json(&it)),
        SqlRequest::List { user, database, part } => match part {
            SqlPart::Tables => server.list(user, database, Listing::Tables).await.map(|it| to_json(&it)),
            SqlPart::Sizes => server.list(user, database, Listing::Sizes).await.map(|it| to_json(&it)),
            SqlPart::Sessions => server.list_sessions(user, database).await.map(|it| to_json(&it)),
        },
        SqlRequest::Statements(database) => server.slowest(database).await.map(|it| to_json(&it)),
        SqlRequest::Query { user, query } => server.query(user, query).await.map(|it| to_json(&it)),
    };
    body.map_err(|error| match error.state.code() {
        "42501" => Problem::new(Kind::FORBIDDEN, &error.message),
        "3D000" => Problem::not_found(&error.message),
        "XX000" => Problem::new(Kind::INTERNAL, &error.message),
        _ => Problem::unavailable(&error.message),
    })
}

pub fn samples(server: &SqlServer) -> Vec<Sample> {
    let Counts { client_sessions, forwarded_sessions, refused, forwarded_requests, panics, temporary_bytes } =
        server.counts();
    let (errors, slow) = server.problem_counts();
    let mut samples = vec![
        SQL_SESSIONS.sample(&[("origin", "client")], client_sessions as f64),
        SQL_SESSIONS.sample(&[("origin", "forwarded")], forwarded_sessions as f64),
        SQL_REFUSED.sample(&[], refused as f64),
        SQL_FORWARDED.sample(&[], forwarded_requests as f64),
        SQL_PANICS.sample(&[], panics as f64),
        SQL_TEMPORARY.sample(&[], temporary_bytes as f64),
        SQL_SLOW.sample(&[], slow as f64),
    ];
    samples.extend(errors.iter().map(|(class, count)| SQL_ERRORS.sample(&[("class", class)], *count as f64)));
    for (database, DatabaseHealth { ages, .. }) in server.health() {
        let labels = [("database", database.as_str())];
        samples.extend([
            SQL_LOCK_WAITS.sample(&labels, ages.waiting as f64),
            SQL_LOCK_WAIT.sample(&labels, ages.wait_ms as f64 / 1e3),
            SQL_TRANSACTION_AGE.sample(&labels, ages.transaction_ms as f64 / 1e3),
        ]);
    }
    samples
}

/// What the alarms need to know of each database.
pub fn readings(server: &SqlServer) -> Vec<SqlDatabase> {
    let reading = |(name, DatabaseHealth { ages, failures, weakness })| SqlDatabase {
        name,
        lock_wait_ms: ages.wait_ms,
        transaction_ms: ages.transaction_ms,
        failures,
        weakness: weakness.map(|it| (it.table, it.could_survive, it.options)),
    };
    server.health().into_iter().map(reading).collect()
}
