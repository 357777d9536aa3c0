use lc_core::{Level, NodeId};
use lc_policy::{Placement, Shard};

use super::FORSAKEN_AFTER_MS;
use crate::catalogue::testing::{alter, apply, arrived, command, create, three_regions};
use crate::{
    Answer, Catalogue, Change, Outcome, Refused, ShardChange, decode_answer, decode_command, encode_answer,
    encode_command,
};

/// Requests a preparation and returns its version.
fn prepare(catalogue: &mut Catalogue, at_ms: u64, change: &Change) -> Result<u64, Refused> {
    let answer = apply(catalogue, at_ms, Change::Prepare { change: Box::new(change.clone()) })?;
    let Outcome::Prepared { version } = answer.outcome else { panic!("{answer:?}") };
    assert!(answer.changed && version == catalogue.version());
    Ok(version)
}

fn ready(catalogue: &mut Catalogue, node: u16, version: u64) -> bool {
    apply(catalogue, 50, Change::Ready { node: NodeId(node), version, decided: None }).expect("told quietly").changed
}

fn prepared(catalogue: &mut Catalogue, version: u64, change: &Change) -> Result<Answer, Refused> {
    apply(catalogue, 60, Change::Prepared { version, change: Box::new(change.clone()) })
}

fn not_prepared() -> Refused {
    Refused::NotPrepared { table: "carts".to_owned() }
}

fn lies(catalogue: &Catalogue) -> Option<Placement> {
    catalogue.history("carts")?.policy().map(|policy| policy.placement.clone())
}

#[test]
fn a_shard_drains_a_table_before_its_keys_lose_their_homes() {
    let mut catalogue = three_regions();
    let level = Change::Level { level: Level::LIFECYCLE.0, nodes: [1, 2, 3].map(NodeId).into() };
    for change in [level, Change::Shard(ShardChange::Enable(Shard::whole()))] {
        apply(&mut catalogue, 20, change).expect("valid");
    }
    let finish = |catalogue: &mut Catalogue, version, change: &Change| {
        for node in 1..=3 {
            assert_eq!(prepared(catalogue, version, change), Err(not_prepared()));
            apply(catalogue, 50, Change::Ready { node: NodeId(node), version, decided: Some((node, 0)) })
                .expect("valid");
        }
        prepared(catalogue, version, change).expect("all are ready");
    };
    let by_name = create("carts", &[("writers", "home(segment(2))")]);
    let version = prepare(&mut catalogue, 20, &by_name).expect("new");
    finish(&mut catalogue, version, &by_name);

    let drains = |dials: &[(&str, &str)]| catalogue.drained_by(&alter("carts", dials, None)).is_some();
    assert!(drains(&[("placement", "oslo")]) && drains(&[("writers", "any"), ("hash_tags", "on")]));
    assert!(!drains(&[("writers", "home(oslo)")]) && !drains(&[("wait_ms", "7")]));

    let anywhere = alter("carts", &[("writers", "any")], None);
    let version = prepare(&mut catalogue, 21, &anywhere).expect("valid");
    for node in 1..=3 {
        assert!(catalogue.tables().preparing().is_some_and(|it| !it.primary_changes), "transactions can finish");
        assert!(ready(&mut catalogue, node, version));
    }
    assert!(!ready(&mut catalogue, 1, version), "a late report of the first round does not count");
    finish(&mut catalogue, version, &anywhere);
    assert!(catalogue.tables().draining().is_none());
}

#[test]
fn a_table_lies_otherwise_once_every_node_is_ready() {
    let mut catalogue = three_regions();
    let narrow = create("carts", &[("placement", "oslo")]);
    let version = prepare(&mut catalogue, 20, &narrow).expect("nothing else goes on");
    let tables = catalogue.tables();
    assert!(tables.may_hold("kyiv", b"carts:1"), "until then all is as it was");
    let preparing = tables.preparing().expect("nodes learn of it by their tables");
    assert_eq!((preparing.version, preparing.table.name.as_str()), (version, "carts"));
    assert!(!preparing.table.is_held_in("kyiv") && preparing.table.is_held_in("oslo"));

    assert!(ready(&mut catalogue, 1, version) && !ready(&mut catalogue, 1, version), "told twice, it counts once");
    assert!(ready(&mut catalogue, 2, version));
    assert!(!ready(&mut catalogue, 3, version - 1) && !ready(&mut catalogue, 9, version));
    assert_eq!(catalogue.awaited(version), Some(vec![NodeId(3)]));
    assert_eq!(prepared(&mut catalogue, version, &narrow), Err(not_prepared()));
    assert_eq!(lies(&catalogue), None);

    assert!(ready(&mut catalogue, 3, version));
    let first = prepared(&mut catalogue, version, &narrow).expect("all are ready");
    let again = prepared(&mut catalogue, version, &narrow).expect("a lost answer");
    assert_eq!((first.changed, again.changed, first.outcome), (true, false, again.outcome));
    assert_eq!((lies(&catalogue), catalogue.awaited(version)), ("oslo".parse().ok(), None));
}

#[test]
fn what_has_changed_meanwhile_has_to_be_prepared_again() {
    let all_ready =
        |catalogue: &mut Catalogue, version| (1..=3).for_each(|node| assert!(ready(catalogue, node, version)));
    let mut catalogue = three_regions();
    apply(&mut catalogue, 20, create("carts", &[("placement", "oslo")])).expect("new");
    apply(&mut catalogue, 21, alter("carts", &[("placement", "kyiv,oslo")], None)).expect("kyiv is arriving");
    let back = alter("carts", &[("placement", "oslo")], None);
    let version = prepare(&mut catalogue, 22, &back).expect("called off");
    all_ready(&mut catalogue, version);
    // Kyiv arrives before the table is called back. Removing it from there is another change than the prepared one.
    let placement = catalogue.tables().named("carts").expect("declared").placement_version;
    assert!(apply(&mut catalogue, 23, arrived("carts", "kyiv", placement)).expect("awaited").changed);
    assert_eq!((prepared(&mut catalogue, version, &back), catalogue.awaited(version)), (Err(not_prepared()), None));

    // Altering other dials does not end the preparation.
    let version = prepare(&mut catalogue, 24, &back).expect("once more");
    all_ready(&mut catalogue, version);
    apply(&mut catalogue, 25, alter("carts", &[("wait_ms", "7")], None)).expect("another dial");
    assert!(prepared(&mut catalogue, version, &back).expect("the same regions").changed);

    // Nodes that were added after the request have to be ready, too.
    let wide = alter("carts", &[("placement", "everywhere")], None);
    let version = prepare(&mut catalogue, 26, &wide).expect("nothing else goes on");
    all_ready(&mut catalogue, version);
    apply(&mut catalogue, 27, Change::RenewNode { node: NodeId(2), replaces: 0 }).expect("its data is lost");
    assert_eq!(prepared(&mut catalogue, version, &wide), Err(not_prepared()));
}

#[test]
fn one_preparation_at_a_time_and_a_forsaken_one_makes_space() {
    let mut catalogue = three_regions();
    let (carts, bids) = (create("carts", &[("placement", "oslo")]), create("bids", &[("placement", "kyiv")]));
    let first = prepare(&mut catalogue, 20, &carts).expect("nothing else goes on");
    let busy = Refused::Preparing { table: "carts".to_owned() };
    assert_eq!(prepare(&mut catalogue, 20 + FORSAKEN_AFTER_MS, &bids), Err(busy));
    assert_eq!(catalogue.forsaken(20 + FORSAKEN_AFTER_MS), None);
    assert_eq!(catalogue.forsaken(21 + FORSAKEN_AFTER_MS), Some(first));
    let second = prepare(&mut catalogue, 21 + FORSAKEN_AFTER_MS, &bids).expect("whoever asked for the first is gone");
    assert!(!ready(&mut catalogue, 1, first) && ready(&mut catalogue, 1, second));
    assert!(!apply(&mut catalogue, 99, Change::CallOff { version: first }).expect("late").changed);
    assert!(apply(&mut catalogue, 99, Change::CallOff { version: second }).expect("not wanted any more").changed);
    assert!(catalogue.tables().preparing().is_none());
}

#[test]
fn only_what_moves_a_table_is_prepared() {
    let mut catalogue = three_regions();
    apply(&mut catalogue, 20, create("carts", &[])).expect("everywhere, as its keys were");
    let is_to_prepare = |catalogue: &Catalogue, change| catalogue.is_to_prepare(&command(21, change));
    assert!(!is_to_prepare(&catalogue, create("users", &[("wait_ms", "7")])));
    assert!(!is_to_prepare(&catalogue, alter("carts", &[("placement", "everywhere"), ("wait_ms", "7")], None)));
    assert!(is_to_prepare(&catalogue, create("users", &[("placement", "oslo")])));
    assert!(is_to_prepare(&catalogue, alter("carts", &[("placement", "kyiv,oslo")], None)));
    apply(&mut catalogue, 21, alter("carts", &[("placement", "kyiv,oslo")], None)).expect("told before");
    assert!(
        !is_to_prepare(&catalogue, alter("carts", &[("placement", "everywhere")], None)),
        "everybody has more to give"
    );
    let wrong = Change::Ready { node: NodeId(1), version: 1, decided: None };
    assert!(matches!(prepare(&mut catalogue, 21, &wrong), Err(Refused::Malformed { .. })));
    assert!(matches!(prepared(&mut catalogue, 1, &wrong), Err(Refused::Malformed { .. })));
    let unknown = alter("users", &[("placement", "oslo")], None);
    assert_eq!(prepare(&mut catalogue, 22, &unknown), Err(Refused::NoSuchTable { table: "users".to_owned() }));
}

#[test]
fn commands_answers_and_snapshots_of_preparations_have_formats_of_their_own() {
    let mut catalogue = three_regions();
    assert_eq!(catalogue.snapshot()[0], 2);
    let change = Box::new(create("carts", &[("placement", "oslo")]));
    let version = prepare(&mut catalogue, 20, &change).expect("nothing else goes on");
    assert!(ready(&mut catalogue, 2, version));
    let bytes = catalogue.snapshot();
    assert_eq!((bytes[0], Catalogue::restore(&bytes)), (4, Ok(catalogue.clone())));
    let json = String::from_utf8(bytes[1..].to_vec()).expect("JSON");
    let rome = json.replacen(r#""placement":["oslo"],"target""#, r#""placement":["rome"],"target""#, 1);
    assert!(matches!(Catalogue::restore(&[&[4], rome.as_bytes()].concat()), Err(Refused::Malformed { .. })));
    for change in [
        Change::Prepare { change: change.clone() },
        Change::Prepared { version, change },
        Change::Ready { node: NodeId(2), version, decided: None },
        Change::CallOff { version },
    ] {
        let command = command(9, change);
        let bytes = encode_command(&command);
        assert_eq!((bytes[0], decode_command(&bytes)), (4, Ok(command)));
    }
    let answer = Ok(Answer { version, changed: true, outcome: Outcome::Prepared { version } });
    for answer in [answer, Err(not_prepared()), Err(Refused::Preparing { table: "carts".to_owned() })] {
        let bytes = encode_answer(&answer);
        assert_eq!((bytes[0], decode_answer(&bytes)), (3, Ok(answer)));
    }
}
