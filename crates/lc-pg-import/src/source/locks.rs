//! Takes the source's locks in a way that does not hold up its applications.

use std::time::Duration;

use super::{BEGIN_SNAPSHOT, connect};
use crate::connection::Connection;
use crate::endpoint::Endpoint;
use crate::error::{Error, Result};
use crate::retry::Retries;
use crate::{joined, some_of};

/// Runs statements that change the definitions of these tables, in one transaction.
///
/// Autovacuum yields only to a statement that waits for `deadlock_timeout`. So the long wait is for a lock that
/// conflicts with autovacuum, but with no reader or writer. A wait for any stronger lock makes those queue behind it.
pub(crate) async fn alter(source: &mut Connection, tables: &[&str], sql: &str, retry_for: Duration) -> Result<()> {
    let names = joined(tables.iter().map(|ident| format!("ONLY {ident}")), ", ");
    let all = format!("{OUTWAIT_AUTOVACUUM}; LOCK TABLE {names} IN SHARE UPDATE EXCLUSIVE MODE; {WAIT_BRIEFLY}; {sql}");
    let mut retries = Retries::new(retry_for);
    loop {
        match source.execute(&all).await {
            Err(error) if is_lock_conflict(&error) => {
                let remedy = "end the long transaction or the vacuum that uses it, or raise --retry-for";
                retries.after(error.about(format_args!("locking {}", some_of(tables))).with_remedy(remedy)).await?;
                tokio::time::sleep(PAUSE).await;
            }
            outcome => return outcome,
        }
    }
}

/// Reads the catalogs in one snapshot. `None` if an application has an exclusive lock on something that this needs:
/// waiting with other locks could make that application the victim of a deadlock.
pub(crate) async fn try_reading<T>(
    source: &mut Connection,
    read: impl AsyncFn(&mut Connection) -> Result<T>,
) -> Result<Option<T>> {
    source.execute(&format!("{BEGIN_SNAPSHOT}; {WAIT_BRIEFLY}")).await?;
    let outcome = read(source).await;
    let ended = source.execute("ROLLBACK").await;
    match outcome {
        Err(error) if is_lock_conflict(&error) => ended.map(|()| None),
        outcome => outcome.and_then(|result| ended.map(|()| Some(result))),
    }
}

/// Repeats [`try_reading`] until it succeeds.
pub(crate) async fn reading<T>(source: &mut Connection, read: impl AsyncFn(&mut Connection) -> Result<T>) -> Result<T> {
    loop {
        match try_reading(source, async |source| read(source).await).await? {
            Some(result) => return Ok(result),
            None => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Runs long reads. If another session waits for one of their locks, this ends the connection and fails with a
/// [lock conflict](is_lock_conflict): all queries of a table queue behind a `TRUNCATE` that waits.
pub(crate) async fn giving_way<T>(
    endpoint: &Endpoint,
    reader: &mut Connection,
    read: impl AsyncFnOnce(&mut Connection) -> Result<T>,
) -> Result<T> {
    let pid = reader.value("SELECT pg_backend_pid()").await?;
    let awaited =
        format!("SELECT relation::regclass FROM pg_locks WHERE NOT granted AND {pid} = ANY (pg_blocking_pids(pid))");
    let conflict = async {
        tokio::time::sleep(WATCH_EVERY).await;
        let (mut watcher, mut was_awaited) = (connect(endpoint).await?, false);
        loop {
            let table = watcher.value(&awaited).await?;
            if std::mem::replace(&mut was_awaited, !table.is_empty()) && !table.is_empty() {
                return Result::Ok((watcher, table));
            }
            tokio::time::sleep(WATCH_EVERY).await;
        }
    };
    let (mut watcher, table) = tokio::select! {
        outcome = read(reader) => return outcome,
        found = conflict => found?,
    };
    watcher.execute(&format!("SELECT pg_terminate_backend({pid})")).await?;
    let error = Error::temporary(format!("the import has stopped reading, because a session needs to lock {table}"));
    let remedy = "pause the job that truncates or alters that table until the import is ready, or exclude the table";
    Err(Error { code: LOCK_NOT_AVAILABLE.to_owned(), ..error.with_remedy(remedy) })
}

pub(crate) fn is_lock_conflict(error: &Error) -> bool {
    error.code == LOCK_NOT_AVAILABLE || error.code == "40P01"
}

/// The most tables in one call of [`alter`].
pub(crate) const TABLES_AT_ONCE: usize = 50;

const LOCK_NOT_AVAILABLE: &str = "55P03";
const OUTWAIT_AUTOVACUUM: &str = "SELECT set_config('lock_timeout', (setting::int + 3000)::text, true) \
    FROM pg_settings WHERE name = 'deadlock_timeout'";
/// Below the usual `deadlock_timeout`.
const WAIT_BRIEFLY: &str = "SET LOCAL lock_timeout = 300";
const PAUSE: Duration = Duration::from_secs(1);
/// A session waits for at most twice this time.
const WATCH_EVERY: Duration = Duration::from_millis(400);
