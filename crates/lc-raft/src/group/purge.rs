//! Removes applied commands from a member's files, for commands whose content must not stay on any disk.

use openraft::async_runtime::watch::WatchReceiver;
use openraft::type_config::TypeConfigExt;

use super::{Group, Member, PAUSE, deadline};
use crate::Error;
use crate::type_config::Types;

impl Group {
    /// Replaces every entry that this member has now with a snapshot, and deletes the files that had them. Members that
    /// lack these entries get the snapshot instead. Safe to drop.
    ///
    /// # Errors
    /// [`Error::NoQuorum`] if the entries were not applied, or were still being sent, within the time limit of a
    /// proposal. [`Error::Stopped`].
    pub async fn purge_log(&self) -> Result<(), Error> {
        let Member { core, log, settings, .. } = &*self.member;
        let failed = |error: std::io::Error| Error::Stopped { why: error.to_string() };
        let deadline = deadline(settings.propose_timeout_ms);
        let (end, Some(last)) = log.end_segment().await.map_err(failed)? else { return Ok(()) };
        while !log.drop_segments(end, last).map_err(failed)? {
            if Types::now() >= deadline {
                return Err(Error::NoQuorum { waited_ms: settings.propose_timeout_ms });
            }
            let snapshot = core.metrics().borrow_watched().snapshot.map(|id| id.index);
            let triggered = match snapshot >= Some(last) {
                true => core.trigger().purge_log(last).await,
                false => core.trigger().snapshot().await,
            };
            triggered.map_err(|fatal| self.member.stopped(fatal))?;
            Types::sleep(PAUSE * 4).await;
        }
        Ok(())
    }
}
