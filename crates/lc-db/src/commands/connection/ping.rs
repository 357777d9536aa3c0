//! `PING`: whether the node answers.

use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run};

pub(crate) static COMMAND: Command = Command {
    name: "ping",
    // As in Redis, MULTI queues it with any number.
    arity: Arity::AtLeast(0),
    group: Group::Connection,
    keys: KeySpec::NONE,
    syntax: "[message]",
    summary: "Returns PONG, or the message.",
    concurrent: "",
    run: Run::Session(|session, _, args| match args {
        [] if session.is_listening() => Ok(Reply::Array(vec![Reply::bulk("pong"), Reply::bulk("")])),
        [message] if session.is_listening() => Ok(Reply::Array(vec![Reply::bulk("pong"), Reply::bulk(message)])),
        [] => Ok(Reply::Word("PONG")),
        [message] => Ok(Reply::bulk(message)),
        _ => Err(Error::Arity("ping".into())),
    }),
};

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn the_node_answers() {
        let mut paris = Replica::new(1);
        assert_eq!((paris.run("PING"), paris.run("PING hello")), ("PONG".into(), "hello".into()));
        assert_eq!(paris.run("PING a b"), "ERR wrong number of arguments for 'ping' command");
    }
}
