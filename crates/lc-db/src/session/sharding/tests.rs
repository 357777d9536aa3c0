use std::sync::Arc;

use lc_core::Level;
use lc_policy::{Shard, Tables};

use crate::testing::{Replica, show, words};
use crate::{ClientKind, Reply, Session, ShardRoute, Watch};

/// A client of a shard. `{b}` is in slot 3300, `{c}` in 7365, and `{a}` in 15495.
struct Client(Replica, Session);

impl Client {
    fn of(slots: Option<&str>, kind: ClientKind) -> Client {
        let shard = slots.map(|slots| Shard { number: 0, slots: slots.parse().expect("a range") });
        let mut session = Session::new(1);
        session.client_kind = kind;
        Client(Replica::new(1).under(Arc::new(Tables::default().at_level(Level::NEWEST).in_shard(shard))), session)
    }

    fn send(&mut self, line: &str) -> Result<Reply, Box<ShardRoute>> {
        let words = words(line);
        self.1.execute_or_route(None, &words.iter().map(Vec::as_slice).collect::<Vec<_>>(), &mut self.0)
    }

    fn reply(&mut self, line: &str) -> String {
        show(&self.send(line).unwrap_or_else(|route| panic!("{line}: {route:?}")))
    }

    fn route(&mut self, line: &str) -> ShardRoute {
        *self.send(line).expect_err(line)
    }
}

#[test]
fn slots_restrict_commands_only_once_there_are_several_shards() {
    for line in [
        "MSET {b} 1 {c} 2",
        "SUNION {b}s {c}s",
        "MOVE b 1",
        "SORT {b}s BY w*",
        "EVAL return(1) 2 {b} {c}",
        "EVAL return(redis.call('get','{c}')) 1 {b}",
        "EVAL return(redis.call('dbsize')) 0",
    ] {
        assert!(!Client::of(None, ClientKind::Plain).reply(line).contains("CROSSSLOT"), "{line}");
        assert!(!Client::of(Some("0-16383"), ClientKind::Plain).reply(line).contains("CROSSSLOT"), "{line}");
        assert!(Client::of(Some("0-16382"), ClientKind::Plain).reply(line).contains("CROSSSLOT"), "{line}");
    }
    let mut client = Client::of(Some("0-16382"), ClientKind::Plain);
    assert_eq!(client.reply("MSET {b}1 1 {b}2 2"), "OK");
    assert_eq!(client.reply("SORT {b}s BY {b}w* GET #"), "[]");
    assert_eq!(client.reply("DEL {b}1 {c}"), "1");
}

#[test]
fn a_cluster_client_is_redirected_and_sees_only_its_shard() {
    let mut client = Client::of(Some("0-8191"), ClientKind::Cluster);
    assert_eq!(client.route("SET {a} 1"), ShardRoute::Redirect(15_495));
    assert!(client.reply("MGET {b} {c}").starts_with("CROSSSLOT"));
    assert_eq!(client.reply("DBSIZE"), "0");
    client.reply("MULTI");
    assert_eq!(client.route("INCR {a}"), ShardRoute::Redirect(15_495));
    assert!(client.reply("EXEC").starts_with("EXECABORT"));
}

#[test]
fn a_transaction_goes_to_its_shard_whole_and_names_its_watches() {
    let mut client = Client::of(Some("0-8191"), ClientKind::Plain);
    assert!(matches!(client.route("WATCH {a}"), ShardRoute::Owner(to) if to.watch == Watch::Begin(0)));
    for expected in [Watch::Continue(0), Watch::Begin(1)] {
        assert_eq!(["MULTI", "INCR {a}1", "GET {a}2"].map(|line| client.reply(line)), ["OK", "QUEUED", "QUEUED"]);
        let ShardRoute::Owner(to) = client.route("EXEC") else { panic!("one shard") };
        assert_eq!((to.slot, to.commands.len(), to.watch), (15_495, 4, expected));
    }
    assert_eq!(["MULTI", "INCR {b}"].map(|line| client.reply(line)), ["OK", "QUEUED"]);
    assert!(client.reply("INCR {c}").starts_with("CROSSSLOT"));
    assert!(client.reply("EXEC").starts_with("EXECABORT"));
}

#[test]
fn a_scan_visits_every_shard_and_ends_after_the_last() {
    let mut client = Client::of(Some("0-8191"), ClientKind::Plain);
    let page = |cursor: &str| Reply::Array(vec![Reply::bulk(cursor), Reply::Array(Vec::new())]);
    let ShardRoute::Scan(first) = client.route("SCAN 0") else { panic!("a scan") };
    let second_shard = 8192u64 << 32;
    assert_eq!(first.page(page("0"), "0-8191".parse().expect("a range")), page(&second_shard.to_string()));
    let ShardRoute::Scan(second) = client.route(&format!("SCAN {}", second_shard + 7)) else { panic!("a scan") };
    assert_eq!((second.slot, &second.words[1][..]), (8192, &b"7"[..]));
    assert_eq!(second.page(page("0"), "8192-16383".parse().expect("a range")), page("0"));
    assert_eq!(client.reply(&format!("SCAN {}", u64::MAX)), "ERR invalid cursor");
}
