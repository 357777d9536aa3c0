//! What a restore declares after tables were restricted or dropped.

use lc_backup::{Definitions, Error, Latest, ListedTable, Plan, Source, TableList, Wanted, plan, rewind};
use lc_catalogue::{Database, DatabaseState, Relocations, Setup};
use lc_policy::Policy;

pub fn tables(tables: &[(&str, &[(&str, &str)])]) -> TableList {
    let listed = |&(name, words): &(&str, &[(&str, &str)])| ListedTable {
        name: name.to_owned(),
        policy: Policy::from_words(words.iter().copied()).unwrap(),
        ..ListedTable::default()
    };
    TableList(tables.iter().map(listed).collect())
}

pub fn from(region: &str) -> Source {
    Source { region: region.to_owned(), location: region.to_owned() }
}

fn shop(change: impl FnOnce(&mut Database)) -> Setup {
    let (owner, settings, relocations) = Default::default();
    let mut database =
        Database { oid: 1, owner, settings, state: DatabaseState::Open, created_ms: 1, dropped_ms: None, relocations };
    change(&mut database);
    Setup { databases: [("shop".to_owned(), database)].into(), ..Setup::default() }
}

fn in_rome(then: &Definitions, latest: &Latest, wanted: Wanted<'_>) -> Result<Plan, Error> {
    let jurisdictions = ["eu".to_owned()];
    plan(&from("rome"), then.found(), &Wanted { in_place_of: "rome", jurisdictions: &jurisdictions, ..wanted }, latest)
}

fn between(earlier: TableList, latest: TableList) -> (Definitions, Latest) {
    (Definitions { tables: earlier, ..Definitions::default() }, Latest { tables: latest, ..Latest::default() })
}

#[test]
fn a_later_restriction_stays_and_other_changes_go_back_in_time() {
    let (then, latest) = between(
        tables(&[("carts", &[("merge", "siblings")]), ("ids", &[("placement", "rome")]), ("papers", &[])]),
        tables(&[
            ("carts", &[]),
            ("ids", &[]),
            ("papers", &[("placement", "rome"), ("within", "eu")]),
            ("users", &[]),
            ("users:eu", &[("placement", "rome")]),
            ("visits", &[]),
        ]),
    );
    let plan = in_rome(&then, &latest, Wanted::default()).unwrap();
    assert_eq!(plan.restricted, ["papers", "users:eu"]);
    for name in ["carts", "ids"] {
        assert_eq!(plan.tables.named(name), then.tables.named(name));
    }
    let kept = plan.tables.in_force();
    assert!(!kept.may_hold("oslo", b"papers:1") && !kept.may_hold("oslo", b"users:eu:1"));
    assert!(kept.named("visits").is_none());
    let rolled_back = in_rome(&then, &latest, Wanted { rolls_back_restrictions: true, ..Wanted::default() });
    assert_eq!(rolled_back.unwrap().tables, then.tables);
}

#[test]
fn a_dropped_table_has_the_restriction_of_the_default_table() {
    let (then, latest) = between(tables(&[("papers", &[])]), tables(&[("default", &[("placement", "rome")])]));
    let plan = in_rome(&then, &latest, Wanted::default()).unwrap();
    assert_eq!(plan.restricted, ["default", "papers"]);
    assert!(!plan.tables.in_force().may_hold("oslo", b"papers:1"));
}

#[test]
fn a_table_is_left_out_only_if_the_operator_names_it() {
    let placed_in = |region| tables(&[("ids", &[("placement", region)])]);
    let ((then, latest), named) = (between(placed_in("rome"), placed_in("oslo")), ["ids".to_owned()]);
    let refusal = in_rome(&then, &latest, Wanted::default()).unwrap_err().to_string();
    assert!(refusal.ends_with("--may-leave-out ids"), "{refusal}");
    assert!(in_rome(&then, &latest, Wanted { may_leave_out: &named, ..Wanted::default() }).is_ok());
}

#[test]
fn a_node_outside_the_jurisdiction_is_refused() {
    let placed = tables(&[("ids", &[("placement", "rome"), ("within", "italy")])]);
    let (then, latest) = between(placed.clone(), placed);
    assert!(in_rome(&then, &latest, Wanted::default()).is_err_and(|why| why.to_string().contains("within=italy")));
}

#[test]
fn a_database_exists_from_its_creation_until_its_drop() {
    let state_at = |time_ms| {
        let setup = shop(|it| (it.state, it.created_ms, it.dropped_ms) = (DatabaseState::Dropped, 10, Some(20)));
        let mut definitions = Definitions { setup, ..Definitions::default() };
        rewind(&mut definitions, None, time_ms);
        definitions.setup.databases["shop"].state == DatabaseState::Open
    };
    assert_eq!([10, 11, 20, 21].map(state_at), [false, true, true, false]);
}

#[test]
fn a_database_that_was_restricted_and_then_dropped_is_refused() {
    let then = Definitions { tables: tables(&[("sql@shop:2", &[])]), setup: shop(|_| {}), ..Definitions::default() };
    let placement = Policy::from_words([("placement", "rome")]).unwrap().placement;
    let setup =
        shop(|it| (it.state, it.relocations.last_placements) = (DatabaseState::Dropped, [(2, placement)].into()));
    let refused = in_rome(&then, &Latest { setup, ..Latest::default() }, Wanted::default());
    assert!(matches!(refused, Err(Error::LiftsRestriction(_))), "{refused:?}");
}

#[test]
fn a_move_whose_end_was_not_recorded_may_be_after_any_earlier_state() {
    let setup = shop(|it| it.relocations = Relocations { begun: 1, open: [2].into(), ..Relocations::default() });
    let tables = tables(&[("sql@shop:2", &[("placement", "rome")])]);
    let then = Definitions { tables: tables.clone(), setup: setup.clone(), ..Definitions::default() };
    for is_after_records in [false, true] {
        let latest = Latest { tables: tables.clone(), setup: setup.clone(), is_after_records, ..Latest::default() };
        assert_eq!(in_rome(&then, &latest, Wanted::default()).is_err(), is_after_records);
    }
}
