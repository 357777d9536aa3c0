//! Stored bytes of each format: this release reads them, and still writes the same bytes for values that older formats can express.
//! `UPDATE=1` writes what is missing, never what is there.

#[path = "../../../tests/golden_file.rs"]
mod golden_file;

use std::collections::BTreeSet;

use lc_catalogue::{
    Alteration, Catalogue, Change, ClusterId, Command, Coordinates, NodeClaim, Refused, Secret, TokenHash,
    decode_answer, decode_command, encode_answer, encode_command,
};
use lc_core::NodeId;
use lc_policy::{Policy, PolicyChange};

/// The stored lines: for each value the version byte as a number, a blank, and the JSON.
fn golden(name: &str, written: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let shown = |bytes: &Vec<u8>| format!("{} {}\n", bytes[0], String::from_utf8_lossy(&bytes[1..]));
    let text: String = written.iter().map(shown).collect();
    let stored = golden_file::golden(name, text.as_bytes());
    let stored = std::str::from_utf8(&stored).expect(name);
    let line = |line: &str| {
        let (version, json) = line.split_once(' ').expect("a version and JSON");
        [&[version.parse::<u8>().expect("a version")], json.as_bytes()].concat()
    };
    stored.lines().map(line).collect()
}

fn claim(node: u16, region: &str, incarnation: u16) -> NodeClaim {
    NodeClaim {
        node: NodeId(node),
        region: region.to_owned(),
        address: format!("10.0.0.{node}:7379"),
        instance: Some(1000 + u64::from(node)),
        incarnation,
        coordinates: Coordinates::of_degrees(48.8575, 2.3514),
        jurisdictions: BTreeSet::from(["eea".to_owned(), "fr".to_owned()]),
        zone: None,
    }
}

fn change(words: &[(&str, &str)]) -> PolicyChange {
    PolicyChange::from_words(words.iter().copied()).expect("dials of a test")
}

fn alter(alteration: Alteration) -> Change {
    Change::AlterTable {
        name: "carts".to_owned(),
        alteration,
        expect_version: None,
        collapse: true,
        note: "needed".to_owned(),
    }
}

/// Commands of every kind in versions 1 and 2, in an order in which each is accepted.
fn changes() -> Vec<Change> {
    let policy = Policy::from_words([("merge", "siblings"), ("placement", "oslo,paris")]).expect("dials of a test");
    let table = || "carts".to_owned();
    let invite = |hash: u8, node| Change::Invite {
        token_hash: TokenHash([hash; 32]),
        region: "rome".to_owned(),
        node,
        expires_ms: 9_000_000,
    };
    vec![
        Change::Genesis {
            founding: None,
            cluster: "shop".to_owned(),
            cluster_id: ClusterId([9; 16]),
            session_key: Secret::new([1; 32]),
            nodes: vec![claim(1, "paris", 0), claim(2, "oslo", 0), claim(3, "kyiv", 0)],
        },
        Change::RegisterNode(claim(1, "paris", 0)),
        Change::CreateTable { name: table(), policy, note: "needed".to_owned() },
        alter(Alteration::Change(change(&[("read", "bounded(500ms)"), ("ack", "regions(2)")]))),
        alter(Alteration::Replace(
            Policy::from_words([("merge", "json(items: union by sku, qty: max)"), ("placement", "paris")])
                .expect("dials of a test"),
        )),
        Change::CreateTable { name: "gone".to_owned(), policy: Policy::default(), note: String::new() },
        Change::DropTable { name: "gone".to_owned(), expect_version: Some(1), note: String::new() },
        invite(7, Some(NodeId(9))),
        Change::ConsumeInvitation {
            token_hash: TokenHash([7; 32]),
            instance: 77,
            address: "10.0.0.9:7379".to_owned(),
            coordinates: None,
            jurisdictions: BTreeSet::new(),
        },
        invite(8, None),
        Change::RevokeInvitation { token_hash: TokenHash([8; 32]) },
        Change::RenewNode { node: NodeId(2), replaces: 0 },
        Change::RegisterNode(claim(2, "oslo", 1)),
        Change::RotateSessionKey { secret: Secret::new([2; 32]), replaces: 1 },
        Change::RemoveNode { node: NodeId(9) },
        Change::RemoveRegion { region: "kyiv".to_owned() },
    ]
}

fn commands() -> Vec<Command> {
    let command = |(at, change)| Command { at_ms: 1000 + at as u64, actor: "ann".to_owned(), change };
    changes().into_iter().enumerate().map(command).collect()
}

#[test]
fn commands_of_versions_1_and_2() {
    let commands = commands();
    let stored = golden("commands_2", &commands.iter().map(encode_command).collect::<Vec<_>>());
    for (bytes, command) in stored.iter().zip(commands) {
        assert_eq!(decode_command(bytes), Ok(command));
    }
}

#[test]
fn what_comes_of_them_and_the_catalogue_that_they_make() {
    let mut catalogue = Catalogue::default();
    let mut answers: Vec<_> = commands().iter().map(|command| catalogue.apply(command)).collect();
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    answers.extend([
        Err(Refused::NotFounded),
        Err(Refused::InvitationRevoked),
        Err(Refused::TableChanged { table: "carts".to_owned(), expected: 1, version: 2 }),
    ]);
    let stored = golden("answers_2", &answers.iter().map(encode_answer).collect::<Vec<_>>());
    for (bytes, answer) in stored.iter().zip(answers) {
        assert_eq!(decode_answer(bytes), Ok(answer));
    }
    let stored = golden("snapshot_2", &[catalogue.snapshot()]);
    assert_eq!(Catalogue::restore(&stored[0]), Ok(catalogue));
}

#[test]
fn the_command_that_gives_a_region_up() {
    let change = Change::LoseRegion { region: "oslo".to_owned(), anew_in: "kyiv".to_owned() };
    let command = Command { at_ms: 1000, actor: "ann".to_owned(), change };
    let stored = golden("lose_4", &[encode_command(&command)]);
    assert_eq!(decode_command(&stored[0]), Ok(command));
}

#[test]
fn the_command_by_which_the_level_rises_and_the_catalogue_after_it() {
    let mut catalogue = Catalogue::default();
    let change = Change::Level { level: 5, nodes: vec![NodeId(1), NodeId(2), NodeId(3)] };
    let [begin, rise] = [changes().remove(0), change].map(|change| Command {
        at_ms: 1000,
        actor: "node 1 in paris".to_owned(),
        change,
    });
    catalogue.apply(&begin).expect("a beginning");
    let answer = catalogue.apply(&rise);
    let stored = golden("level_5", &[encode_command(&rise), catalogue.snapshot()]);
    assert_eq!(decode_command(&stored[0]), Ok(rise));
    assert_eq!(Catalogue::restore(&stored[1]), Ok(catalogue));
    let stored = golden("answers_4", &[encode_answer(&answer)]);
    assert_eq!(decode_answer(&stored[0]), Ok(answer));
}

/// Nodes with zones, a table that counts on them, and a table that has arrived at one of two nodes.
fn changes_of_zones() -> Vec<Change> {
    let zoned = |node, region, zone: &str| {
        Change::RegisterNode(NodeClaim { zone: Some(zone.to_owned()), ..claim(node, region, 0) })
    };
    let create = |name: &str, words: &[(&str, &str)]| Change::CreateTable {
        name: name.to_owned(),
        policy: Policy::from_words(words.iter().copied()).expect("dials of a test"),
        note: String::new(),
    };
    vec![
        changes().remove(0),
        Change::Level { level: 6, nodes: [1, 2, 3].map(NodeId).to_vec() },
        zoned(3, "kyiv", "a"),
        zoned(4, "kyiv", "b"),
        create("locks", &[("ack", "zones(2)"), ("placement", "kyiv")]),
        create("carts", &[("placement", "oslo")]),
        alter(Alteration::Change(change(&[("placement", "everywhere")]))),
        Change::Arrived {
            table: "carts".to_owned(),
            region: "kyiv".to_owned(),
            node: Some(NodeId(4)),
            placement_version: 7,
        },
    ]
}

#[test]
fn commands_that_name_zones_and_the_catalogue_that_they_make() {
    let command = |(at, change)| Command { at_ms: 1000 + at as u64, actor: "ann".to_owned(), change };
    let commands: Vec<Command> = changes_of_zones().into_iter().enumerate().map(command).collect();
    let mut catalogue = Catalogue::default();
    let stored = golden("commands_6", &commands.iter().map(encode_command).collect::<Vec<_>>());
    for (bytes, command) in stored.iter().zip(&commands) {
        assert_eq!(decode_command(bytes).as_ref(), Ok(command));
        let answer = catalogue.apply(command);
        assert!(answer.as_ref().is_ok_and(|answer| answer.changed), "{answer:?}");
    }
    let stored = golden("snapshot_6", &[catalogue.snapshot()]);
    assert_eq!(Catalogue::restore(&stored[0]).as_ref(), Ok(&catalogue));
    let refused = catalogue.apply(&command((9, Change::RemoveNode { node: NodeId(4) })));
    assert!(matches!(refused, Err(Refused::ZoneInTheWay { node: 4, .. })), "{refused:?}");
    let stored = golden("answers_5", &[encode_answer(&refused)]);
    assert_eq!(decode_answer(&stored[0]), Ok(refused));
}

/// Commands added by later versions, in an order in which each is accepted.
fn changes_of_placements() -> Vec<Change> {
    let narrow = Policy::from_words([("placement", "oslo")]).expect("dials of a test");
    let create =
        || Box::new(Change::CreateTable { name: "carts".to_owned(), policy: narrow.clone(), note: String::new() });
    let mut changes = vec![changes().remove(0)];
    changes.extend([
        Change::Prepare { change: create() },
        Change::Ready { node: NodeId(1), version: 2, decided: None },
        Change::Ready { node: NodeId(2), version: 2, decided: None },
        Change::Ready { node: NodeId(3), version: 2, decided: None },
        Change::Prepared { version: 2, change: create() },
        alter(Alteration::Change(change(&[("placement", "everywhere")]))),
        Change::Arrived { table: "carts".to_owned(), region: "kyiv".to_owned(), node: None, placement_version: 7 },
        Change::Prepare { change: Box::new(alter(Alteration::Change(change(&[("placement", "oslo")])))) },
        Change::CallOff { version: 9 },
    ]);
    changes
}

#[test]
fn commands_that_change_placements_and_a_catalogue_in_the_middle_of_them() {
    let command = |(at, change)| Command { at_ms: 1000 + at as u64, actor: "ann".to_owned(), change };
    let commands: Vec<Command> = changes_of_placements().into_iter().enumerate().map(command).collect();
    let stored = golden("commands_4", &commands.iter().map(encode_command).collect::<Vec<_>>());
    let mut catalogue = Catalogue::default();
    let (mut answers, mut snapshots) = (Vec::new(), Vec::new());
    for (bytes, command) in stored.iter().zip(commands) {
        assert_eq!(decode_command(bytes).as_ref(), Ok(&command));
        answers.push(catalogue.apply(&command));
        snapshots.push(catalogue.snapshot());
    }
    assert!(answers.iter().all(|answer| answer.as_ref().is_ok_and(|answer| answer.changed)), "{answers:?}");
    let stored = golden("answers_3", &answers.iter().map(encode_answer).collect::<Vec<_>>());
    for (bytes, answer) in stored.iter().zip(answers) {
        assert_eq!(decode_answer(bytes), Ok(answer));
    }
    let versions: Vec<u8> = snapshots.iter().map(|snapshot| snapshot[0]).collect();
    assert_eq!(versions, [2, 4, 4, 4, 4, 2, 3, 3, 4, 3]);
    let stored = golden("snapshots_4", &snapshots[7..9]);
    for (bytes, snapshot) in stored.iter().zip(&snapshots[7..9]) {
        assert_eq!(Catalogue::restore(bytes), Catalogue::restore(snapshot));
    }
}

#[test]
fn commands_that_change_routing_and_the_catalogue_that_they_make() {
    let earlier = serde_json::json!({"commands": {"total": 9, "failed": 1}, "durations": {"100": 9}});
    let plan = serde_json::json!({"steps": [5, 100], "step_ms": 1000, "requests_min": 1});
    let service =
        serde_json::json!({"endpoints": {"oslo": ["192.0.2.1:80"]}, "rules": [{"from": "NO", "region": "oslo"}]});
    let traffic = serde_json::json!([
        {"PutService": {"name": "shop", "service": service, "replaces": null}},
        {"Drain": {"region": "kyiv", "earlier": earlier}},
        {"StartCanary": {"region": "oslo", "plan": plan, "earlier": earlier}},
        {"EndStep": {"region": "oslo", "version": 5, "failure": "slow"}},
        {"Latencies": {"203.0.113.0/24": {"oslo": 12}}},
    ]);
    let traffic: Vec<_> = serde_json::from_value(traffic).expect("changes of routing");
    let first = [changes().remove(0), Change::Level { level: 13, nodes: [1, 2, 3].map(NodeId).to_vec() }];
    let all = first.into_iter().chain(traffic.into_iter().map(Change::Traffic));
    let commands: Vec<Command> = all.map(|change| Command { at_ms: 1000, actor: "ann".to_owned(), change }).collect();
    let mut catalogue = Catalogue::default();
    let stored = golden("commands_13_routing", &commands.iter().map(encode_command).collect::<Vec<_>>());
    for (bytes, command) in stored.iter().zip(&commands) {
        assert_eq!(decode_command(bytes).as_ref(), Ok(command));
        assert_eq!(catalogue.apply(command).map(|answer| answer.changed), Ok(true));
    }
    assert_eq!(Catalogue::restore(&golden("snapshot_13_routing", &[catalogue.snapshot()])[0]), Ok(catalogue));
}

#[test]
fn commands_of_version_14_and_the_catalogue_that_they_make() {
    let writes = |node| serde_json::json!({"node": node, "vector": {"8": 40, "9": 7}});
    let origin = serde_json::json!({
        "writes": writes(1), "region": "paris", "awaited": ["oslo"], "edition": {"generation": 500, "version": 9},
        "clusters": ["0a1b2c3d"], "is_shard": false,
    });
    let table = |name: &str, dials: (&str, &str)| serde_json::json!({"name": name, "policy": Policy::from_words([dials]).expect("dials of a test")});
    let tables = [table("bank", ("writers", "home(paris)")), table("people", ("placement", "oslo"))];
    let report = serde_json::json!({
        "tables": ["people"], "group_by": "plan", "sum": null, "clamp": null, "person": "email", "min_group": 10,
        "round_to": 5, "every_ms": 3_600_000,
    });
    let changes = serde_json::json!([
        {"Restore": {"incarnations": [[1, 1]], "tables": tables, "origin": origin}},
        {"Restore": {"incarnations": [], "tables": [], "merged": writes(3)}},
        {"Report": {"Create": {"name": "plans", "definition": report}}},
        {"Erasure": {"Begin": {"id": 7, "tables": ["people"], "keys": 1, "listed": [2, 8], "purge_now": false}}},
        {"Erasure": {"Excuse": {"ids": [7], "nodes": [3]}}},
        {"Erasure": {"PurgeNarrowed": {"id": 8}}},
    ]);
    let later: Vec<Change> = serde_json::from_value(changes).expect("changes of version 14");
    let all = [self::changes().remove(0)].into_iter().chain(later);
    let commands: Vec<Command> = all.map(|change| Command { at_ms: 1000, actor: "ann".to_owned(), change }).collect();
    let mut catalogue = Catalogue::default();
    for command in &commands {
        assert!(catalogue.apply(command).is_ok(), "{command:?}: {:?}", catalogue.apply(command));
    }
    let stored = golden("commands_14", &commands.iter().map(encode_command).collect::<Vec<_>>());
    for (bytes, command) in stored.iter().zip(&commands) {
        assert_eq!(decode_command(bytes).as_ref(), Ok(command));
    }
    assert_eq!(Catalogue::restore(&golden("snapshot_14", &[catalogue.snapshot()])[0]), Ok(catalogue));
}

#[test]
fn commands_of_version_14_for_databases_and_removed_shards() {
    let policy = Policy::from_words([("writers", "home(paris)")]).expect("dials of a test");
    let of_database = [
        serde_json::json!({"Create": {"owner": "ann", "policy": policy}}),
        serde_json::json!({"AddPartition": {"number": 2, "policy": policy}}),
        serde_json::json!({"MoveBegins": [2]}),
        serde_json::json!({"MovesEnded": 1}),
        serde_json::json!({"Settings": {"timezone": "UTC"}}),
        serde_json::json!("Drop"),
        serde_json::json!({"Seal": {"1": 40}}),
        serde_json::json!({"PartitionDeleted": 2}),
        serde_json::json!({"Deleted": {"everywhere": true}}),
    ];
    let changes = of_database.map(|it| serde_json::json!({"Database": {"name": "shop", "oid": 7, "change": it}}));
    let removal = serde_json::json!({"Erasure": {"RemoveShard": {"shard": 1, "nodes": {"2": "oslo"}, "ids": [7]}}});
    let all = changes.into_iter().chain([removal]).map(|it| serde_json::from_value(it).expect("a change"));
    let commands: Vec<Command> = all.map(|change| Command { at_ms: 1000, actor: "ann".to_owned(), change }).collect();
    let stored = golden("commands_14_databases", &commands.iter().map(encode_command).collect::<Vec<_>>());
    for (bytes, command) in stored.iter().zip(&commands) {
        assert_eq!(decode_command(bytes).as_ref(), Ok(command));
    }
}

#[test]
fn routing_commands_of_version_14_and_the_catalogue_that_they_make() {
    let record = serde_json::json!({"name": "shop.test", "type": "MX", "value": "10 mail.test", "ttl_s": 60});
    let (name, value) = ("_acme-challenge.shop.test", "a");
    let challenge = serde_json::json!({"name": name, "type": "TXT", "value": value, "ttl_s": 1, "expires_ms": 2000});
    let service = serde_json::json!({"dns_name": "shop.test", "probe": "https://shop.test/up"});
    let setup = serde_json::json!({"services": {"shop": service}, "records": [record]});
    let origin = serde_json::json!({
        "writes": {"node": 1, "vector": {}}, "region": "paris", "awaited": [], "edition": {"generation": 500, "version": 9},
        "clusters": [], "is_shard": false,
    });
    let changes = serde_json::json!([
        {"Restore": {"incarnations": [[1, 1]], "tables": [], "setup": setup, "origin": origin}},
        {"Traffic": {"ReplaceRecords": [record]}},
        {"Traffic": {"AddRecord": challenge}},
        {"Traffic": {"RemoveChallenge": {"name": name, "value": "b"}}},
        {"Traffic": {"RemoveRecords": {"name": "shop.test", "kind": "TXT", "value": null}}},
        {"Traffic": "ExpireRecords"},
    ]);
    let later: Vec<Change> = serde_json::from_value(changes).expect("changes of version 14");
    let all = [self::changes().remove(0)].into_iter().chain(later);
    let commands: Vec<Command> = all.map(|change| Command { at_ms: 1000, actor: "ann".to_owned(), change }).collect();
    let mut catalogue = Catalogue::default();
    for command in &commands {
        assert!(catalogue.apply(command).is_ok(), "{command:?}: {:?}", catalogue.apply(command));
    }
    let stored = golden("commands_14_routing", &commands.iter().map(encode_command).collect::<Vec<_>>());
    for (bytes, command) in stored.iter().zip(&commands) {
        assert_eq!(decode_command(bytes).as_ref(), Ok(command));
    }
    assert_eq!(catalogue.traffic().records.len(), 2);
    assert_eq!(Catalogue::restore(&golden("snapshot_14_routing", &[catalogue.snapshot()])[0]), Ok(catalogue));
}
