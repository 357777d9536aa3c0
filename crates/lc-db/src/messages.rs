//! Messages from client to client: the subscriptions of a node, and who gets a message.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_policy::Tables;

use crate::databases::prefix;
use crate::{Reply, glob};

/// The things that a client can subscribe to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Topic {
    /// The channel of this name.
    Channel,
    /// Every channel whose name matches a pattern.
    Pattern,
    /// The sharded channel of this name.
    Shard,
}

impl Topic {
    /// All topics, in the order of their discriminants.
    pub(crate) const ALL: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::Shard];

    /// The words of Redis for a new subscription and for its end.
    fn words(self) -> [&'static str; 2] {
        match self {
            Topic::Channel => ["subscribe", "unsubscribe"],
            Topic::Pattern => ["psubscribe", "punsubscribe"],
            Topic::Shard => ["ssubscribe", "sunsubscribe"],
        }
    }

    /// The confirmation of a subscription that began or ended; `left`: how many it has now.
    pub(crate) fn told(self, ends: bool, name: Option<&Bytes>, left: usize) -> Reply {
        let name = name.map_or(Reply::Nil, |name| Reply::Bulk(name.clone()));
        Reply::Push(vec![Reply::bulk(self.words()[usize::from(ends)]), name, Reply::count(left)])
    }
}

/// A message on its way to those who have subscribed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// Whether it was published to sharded channels.
    pub is_sharded: bool,
    /// The name of the channel.
    pub channel: Bytes,
    /// The published bytes.
    pub payload: Bytes,
    /// The database that the publisher had selected. It limits the regions that get the message, not the subscribers.
    pub database: u8,
}

impl Message {
    /// The keys whose tables a region must hold to get this message: the channel, and the prefix of the database.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        [self.channel.as_ref()].into_iter().chain((self.database > 0).then(|| prefix(self.database)))
    }

    /// True if placement allows sending this message to `region`.
    pub fn may_reach(&self, tables: &Tables, region: &str) -> bool {
        self.keys().all(|key| tables.may_hold(region, key))
    }
}

/// The clients that subscribe to one name, each with the database that it had selected when it subscribed.
#[derive(Default)]
pub struct Subscribers {
    clients: BTreeMap<u64, u8>,
    /// The number of clients in each database other than 0.
    by_database: BTreeMap<u8, usize>,
}

impl Subscribers {
    /// The number of clients.
    pub fn count(&self) -> usize {
        self.clients.len()
    }

    /// The number of clients whose database `region` holds.
    pub fn count_for(&self, tables: &Tables, region: &str) -> usize {
        let withheld = self.by_database.iter().filter(|(database, _)| !tables.may_hold(region, prefix(**database)));
        self.count() - withheld.map(|(_, count)| count).sum::<usize>()
    }

    fn insert(&mut self, client: u64, database: u8) {
        self.remove(client);
        self.clients.insert(client, database);
        if database > 0 {
            *self.by_database.entry(database).or_default() += 1;
        }
    }

    fn remove(&mut self, client: u64) {
        if let Some(count) = self.clients.remove(&client).and_then(|database| self.by_database.get_mut(&database)) {
            *count -= 1;
        }
    }
}

/// All subscriptions of a node's clients.
#[derive(Default)]
pub struct Subscriptions {
    clients: BTreeMap<(Topic, Bytes), Subscribers>,
}

impl Subscriptions {
    /// A client that has selected `database` subscribes.
    pub fn enter(&mut self, topic: Topic, name: &Bytes, client: u64, database: u8) {
        self.clients.entry((topic, name.clone())).or_default().insert(client, database);
    }

    /// A client's subscription ends.
    pub fn leave(&mut self, topic: Topic, name: &Bytes, client: u64) {
        let at = (topic, name.clone());
        if let Some(clients) = self.clients.get_mut(&at) {
            clients.remove(client);
            if clients.count() == 0 {
                self.clients.remove(&at);
            }
        }
    }

    /// The clients that subscribe to this name, if any.
    pub fn subscribers(&self, topic: Topic, name: &Bytes) -> Option<&Subscribers> {
        self.clients.get(&(topic, name.clone()))
    }

    /// The replies that a message causes, each with the clients that get it. A client gets one for each subscription that matches.
    pub fn receivers(&self, message: &Message) -> Vec<(Vec<u64>, Reply)> {
        let (topic, word) = if message.is_sharded { (Topic::Shard, "smessage") } else { (Topic::Channel, "message") };
        let Message { channel, payload, .. } = message;
        let (channel, payload) = (Reply::Bulk(channel.clone()), Reply::Bulk(payload.clone()));
        let mut receivers = Vec::new();
        if let Some(clients) = self.clients.get(&(topic, message.channel.clone())) {
            let told = Reply::Push(vec![Reply::Bulk(word.into()), channel.clone(), payload.clone()]);
            receivers.push((clients.clients.keys().copied().collect(), told));
        }
        if !message.is_sharded {
            for (pattern, clients) in self.of(Topic::Pattern) {
                if glob::matches(pattern, &message.channel) {
                    let named = Reply::Bulk(pattern.clone());
                    let told = Reply::Push(vec![Reply::bulk("pmessage"), named, channel.clone(), payload.clone()]);
                    receivers.push((clients.clients.keys().copied().collect(), told));
                }
            }
        }
        receivers
    }

    /// The names of one kind that anybody has subscribed to, with their clients.
    pub fn of(&self, topic: Topic) -> impl Iterator<Item = (&Bytes, &Subscribers)> {
        let from = (topic, Bytes::new());
        self.clients
            .range(from..)
            .take_while(move |((of, _), _)| *of == topic)
            .map(|((_, name), clients)| (name, clients))
    }
}

/// How many clients of another node have subscribed to what.
#[derive(Clone, Default)]
pub struct Audience(BTreeMap<(Topic, Bytes), usize>);

impl Audience {
    /// That many clients have subscribed to this by now.
    pub fn set(&mut self, topic: Topic, name: Bytes, count: usize) {
        if count == 0 {
            self.0.remove(&(topic, name));
        } else {
            self.0.insert((topic, name), count);
        }
    }

    /// How many clients have subscribed to one name.
    pub fn count(&self, topic: Topic, name: &Bytes) -> usize {
        self.0.get(&(topic, name.clone())).copied().unwrap_or_default()
    }

    /// How many of them get a message.
    pub fn receivers(&self, message: &Message) -> usize {
        let topic = if message.is_sharded { Topic::Shard } else { Topic::Channel };
        let named = self.count(topic, &message.channel);
        let patterns = self.of(Topic::Pattern).filter(|(pattern, _)| glob::matches(pattern, &message.channel));
        named + if message.is_sharded { 0 } else { patterns.map(|(_, count)| count).sum() }
    }

    /// The names of one kind, each with its number of subscribers.
    pub fn of(&self, topic: Topic) -> impl Iterator<Item = (&Bytes, usize)> {
        let all = self.0.range((topic, Bytes::new())..).take_while(move |((of, _), _)| *of == topic);
        all.map(|((_, name), count)| (name, *count))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{Audience, Message, Subscriptions, Topic};
    use crate::testing::show;

    #[test]
    fn subscribers_elsewhere_are_counted() {
        let mut audience = Audience::default();
        audience.set(Topic::Channel, "news".into(), 2);
        audience.set(Topic::Pattern, "n*".into(), 3);
        audience.set(Topic::Shard, "news".into(), 7);
        let message = |is_sharded| Message { is_sharded, channel: "news".into(), payload: Bytes::new(), database: 0 };
        assert_eq!((audience.receivers(&message(false)), audience.receivers(&message(true))), (5, 7));
        audience.set(Topic::Channel, "news".into(), 0);
        assert_eq!((audience.receivers(&message(false)), audience.of(Topic::Channel).count()), (3, 0));
    }

    #[test]
    fn a_message_reaches_its_channel_and_the_patterns_that_match() {
        let mut subscriptions = Subscriptions::default();
        let name = |name: &'static str| Bytes::from_static(name.as_bytes());
        for (topic, of, client) in [
            (Topic::Channel, "news", 1),
            (Topic::Channel, "news", 2),
            (Topic::Pattern, "n*", 2),
            (Topic::Pattern, "x*", 3),
            (Topic::Shard, "news", 4),
        ] {
            subscriptions.enter(topic, &name(of), client, 0);
        }
        let told = |subscriptions: &Subscriptions, is_sharded| {
            let message = Message { is_sharded, channel: name("news"), payload: name("hi"), database: 0 };
            let receivers = subscriptions.receivers(&message);
            let each = receivers.iter().flat_map(|(clients, told)| clients.iter().map(move |client| (client, told)));
            each.map(|(client, told)| format!("{client} {}", show(told))).collect::<Vec<_>>()
        };
        assert_eq!(
            told(&subscriptions, false),
            ["1 >[message news hi]", "2 >[message news hi]", "2 >[pmessage n* news hi]"]
        );
        assert_eq!(told(&subscriptions, true), ["4 >[smessage news hi]"]);
        subscriptions.leave(Topic::Channel, &name("news"), 1);
        subscriptions.leave(Topic::Channel, &name("news"), 2);
        assert_eq!(told(&subscriptions, false), ["2 >[pmessage n* news hi]"]);
        assert_eq!(subscriptions.of(Topic::Channel).count(), 0);
    }
}
