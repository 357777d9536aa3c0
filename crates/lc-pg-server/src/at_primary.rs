//! Changes the regions of a database other than the session's, or restores its objects. That takes a session at its main primary.

use std::sync::Arc;
use std::time::Duration;

use lc_core::Level;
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

/// The answer to [`Request::ChangeRegions`] and [`Request::Restore`]. A success without notices is null.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Answer {
    /// A success, from format level 16 on.
    Notices(Vec<Message>),
    Failure(Message),
}

/// An error or a notice.
#[derive(Serialize, Deserialize)]
struct Message {
    code: String,
    message: String,
    detail: Option<String>,
    hint: Option<String>,
}

impl From<Error> for Message {
    fn from(error: Error) -> Message {
        let (message, detail, hint) = (error.message.clone(), error.detail.clone(), error.hint.clone());
        Message { code: error.state.code().to_owned(), message, detail, hint }
    }
}

impl From<Message> for Error {
    fn from(Message { code, message, detail, hint }: Message) -> Error {
        let mut error = Error::new(SqlState::from_code(&code).unwrap_or(SqlState::INTERNAL_ERROR), message);
        (error.detail, error.hint) = (detail, hint);
        error
    }
}

/// `identity` names the database. Returns the notices of the work.
pub(crate) fn request(server: &Arc<SqlServer>, identity: &Arc<Identity>, work: &Work) -> Result<Vec<Error>> {
    let mut outcome = Ok(Vec::new());
    server.wait_until(PRIMARY_TIMEOUT, || {
        outcome = attempt(server, identity, work);
        !outcome.as_ref().is_err_and(|error| error.state == SqlState::SERIALIZATION_FAILURE)
    });
    outcome
}

fn attempt(server: &Arc<SqlServer>, identity: &Arc<Identity>, work: &Work) -> Result<Vec<Error>> {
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
            return match serde_json::from_slice(&answer).map_err(|_| lost())? {
                None => Ok(Vec::new()),
                Some(Answer::Notices(notices)) => Ok(notices.into_iter().map(Error::from).collect()),
                Some(Answer::Failure(failure)) => Err(failure.into()),
            };
        }
        requester.iter().try_for_each(|process| process.check_interrupt())?;
    }
}

pub(crate) fn serve(server: &Arc<SqlServer>, mut channel: Channel, identity: &Arc<Identity>, work: &Work) {
    let outcome = execute(server, identity, Client::Forwarded(channel.endpoint().clone()), work);
    let answer = match outcome {
        Ok(notices) if notices.is_empty() || server.node.catalogue().level() < Level::SAFE_DEFAULTS => None,
        Ok(notices) => Some(Answer::Notices(notices.into_iter().map(Message::from).collect())),
        Err(error) => Some(Answer::Failure(error.into())),
    };
    _ = channel.send(serde_json::json!(answer).to_string().as_bytes(), None);
}

fn execute(server: &Arc<SqlServer>, identity: &Arc<Identity>, client: Client, work: &Work) -> Result<Vec<Error>> {
    let mut session = sessions::open(server, identity, client)?;
    session.begin_request();
    session.require_primary()?;
    match work {
        Work::Regions(change) => session.change_regions(change)?,
        Work::Restore { source, time_ms } => session.restore_objects(source, *time_ms)?,
    }
    session.commit(None)?;
    Ok(session.take_notices().into_iter().map(|(_, notice)| notice).collect())
}
