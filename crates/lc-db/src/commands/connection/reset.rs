//! `RESET`: returns the connection to its initial state.

use bytes::Bytes;

use crate::consistency::ConsistencyOverride;
use crate::{Arity, Command, Group, KeySpec, Reply, Run};

pub(crate) static COMMAND: Command = Command {
    name: "reset",
    arity: Arity::Exactly(0),
    group: Group::Connection,
    keys: KeySpec::NONE,
    syntax: "",
    summary: "Resets the connection's name, protocol, authentication, consistency levels and session. Discards a \
        transaction and unwatches all keys.",
    concurrent: "",
    // The session has already dropped the queue and the watched keys.
    run: Run::Session(|session, host, _| {
        session.end_subscriptions(host);
        session.stop_tracking(host);
        session.name = Bytes::new();
        session.protocol = 2;
        session.sign_out(host);
        session.silent = false;
        session.select(0);
        session.caller.overrides = ConsistencyOverride::default();
        session.receipts = false;
        session.forget_session();
        Ok(Reply::Word("RESET"))
    }),
};

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn nothing_of_the_connection_is_left() {
        let mut paris = Replica::new(1);
        paris.run("HELLO 3 SETNAME ada");
        paris.run("MULTI");
        assert_eq!(paris.run("RESET"), "RESET");
        assert_eq!((paris.run("CLIENT GETNAME"), paris.run("EXEC")), ("nil".into(), "ERR EXEC without MULTI".into()));
        assert!(paris.run("HELLO").contains("proto=2"));
    }
}
