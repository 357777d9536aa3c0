//! `PUBLISH`, `SPUBLISH`, `PUBSUB`: messages to whoever has subscribed, in every region.

use bytes::Bytes;

use crate::arguments::{Args, is};
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Message, Reply, Run, Topic, glob};

pub(crate) static PUBLISH: Command = Command {
    name: "publish",
    arity: Arity::Exactly(2),
    group: Group::Messages,
    keys: KeySpec::NONE,
    syntax: "channel message",
    summary: "Sends a message to the subscribers in every region that the placement of the channel's table allows. \
        Returns the number of subscribers known to this node.",
    concurrent: "",
    run: Run::Session(|session, host, args| publish(host, false, args, session.database())),
};

pub(crate) static SPUBLISH: Command = Command {
    name: "spublish",
    summary: "PUBLISH to a sharded channel.",
    run: Run::Session(|session, host, args| publish(host, true, args, session.database())),
    ..PUBLISH
};

pub(crate) static PUBSUB: Command = Command {
    name: "pubsub",
    arity: Arity::AtLeast(1),
    syntax: "CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT | SHARDCHANNELS [pattern] | SHARDNUMSUB [channel ...] | HELP",
    summary: "Reports the subscriptions in all regions that are known to this node.",
    run: Run::Session(|_, host, args| pubsub(host, args)),
    ..PUBLISH
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "PUBSUB",
    offered: &[
        ("channels", Arity::Between(0, 1)),
        ("numsub", Arity::AtLeast(0)),
        ("numpat", Arity::Exactly(0)),
        ("shardchannels", Arity::Between(0, 1)),
        ("shardnumsub", Arity::AtLeast(0)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[],
};

/// The message of `PUBLISH`, or of `SPUBLISH`.
pub(crate) fn message(is_sharded: bool, args: Args<'_>, database: u8) -> Message {
    Message { is_sharded, channel: Bytes::copy_from_slice(args[0]), payload: Bytes::copy_from_slice(args[1]), database }
}

fn publish(host: &dyn Host, is_sharded: bool, args: Args<'_>, database: u8) -> Result<Reply, Error> {
    host.check_is_member()?;
    Ok(Reply::count(host.publish(message(is_sharded, args, database))))
}

fn pubsub(host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    let topic = if sub.name.len() > 5 && is(&sub.name[..5], "shard") { Topic::Shard } else { Topic::Channel };
    match sub.lower().as_str() {
        "channels" | "shardchannels" => {
            let matches = |name: &Bytes| sub.args.first().is_none_or(|pattern| glob::matches(pattern, name));
            let names = host.subscriptions(topic).into_iter().map(|(name, _)| name).filter(matches);
            Ok(Reply::Array(names.map(Reply::Bulk).collect()))
        }
        "numsub" | "shardnumsub" => {
            let count = |name: &[u8]| host.subscriber_count(topic, &Bytes::copy_from_slice(name));
            let counts = sub.args.iter().flat_map(|name| [Reply::bulk(name), Reply::count(count(name))]);
            Ok(Reply::Array(counts.collect()))
        }
        "numpat" => Ok(Reply::count(host.subscriptions(Topic::Pattern).len())),
        "help" => Ok(help(HELP)),
        _ => Err(sub.unknown()),
    }
}

const HELP: &[&str] = &[
    "PUBSUB subcommand ...:",
    "CHANNELS [pattern] -- channels that clients of all regions have subscribed to",
    "NUMSUB [channel ...] -- the number of subscribers of each channel",
    "NUMPAT -- the number of subscribed patterns",
    "SHARDCHANNELS [pattern], SHARDNUMSUB [channel ...] -- the same for sharded channels",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_message_is_published_once_its_transaction_is_kept() {
        let mut paris = Replica::new(1);
        paris.run("HELLO 3");
        paris.run("SUBSCRIBE news");
        assert_eq!(paris.run("PUBLISH news a"), "1");
        assert_eq!(paris.run("PUBLISH other a"), "0");
        for line in ["MULTI", "SET a 1", "PUBLISH news b"] {
            paris.run(line);
        }
        assert_eq!(paris.run("EXEC"), "[OK 1]");
        paris.run("EVAL \"redis.call('PUBLISH', 'news', 'c') return redis.call('INCR', KEYS[1])\" 1 a");
        paris.run("EVAL \"redis.call('PUBLISH', 'news', 'd') return redis.call('HGET', KEYS[1], 'f')\" 1 a");
        assert_eq!(
            *paris.published.borrow(),
            ["a", "a", "b", "c"],
            "what a failed script published is as undone as its writes"
        );
    }

    #[test]
    fn subscriptions_are_listed() {
        let mut paris = Replica::new(1);
        paris.run("HELLO 3");
        paris.run("SUBSCRIBE news weather");
        paris.run("PSUBSCRIBE n*");
        paris.run("SSUBSCRIBE shard");
        assert_eq!(
            (paris.run("PUBSUB CHANNELS"), paris.run("PUBSUB CHANNELS n*")),
            ("[news weather]".into(), "[news]".into())
        );
        assert_eq!(
            (paris.run("PUBSUB NUMSUB news none"), paris.run("PUBSUB NUMPAT")),
            ("[news 1 none 0]".into(), "1".into())
        );
        assert_eq!(
            (paris.run("PUBSUB SHARDCHANNELS"), paris.run("PUBSUB SHARDNUMSUB shard")),
            ("[shard]".into(), "[shard 1]".into())
        );
        assert_eq!(paris.run("PUBSUB FOO"), "ERR unknown subcommand 'FOO'. Try PUBSUB HELP.");
    }
}
