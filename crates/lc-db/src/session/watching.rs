//! Watched keys that have a home. Their primaries confirm at `EXEC` that they have not changed.

use bytes::Bytes;
use lc_policy::{Primary, Tables};

use super::Session;
use super::engine::Engine;
use super::forwarding::has_latest;
use crate::routing::Forwardable;
use crate::{Error, ForwardedWrite, Reply};

/// The state of [`Session::confirm_watched`] for the current `EXEC`.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Confirmation {
    #[default]
    Due,
    Requested,
    Received,
}

impl Session {
    pub(super) fn watched_with_home(&self, tables: &Tables) -> Vec<&[u8]> {
        let keys = self.watched.iter().map(|(key, _)| key.as_ref());
        keys.filter(|key| tables.primary(key) != Ok(Primary::Anybody)).collect()
    }

    /// A transaction without commands that fails if one of these watched keys has a write that this node lacks. `None` if
    /// any watched key has changed here.
    pub(super) fn watching(&self, engine: &mut dyn Engine, keys: &[&[u8]]) -> Result<Option<ForwardedWrite>, Error> {
        let mut write = ForwardedWrite { is_transaction: true, ..ForwardedWrite::default() };
        if self.caller.routing.may_have_run() {
            // The transaction is not sent again, and may have changed the keys itself.
            return Ok(Some(write));
        }
        if !keys.is_empty() {
            write.seen = engine.applied();
        }
        for key in keys {
            write.watched.push((Bytes::copy_from_slice(key), engine.key_state(key)?));
        }
        // This check comes last. It proves that the vector and the states include no write that followed its key's WATCH.
        if engine.is_unchanged(&self.watched) {
            return Ok(Some(write));
        }
        if !keys.is_empty() {
            // The reply waits until the change is committed.
            engine.read(keys, &mut |_| Ok(Reply::Nil))?;
        }
        Ok(None)
    }

    /// Whether the watched keys are unchanged at their primaries. A transaction that neither writes nor reads strongly
    /// (`is_weak`) runs on this node, so it needs a request of its own for that. All others carry their watched keys.
    pub(super) fn confirm_watched(&mut self, engine: &mut dyn Engine, is_weak: bool) -> Result<bool, Error> {
        let mut request = Forwardable { write: ForwardedWrite::default(), wait_ms: 0 };
        match self.confirmation {
            Confirmation::Due if is_weak && !self.caller.routing.may_have_run() => {
                let keys = self.watched_with_home(&engine.tables());
                if keys.is_empty() || engine.check_primary(&keys).is_ok() || has_latest(engine, &keys)? {
                    return Ok(true);
                }
                let Some(write) = self.watching(engine, &keys)? else { return Ok(false) };
                request = Forwardable { write, wait_ms: self.caller.dials(engine, &keys)?.ack_timeout_ms };
                (self.confirmation, self.usual) = (Confirmation::Requested, false);
            }
            Confirmation::Due | Confirmation::Received => return Ok(true),
            Confirmation::Requested => {}
        }
        let reply = self.caller.routing.forward(engine, request, &mut self.caller.required)?;
        self.caller.routing.restart();
        self.confirmation = Confirmation::Received;
        match reply {
            Some(Reply::Error(error)) => Err(error),
            // Without a reply this node has become the primary, and its own check of the keys suffices.
            reply => Ok(!matches!(reply, Some(Reply::Nil | Reply::NilArray))),
        }
    }
}
