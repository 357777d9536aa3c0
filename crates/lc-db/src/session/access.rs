//! A connection's user: sign-in, the permission check, changes of permissions, and notes for the audit log.

use std::sync::Arc;

use bytes::Bytes;
use lc_acl::{DEFAULT_USER, Right};
use lc_policy::Placement;

use super::request_options::QueuedWrite;
use super::{Engine, Host, Queued, Session, refs};
use crate::access_notes::{Origin, refusal_code};
use crate::arguments::Args;
use crate::command_spec::{Command, Group};
use crate::databases::{self, Named};
use crate::monitoring::Refusal;
use crate::permissions::{Principal, ScriptScope};
use crate::{Error, Reply, commands};

/// The access control state that Redis commands add to the caller's.
#[derive(Default)]
pub(super) struct Guard {
    /// Set once the client is gone. The element that a blocking command took is put back whatever the user may do.
    pub is_abandoned: bool,
    /// Whether the user has lost a permission since `MULTI`.
    is_transaction_revoked: bool,
    /// The queued commands as the client sent them, if the audit log needs them. `EXEC` notes them with its outcome.
    pub unaudited: Vec<Queued>,
}

impl Session {
    /// The connection's user.
    pub fn user(&self) -> &str {
        self.caller.identity.name()
    }

    /// The permissions of the connection's user; `None` if it is not checked.
    pub(crate) fn principal(&self, host: &dyn Host) -> Option<Arc<Principal>> {
        (!self.caller.identity.is_trusted).then(|| host.access().principal(self.user()))
    }

    /// Continues as a user whose password the caller has verified.
    pub fn sign_in_as(&mut self, user: &str) {
        let identity = &mut self.caller.identity;
        (identity.user, identity.is_trusted, identity.epoch) = (Some(user.into()), false, 0);
        (self.authenticated, self.admitted) = (true, false);
    }

    /// Continues without permission checks. The audit log shows the commands under this name.
    pub fn act_for(&mut self, user: &str) {
        self.sign_in_as(user);
        self.caller.identity.is_trusted = true;
    }

    /// `AUTH`. A node without a password accepts any password of a `nopass` user, such as the initial default user.
    pub(crate) fn sign_in(&mut self, host: &dyn Host, user: &[u8], password: &[u8]) -> Result<(), Error> {
        let (policy, name) = (host.access(), std::str::from_utf8(user).unwrap_or_default());
        let account = policy.directory().user(name);
        let is_right = host.authenticate(self.id, name, password);
        let outcome = if is_right { policy.principal(name).check_enabled() } else { Err(Error::WrongPass) };
        match &outcome {
            Ok(()) => {
                self.sign_in_as(name);
                host.set_client_user(self.id, name);
            }
            // An unknown name may be a password in the wrong place.
            Err(error) => {
                let name = if account.is_some() { name } else { UNKNOWN_USER };
                self.log_refusal(
                    host,
                    Refusal { reason: "auth", context: "toplevel", object: "AUTH".into(), user: name.into() },
                );
                if policy.audited.is_some() {
                    self.caller.identity.notes.refusals.push((name.to_owned(), "auth", error.code()));
                }
            }
        }
        outcome
    }

    /// `RESET`.
    pub(crate) fn sign_out(&mut self, host: &dyn Host) {
        self.sign_in_as(DEFAULT_USER);
        self.authenticated = false;
        host.set_client_user(self.id, DEFAULT_USER);
    }

    /// Whether the user may change users, and whether also those with rights in the admin API.
    pub(crate) fn check_user_admin(&self, host: &dyn Host) -> Result<bool, Error> {
        host.check_knows_users()?;
        if !self.authenticated && !self.caller.identity.is_trusted && host.password_required() {
            return Err(Error::NoAuth);
        }
        let principal = host.access().principal(self.user());
        let is_admin = self.caller.identity.is_trusted || principal.has_right(Right::Admin);
        if is_admin || principal.is_superuser() {
            return Ok(is_admin);
        }
        Err(Error::NoPerm(format!(
            "User {} has no permissions to change users: that needs right:admin, or +@all ~* &* in every region",
            self.user()
        )))
    }

    /// Fails unless the user may fetch records from a region that stores them.
    pub fn check_transit(&self) -> Result<(), Error> {
        self.caller.identity.principal.as_ref().map_or(Ok(()), |principal| principal.check_transit())
    }

    /// Ends a connection that has just subscribed or blocked under permissions that were revoked meanwhile. The node
    /// ends all others when it applies the change.
    pub fn recheck_access(&mut self, host: &dyn Host) {
        if self.receives_unasked() && self.caller.identity.epoch != host.access_epoch() {
            // The outcome is in `closing`.
            let _ = self.refresh_access(host);
        }
    }

    /// Whether the connection gets data without sending another command.
    pub fn receives_unasked(&self) -> bool {
        self.gets_messages() || self.waiting.is_some() || self.tracking.is_some()
    }

    /// Adopts the node's current policy. An error means that the connection ends.
    #[cold]
    fn refresh_access(&mut self, host: &dyn Host) -> Result<(), Error> {
        let earlier = self.caller.identity.refresh(host);
        self.admitted = false;
        let Some(principal) = &self.caller.identity.principal else { return Ok(()) };
        let is_narrower = match earlier {
            Some(earlier) => principal.is_narrower_than(&earlier),
            None => !principal.is_unrestricted(),
        };
        self.guard.is_transaction_revoked |= is_narrower && self.queue.is_some();
        let mut outcome = if self.authenticated { principal.check_enabled() } else { Ok(()) };
        if outcome.is_ok() && is_narrower && self.receives_unasked() {
            outcome = Err(Error::NoPerm(format!("User {} has lost permissions; connect again", self.user())));
        }
        self.closing |= outcome.is_err();
        outcome
    }

    /// Dispatches a command on a node that has users or an audit log.
    pub(super) fn dispatch_guarded(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
        epoch: u64,
    ) -> Result<Reply, Error> {
        let (is_new, database) = (!self.caller.is_repeated && !self.guard.is_abandoned, self.names_in);
        let queue_length = self.queue.as_ref().map(Vec::len);
        let transaction = (command.name == "exec").then(|| std::mem::take(&mut self.guard.unaudited));
        let checked = if is_new { self.check_permissions(command, args, engine, epoch) } else { Ok(()) };
        let is_refused = matches!(checked, Err(Error::NoPerm(_)));
        let outcome = checked.and_then(|()| match command.name {
            "keys" | "scan" => self.run_listing(command, args, engine),
            _ if command.group == Group::Scripts => self.run_script(command, args, engine),
            _ => self.run_admitted(command, args, engine),
        });
        if is_refused {
            self.log_refused_command(command, args, engine, if self.queue.is_some() { "multi" } else { "toplevel" });
        } else if let (Group::Scripts, Err(error) | Ok(Reply::Error(error))) = (command.group, &outcome)
            && refusal_code(error) == Some("NOPERM")
        {
            self.log_refused_command(command, args, engine, "lua");
        }
        // These have their own notes.
        if self.caller.identity.audited.is_none() || matches!(command.name, "with" | "auth" | "hello") {
            return outcome;
        }
        let error = match &outcome {
            Err(error) | Ok(Reply::Error(error)) => Some(error),
            Ok(_) => None,
        };
        let refusal = error.and_then(refusal_code);
        if queue_length.is_some() && self.queue.as_ref().map(Vec::len) > queue_length {
            let args = args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
            self.guard.unaudited.push(Queued { command, args, database });
        } else if (is_new || refusal.is_some()) && error != Some(&Error::ExecAbort) {
            self.note_access(command, args, database, refusal);
            self.note_transaction(transaction.as_deref().unwrap_or_default(), refusal.is_some());
        }
        if let (Some(transaction), Some(Error::Later)) = (transaction, error) {
            self.guard.unaudited = transaction;
        }
        outcome
    }

    pub(super) fn note_transaction(&mut self, transaction: &[Queued], is_refused: bool) {
        for Queued { command, args, database } in transaction {
            if let Some((notes, origin)) = self.caller.identity.audit_keys(command.run.writes(), is_refused) {
                notes.note(Origin { database: *database, ..origin }, command, &refs(args));
            }
        }
    }

    #[cold]
    fn log_refused_command(&self, command: &Command, args: Args<'_>, engine: &dyn Engine, context: &'static str) {
        let Some(principal) = self.restricted_principal() else { return };
        let (reason, mut object) = principal.refused_part(command, args, self.names_in);
        if reason != "command" && engine.tables().of_key(&object).policy.placement != Placement::Everywhere {
            object = "(redacted)".into();
        }
        self.log_refusal(engine.host(), Refusal { reason, context, object, user: self.user().to_owned() });
    }

    fn log_refusal(&self, host: &dyn Host, refusal: Refusal) {
        if let Some(monitoring) = host.monitoring() {
            monitoring.acl_log.add(refusal, host.client_line(self.id).unwrap_or_default(), host.now_ms());
        }
    }

    /// `WITH EDGE`: runs a `SET` from an edge's queue under the permissions and the name of its user. The replies
    /// `DENIED` and `ERASED` tell the edge to drop the write. An error concerns the edge itself, or the node.
    #[cold]
    pub(super) fn dispatch_queued(
        &mut self,
        queued: QueuedWrite<'_>,
        name: &[u8],
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let command = commands::find(name).filter(|command| command.name == "set" && args.len() == 2);
        let command = command.ok_or(Error::caller("WITH EDGE must be followed by SET key value"))?;
        let (policy, database, is_new) = (engine.host().access(), self.names_in, !self.caller.is_repeated);
        if is_new {
            let edge = policy.principal(self.user());
            edge.check_edge()?;
            edge.check(command, args, database)?;
            let key = [databases::prefix(database), args[0]].concat();
            if engine.host().was_erased_since(&lc_policy::stored_key(&key), queued.queued_ms)? {
                return Ok(Reply::Word("ERASED"));
            }
        }
        let principal = policy.principal(queued.user);
        let is_allowed = !is_new || principal.allows(command, args, database);
        let user = if policy.directory().user(queued.user).is_some() { queued.user } else { UNKNOWN_USER };
        let identity = &mut self.caller.identity;
        let own = (identity.user.replace(user.into()), identity.principal.replace(principal), identity.epoch);
        let outcome = if is_allowed {
            self.dispatch(name, args, engine)
        } else {
            self.note_access(command, args, database, Some("NOPERM"));
            Ok(Reply::Word("DENIED"))
        };
        (self.caller.identity.user, self.caller.identity.principal, self.caller.identity.epoch) = own;
        outcome
    }

    fn check_permissions(
        &mut self,
        command: &Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
        epoch: u64,
    ) -> Result<(), Error> {
        if self.caller.identity.epoch != epoch {
            self.refresh_access(engine.host())?;
        }
        if !self.admitted {
            self.check_admitted(command, engine)?;
        }
        let Some(principal) = &self.caller.identity.principal else { return Ok(()) };
        if self.queue.is_none() {
            self.guard.is_transaction_revoked = false;
            return principal.check(command, args, self.names_in);
        }
        let mut outcome = principal.check_nested(command, args, self.names_in);
        if command.name == "exec" && self.guard.is_transaction_revoked {
            let why = format!("User {} has lost permissions since MULTI; the transaction was discarded", self.user());
            outcome = outcome.and(Err(Error::NoPerm(why)));
        }
        if command.name == "exec" && outcome.is_err() {
            self.discard(engine);
        }
        outcome
    }

    pub(super) fn restricted_principal(&self) -> Option<&Principal> {
        self.caller.identity.principal.as_deref().filter(|principal| !principal.is_unrestricted())
    }

    fn run_listing(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let mut reply = self.run_admitted(command, args, engine)?;
        if let Some(principal) = self.restricted_principal() {
            principal.filter_listing(command, self.names_in, &mut reply);
        }
        Ok(reply)
    }

    fn run_script(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let Some(scoped) = self.scoped_script(command, args) else { return self.run_admitted(command, args, engine) };
        let Named { command, args } = match scoped {
            Err(error) if self.queue.is_some() => databases::refused(&error),
            named => named?,
        };
        self.run_command(command, &refs(&args), engine)
    }

    /// A script's command in the form that carries its user, if the node that runs it needs that.
    pub(super) fn scoped_script(&self, command: &'static Command, args: Args<'_>) -> Option<Result<Named, Error>> {
        match self.restricted_principal() {
            _ if command.group != Group::Scripts || matches!(command.name, "script" | "function") => None,
            Some(principal) => Some(principal.confine(command, args, self.names_in)),
            None => self.audits_scripts().then(|| ScriptScope::attribute(self.user(), command, args, self.names_in)),
        }
    }

    /// Whether the node that runs a script must know its user.
    fn audits_scripts(&self) -> bool {
        self.caller.identity.audited.as_ref().is_some_and(|audited| !audited.tables.restricted().is_empty())
    }

    /// Whether a pipelined command may be forwarded before its turn. If not, it is checked in its turn.
    pub(super) fn may_forward_ahead(
        &self,
        command: &Command,
        args: Args<'_>,
        is_queued: bool,
        host: &dyn Host,
    ) -> bool {
        let allows = |principal: &Principal| match is_queued {
            true => principal.check_nested(command, args, self.names_in).is_ok(),
            false => principal.check(command, args, self.names_in).is_ok(),
        };
        self.caller.identity.epoch == host.access_epoch() && self.restricted_principal().is_none_or(allows)
    }

    /// Notes a command for the audit log, if that is on.
    pub(super) fn note_access(
        &mut self,
        command: &Command,
        args: Args<'_>,
        database: u8,
        refusal: Option<&'static str>,
    ) {
        if let Some((notes, origin)) = self.caller.identity.audit(command.name, command.run.writes(), refusal) {
            notes.note(Origin { database, ..origin }, command, args);
        }
    }
}

/// The audit log's name for a user that does not exist.
pub const UNKNOWN_USER: &str = "(unknown)";
