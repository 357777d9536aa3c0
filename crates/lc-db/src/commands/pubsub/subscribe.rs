//! `SUBSCRIBE` and its kind: messages for this connection, until it ends them.

use bytes::Bytes;

use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run, Session, Topic};

pub(crate) static SUBSCRIBE: Command = Command {
    name: "subscribe",
    arity: Arity::AtLeast(1),
    group: Group::Messages,
    keys: KeySpec::NONE,
    syntax: "channel [channel ...]",
    summary: "Subscribes to channels, and receives messages published in any region.",
    concurrent: "",
    run: Run::Session(|session, host, args| begin(session, host, Topic::Channel, args)),
};

pub(crate) static PSUBSCRIBE: Command = Command {
    name: "psubscribe",
    syntax: "pattern [pattern ...]",
    summary: "Subscribes to the channels that match patterns.",
    run: Run::Session(|session, host, args| begin(session, host, Topic::Pattern, args)),
    ..SUBSCRIBE
};

pub(crate) static SSUBSCRIBE: Command = Command {
    name: "ssubscribe",
    summary: "Subscribes to sharded channels.",
    run: Run::Session(|session, host, args| begin(session, host, Topic::Shard, args)),
    ..SUBSCRIBE
};

pub(crate) static UNSUBSCRIBE: Command = Command {
    name: "unsubscribe",
    arity: Arity::AtLeast(0),
    syntax: "[channel [channel ...]]",
    summary: "Unsubscribes from the given channels, or from all channels.",
    run: Run::Session(|session, host, args| end(session, host, Topic::Channel, args)),
    ..SUBSCRIBE
};

pub(crate) static PUNSUBSCRIBE: Command = Command {
    name: "punsubscribe",
    syntax: "[pattern [pattern ...]]",
    summary: "Unsubscribes from the given patterns, or from all patterns.",
    run: Run::Session(|session, host, args| end(session, host, Topic::Pattern, args)),
    ..UNSUBSCRIBE
};

pub(crate) static SUNSUBSCRIBE: Command = Command {
    name: "sunsubscribe",
    summary: "Unsubscribes from the given sharded channels, or from all of them.",
    run: Run::Session(|session, host, args| end(session, host, Topic::Shard, args)),
    ..UNSUBSCRIBE
};

fn begin(session: &mut Session, host: &dyn Host, topic: Topic, names: Args<'_>) -> Result<Reply, Error> {
    let mut told = Vec::with_capacity(names.len());
    for name in names {
        let name = Bytes::copy_from_slice(name);
        if !session.subscribed[topic as usize].contains(&name) {
            if session.subscriptions().iter().sum::<usize>() >= SUBSCRIPTIONS_MAX {
                return Err(Error::caller(format!("a connection can have at most {SUBSCRIPTIONS_MAX} subscriptions")));
            }
            host.subscribe(session.id, topic, &name, session.database())?;
            session.subscribed[topic as usize].insert(name.clone());
        }
        told.push(topic.told(false, Some(&name), session.subscriptions_beside(topic)));
    }
    Ok(Reply::Several(told))
}

fn end(session: &mut Session, host: &dyn Host, topic: Topic, names: Args<'_>) -> Result<Reply, Error> {
    let mut names: Vec<Bytes> = names.iter().map(|name| Bytes::copy_from_slice(name)).collect();
    if names.is_empty() {
        names = session.subscribed[topic as usize].iter().cloned().collect();
    }
    if names.is_empty() {
        return Ok(Reply::Several(vec![topic.told(true, None, session.subscriptions_beside(topic))]));
    }
    let told = names.iter().map(|name| {
        if session.subscribed[topic as usize].remove(name) {
            host.unsubscribe(session.id, topic, name);
        }
        topic.told(true, Some(name), session.subscriptions_beside(topic))
    });
    Ok(Reply::Several(told.collect()))
}

const SUBSCRIPTIONS_MAX: usize = 100_000;

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn each_subscription_is_confirmed_with_how_many_there_are() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("SUBSCRIBE a b a"), ">[subscribe a 1] >[subscribe b 2] >[subscribe a 2]");
        assert_eq!(paris.run("PSUBSCRIBE a*"), ">[psubscribe a* 3]");
        assert_eq!(paris.run("SSUBSCRIBE a"), ">[ssubscribe a 1]", "sharded ones are counted apart");
        assert_eq!(paris.run("UNSUBSCRIBE"), ">[unsubscribe a 2] >[unsubscribe b 1]");
        assert_eq!(paris.run("UNSUBSCRIBE"), ">[unsubscribe nil 1]");
        assert_eq!(paris.run("PUNSUBSCRIBE x"), ">[punsubscribe x 1]");
    }

    #[test]
    fn in_the_older_protocol_a_subscriber_does_little_else() {
        let mut paris = Replica::new(1);
        paris.run("SUBSCRIBE a");
        let refusal = "ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
        assert_eq!(paris.run("GET x"), refusal);
        assert_eq!((paris.run("PING"), paris.run("PING hi")), ("[pong \"\"]".into(), "[pong hi]".into()));
        assert_eq!(paris.run("RESET"), "RESET");
        assert_eq!(paris.run("GET x"), "nil");
        paris.run("HELLO 3");
        paris.run("SUBSCRIBE a");
        assert_eq!((paris.run("GET x"), paris.run("PING")), ("nil".into(), "PONG".into()));
    }

    #[test]
    fn a_transaction_cannot_subscribe_to_several_channels() {
        let mut paris = Replica::new(1);
        paris.run("MULTI");
        assert_eq!(paris.run("SUBSCRIBE a more"), "ERR subscribe is not allowed in transactions");
        assert!(paris.run("EXEC").starts_with("EXECABORT"));
    }
}
