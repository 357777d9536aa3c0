use super::choice;
use crate::Plan;
use crate::distances::Distances;

const REGIONS: &str = "[regions.us-east]\nrequests_per_s = 900\njurisdictions = [\"us\"]\n\
    [regions.eu-west]\nrequests_per_s = 500\njurisdictions = [\"eu\"]\n\
    [regions.ap-northeast]\nrequests_per_s = 100\n";

/// The preset with its own dials, as `crdt ack=regions(2)`.
fn chosen(regions: &str, table: &str) -> String {
    let plan = Plan::parse(&format!("{regions}[tables.orders]\n{table}\n")).expect("a right plan");
    let choice = choice(&plan, &plan.tables[0], &Distances::of(&plan));
    let applied = choice.dials.apply(&lc_policy::Policy::default());
    let dials = choice.dials.dials().map(|dial| format!(" {dial}={}", applied.setting(dial)));
    format!("{}{}", choice.name(), dials.collect::<String>())
}

#[test]
fn the_default_dials_are_given_up_only_for_a_reason_in_the_plan() {
    for (table, expected) in [
        ("", "default writers=home(us-east) durability=auto"),
        ("exact = true\nread_latest = true\nmay_lose_s = 0", "default writers=home(us-east) durability=auto"),
        ("write_ms = 400\nread_ms = 400", "default writers=home(us-east) durability=auto"),
        ("written_from = \"own-region\"", "default writers=home(segment(2)) durability=auto"),
        ("stays_in = \"EU\"", "default writers=home(eu-west) placement=[eu-west] durability=auto"),
        ("read_latest = true\nwrites_percent = 1", "global writers=home(us-east)"),
        ("write_ms = 20", "crdt"),
        ("read_ms = 20", "crdt"),
        ("may_lose_s = 1", "crdt"),
        ("conflicts_percent = 8", "crdt"),
    ] {
        assert_eq!(chosen(REGIONS, table), expected, "{table}");
    }
}

/// The rules of thumb for a plan that accepts a loss, one after the other.
#[test]
fn each_need_has_its_pattern() {
    for (table, expected) in [
        ("", "crdt"),
        ("conflicts_percent = 0.05", "crdt"),
        ("conflicts_percent = 8", "crdt"),
        ("written_from = \"Own Region\"", "home-region"),
        ("written_from = \"own-region\"\nback_within_s = 60", "home-region"),
        ("written_from = \"one-region\"", "active-passive writers=home(us-east)"),
        ("exact = true", "external writers=home(us-east) read=session"),
        ("exact = true\nwritten_from = \"own-region\"\nread_latest = true", "external writers=home(segment(2))"),
        (
            "exact = true\nstays_in = [\"eu\", \"us\"]",
            "active-passive writers=home(us-east) ack=majority placement=[eu-west, us-east]",
        ),
        ("exact = true\nhome = \"eu-west\"\nread_latest = true", "external writers=home(eu-west)"),
        ("read_latest = true", "leaderless merge=typed"),
        ("read_latest = true\nwrites_percent = 1", "global writers=home(us-east)"),
        ("stays_in = \"EU\"", "partitioned writers=home(eu-west) placement=[eu-west]"),
        ("stays_in = [\"eu\", \"us\"]", "crdt placement=[eu-west, us-east]"),
    ] {
        assert_eq!(chosen(REGIONS, &format!("may_lose_s = 1\n{table}")), expected, "{table}");
    }
}

#[test]
fn ack_follows_from_what_may_be_lost() {
    for (table, expected) in [
        ("may_lose_s = 0", "crdt ack=regions(2)"),
        // us-east to eu-west takes 44 ms, ap-northeast to us-east 84 ms: a second is enough.
        ("may_lose_s = 1", "crdt"),
        ("may_lose_s = 0,05", "crdt ack=regions(2)"),
        // The preset asks for a majority, which a budget of 20 ms does not pay, and a second may be lost.
        ("may_lose_s = 1\nwrite_ms = 20\nwritten_from = \"own-region\"", "home-region ack=local"),
        ("may_lose_s = 0\nwritten_from = \"one-region\"", "active-passive writers=home(us-east) ack=regions(2)"),
        ("may_lose_s = 0\nread_latest = true", "leaderless merge=typed"),
    ] {
        assert_eq!(chosen(REGIONS, &format!("conflicts_percent = 1\n{table}")), expected, "{table}");
    }
}

#[test]
fn users_in_one_region_without_further_wishes_need_no_other_one() {
    let regions = "[regions.us-east]\nrequests_per_s = 900\n[regions.eu-west]\n[regions.ap-northeast]\n";
    assert_eq!(chosen(regions, "write_ms = 20"), "crdt placement=[us-east]");
    // Another one for disasters only.
    assert_eq!(chosen(regions, "write_ms = 20\nback_within_s = 60"), "crdt");
    assert_eq!(
        chosen(regions, "write_ms = 20\nback_within_s = 60\nwritten_from = \"one-region\""),
        "active-passive writers=home(us-east)"
    );
}
