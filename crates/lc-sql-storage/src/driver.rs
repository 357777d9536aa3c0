//! How a session's thread reaches its node.

use std::time::Duration;

use lc_db::{Caller, Error, RecordAccess};

/// One execution of an operation.
pub type Work<'a> = dyn FnMut(&mut Caller, &mut dyn RecordAccess) -> Result<(), Error> + 'a;

/// Whether an operation's result waits for its conditions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Release {
    /// It waits until it is durable and acknowledged.
    Await,
    /// It does not, and its hold is dropped. No client is told anything that these conditions protect.
    Skip,
}

/// A connection to a node, with its caller. Its methods block the session's thread.
pub trait Driver {
    /// Executes an operation until it no longer returns [`Error::Later`], and awaits each wait in between. It is called
    /// for each row that is read. After an error of the driver's own, a write counts as applied if `work` has succeeded.
    fn perform(&mut self, release: Release, work: &mut Work<'_>) -> Result<(), Error>;

    /// Lets time pass.
    fn pause(&mut self, duration: Duration);

    /// Fails if the session's statement was cancelled or has timed out.
    fn check_interrupt(&self) -> lc_sql_types::Result<()> {
        Ok(())
    }

    /// Unix milliseconds.
    fn wall_ms(&self) -> u64;
}
