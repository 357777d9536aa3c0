//! Changes the regions of a database other than the session's, or restores its objects. That takes a session at its main primary.

use std::sync::Arc;
use std::time::Duration;

use lc_sql::RegionChange;
use lc_sql_txn::Waiter;
use lc_sql_types::{Error, Result, SqlState, error};
use serde::{Deserialize, Serialize};

use crate::SqlServer;
use crate::channel::Channel;
use crate::peers::{self, Request};
use crate::sessions::{self, Client, Identity};

const PRIMARY_TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(100);

pub(crate) enum Work {
    Regions(RegionChange),
    Restore { source: String, time_ms: Option<u64> },
}

/// The answer to [`Request::ChangeRegions`] and [`Request::Restore`] is this or null.
#[derive(Serialize, Deserialize)]
struct Failure {
    code: String,
    message: String,
    detail: Option<String>,
    hint: Option<String>,
}

/// `identity` names the database.
pub(crate) fn request(server: &Arc<SqlServer>, identity: &Arc<Identity>, work: &Work) -> Result<()> {
    let mut outcome = Ok(());
    server.wait_until(PRIMARY_TIMEOUT, || {
        outcome = attempt(server, identity, work);
        !outcome.as_ref().is_err_and(|error| error.state == SqlState::SERIALIZATION_FAILURE)
    });
    outcome
}

fn attempt(server: &Arc<SqlServer>, identity: &Arc<Identity>, work: &Work) -> Result<()> {
    let lost = || error!(SERIALIZATION_FAILURE, "the primary of database \"{}\" is unreachable", identity.database);
    let primary = server.node.primary(&identity.database).ok_or_else(lost)?;
    let requester = server.sessions.of_this_thread();
    if primary == server.node_id() {
        // The nested session takes the requester's interrupt for a client that has left.
        let outcome = execute(server, identity, Client::Nested(requester.clone()), work);
        return outcome.map_err(|error| requester.and_then(|it| it.check_interrupt().err()).unwrap_or(error));
    }
    let version = server.node.catalogue().version();
    let request = match (work, identity.clone()) {
        (Work::Regions(change), identity) => Request::ChangeRegions { version, identity, change: change.clone() },
        (Work::Restore { source, time_ms }, identity) => {
            Request::Restore { version, identity, source: source.clone(), time_ms: *time_ms }
        }
    };
    let mut channel = peers::send(server, primary, &request).ok_or_else(lost)?;
    loop {
        if let Some((answer, _)) = channel.receive(POLL).map_err(|_| lost())? {
            let answer = serde_json::from_slice(&answer).map_err(|_| lost())?;
            let Some(Failure { code, message, detail, hint }) = answer else { return Ok(()) };
            let mut error = Error::new(SqlState::from_code(&code).unwrap_or(SqlState::INTERNAL_ERROR), message);
            (error.detail, error.hint) = (detail, hint);
            return Err(error);
        }
        requester.iter().try_for_each(|process| process.check_interrupt())?;
    }
}

pub(crate) fn serve(server: &Arc<SqlServer>, mut channel: Channel, identity: &Arc<Identity>, work: &Work) {
    let outcome = execute(server, identity, Client::Forwarded(channel.endpoint().clone()), work);
    let failure = outcome.err().map(|error| Failure {
        code: error.state.code().to_owned(),
        message: error.message.clone(),
        detail: error.detail.clone(),
        hint: error.hint.clone(),
    });
    _ = channel.send(serde_json::json!(failure).to_string().as_bytes(), None);
}

fn execute(server: &Arc<SqlServer>, identity: &Arc<Identity>, client: Client, work: &Work) -> Result<()> {
    let mut session = sessions::open(server, identity, client)?;
    session.begin_request();
    session.require_primary()?;
    match work {
        Work::Regions(change) => session.change_regions(change)?,
        Work::Restore { source, time_ms } => session.restore_objects(source, *time_ms)?,
    }
    session.commit(None)
}
