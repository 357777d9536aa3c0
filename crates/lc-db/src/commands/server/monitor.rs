//! `MONITOR`: shows the commands of this node's clients as they are executed.

use crate::{Arity, Command, Error, Group, Host, KeySpec, Monitoring, Reply, Run};

/// The command, for permission checks.
pub static MONITOR: Command = Command {
    name: "monitor",
    arity: Arity::Exactly(0),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "",
    summary: "Streams the commands of this node's clients until RESET. A user sees only commands on keys that it may \
        read.",
    concurrent: "",
    run: Run::Session(|session, host, _| {
        host.set_monitor(session.id, true)?;
        session.is_monitor = true;
        Ok(Reply::OK)
    }),
};

pub(super) fn monitoring(host: &dyn Host) -> Result<&Monitoring, Error> {
    host.monitoring().ok_or_else(|| Error::NotOffered("commands are not recorded on this endpoint".to_owned()))
}
