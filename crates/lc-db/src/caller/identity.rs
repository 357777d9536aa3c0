//! A caller's user: its permissions, and its notes for the audit log.

use std::sync::Arc;

use lc_acl::DEFAULT_USER;

use super::{Caller, Operation};
use crate::access_notes::{AccessNotes, Origin};
use crate::permissions::keys::Need;
use crate::{Audited, Error, Host, Principal};

#[derive(Default)]
pub(crate) struct Identity {
    /// `None`: the default user.
    pub user: Option<Arc<str>>,
    /// Set for internal tasks, for the node's tokens, and for commands that another node has checked.
    pub is_trusted: bool,
    /// The epoch of the policy that `principal` and `audited` are from.
    pub epoch: u64,
    pub principal: Option<Arc<Principal>>,
    /// Whether `principal` is from [`Caller::set_principal`].
    keeps_principal: bool,
    pub audited: Option<Audited>,
    /// Whether the reads are part of an access that an earlier caller has noted.
    are_reads_noted: bool,
    /// Set by [`Caller::unaudited`].
    is_unaudited: bool,
    pub notes: AccessNotes,
}

impl Caller {
    /// A user whose password has been verified.
    pub fn user(name: &str) -> Caller {
        Caller { identity: Identity { user: Some(name.into()), ..Identity::default() }, ..Caller::default() }
    }

    /// A caller whose permissions are not checked. The audit log shows it under this name.
    pub fn system(name: &str) -> Caller {
        let mut caller = Caller::user(name);
        caller.identity.is_trusted = true;
        caller
    }

    /// A system caller that the audit log omits: a SQL session, which checks and audits each statement itself, or one of
    /// the node's background tasks.
    pub fn unaudited() -> Caller {
        Caller {
            identity: Identity { is_trusted: true, is_unaudited: true, ..Identity::default() },
            ..Caller::default()
        }
    }

    /// Uses these permissions, which may be those of another region. Call it again whenever the users change.
    pub fn set_principal(&mut self, principal: Arc<Principal>) {
        (self.identity.principal, self.identity.keeps_principal) = (Some(principal), true);
    }

    /// Leaves the caller's reads out of the audit log, unless they are refused. An HTTP request takes several commands
    /// to read one record.
    pub fn omit_reads_from_audit(&mut self) {
        self.identity.are_reads_noted = true;
    }

    /// Takes the notes for the audit log, if there are any.
    pub fn take_access_notes(&mut self) -> Option<AccessNotes> {
        let notes = &mut self.identity.notes;
        (!notes.tables.is_empty() || !notes.refusals.is_empty()).then(|| std::mem::take(notes))
    }
}

impl Identity {
    pub(crate) fn name(&self) -> &str {
        self.user.as_deref().unwrap_or(DEFAULT_USER)
    }

    /// Adopts the node's current policy. Returns the permissions from before.
    pub(crate) fn refresh(&mut self, host: &dyn Host) -> Option<Arc<Principal>> {
        let policy = host.access();
        (self.epoch, self.audited) = (policy.epoch, policy.audited.clone().filter(|_| !self.is_unaudited));
        if self.keeps_principal {
            return self.principal.clone();
        }
        let principal = (!self.is_trusted).then(|| policy.principal(self.name()));
        std::mem::replace(&mut self.principal, principal)
    }

    pub(super) fn check(&mut self, host: &dyn Host, operation: Operation<'_>, need: Need) -> Result<(), Error> {
        if self.epoch != host.access_epoch() || self.principal.is_none() && !self.is_trusted {
            self.refresh(host);
        }
        self.principal.as_ref().map_or(Ok(()), |principal| principal.check_operation(operation, need))
    }

    /// Notes an operation's refusal, if the audit log is on. Returns the notes if they need its keys too.
    pub(crate) fn audit(
        &mut self,
        name: &'static str,
        writes: bool,
        refusal: Option<&'static str>,
    ) -> Option<(&mut AccessNotes, Origin<'_>)> {
        if let Some(code) = refusal.filter(|_| self.audited.is_some()) {
            self.notes.refusals.push((self.name().to_owned(), name, code));
        }
        self.audit_keys(writes, refusal.is_some())
    }

    /// Returns the notes if they need the keys of an operation.
    pub(crate) fn audit_keys(&mut self, writes: bool, is_refused: bool) -> Option<(&mut AccessNotes, Origin<'_>)> {
        let Audited { tables, keys } = self.audited.as_ref()?;
        let user = self.user.as_deref().unwrap_or(DEFAULT_USER);
        let is_noted = self.are_reads_noted && !is_refused && !writes;
        let origin = Origin { user, tables, database: 0, with_keys: *keys, is_refused, noted: &[] };
        (!is_noted && !tables.restricted().is_empty()).then_some((&mut self.notes, origin))
    }
}
