use super::{Plan, WrittenFrom};
use crate::EXAMPLE;

const SHORT: &str = "[regions.us-east]\nrequests_per_s = 1000\n[regions.eu-west]\nusers = 5000\n";

fn refused(text: &str) -> String {
    Plan::parse(text).expect_err(text).to_string()
}

#[test]
fn a_plan_of_two_regions_is_enough() {
    let plan = Plan::parse(SHORT).expect("right");
    // 5,000 users x 0.1 requests/s = 500.
    assert_eq!(plan.regions.iter().map(|region| region.requests_per_s).collect::<Vec<_>>(), [1000.0, 500.0]);
    let table = &plan.tables[0];
    assert_eq!((table.name.as_str(), table.requests_percent), ("data", 100.0));
    // 1,000 requests/s x 10 % = 100 writes/s.
    assert_eq!(table.writes_per_s(&plan.regions[0]), 100.0);
}

#[test]
fn tables_share_what_the_others_leave_and_take_wishes_from_the_top() {
    let plan = Plan::parse(EXAMPLE).expect("the example is right");
    // 100 - 60 - 30 - 5 = 5 % are left for the stock.
    let shares: Vec<f64> = plan.tables.iter().map(|table| table.requests_percent).collect();
    assert_eq!(shares, [60.0, 30.0, 5.0, 5.0]);
    let lost = |at: usize| plan.tables[at].wishes.may_lose_s.as_ref().map(|given| given.value);
    assert_eq!((lost(0), lost(2)), (Some(1.0), Some(0.0)));
    assert_eq!(plan.tables[1].written_from, WrittenFrom::OwnRegion);
    assert_eq!(plan.tables[3].stays_in, ["eu-west", "eu-north"]);
}

/// The same plan, whatever program saved it and whoever typed it.
#[test]
fn letter_case_line_ends_and_decimal_commas_change_nothing() {
    let plan = Plan::parse(EXAMPLE).expect("right");
    assert_eq!(Plan::parse(&EXAMPLE.replace('\n', "\r\n")), Ok(plan.clone()));
    assert_eq!(Plan::parse(&EXAMPLE.to_uppercase().replace("TRUE", "true")), Ok(plan.clone()));
    assert_eq!(Plan::parse(&EXAMPLE.replace("= 0.05", "= 0,05")), Ok(plan));
}

#[test]
fn each_wrong_line_is_named_with_what_would_be_right() {
    for (text, start) in [
        ("", "the plan has no regions; add a section such as [regions.us-east]"),
        ("\n[regions]\n", "line 2: the plan has no regions"),
        ("[regions.us-east]\n", "line 1: no region has any load"),
        (
            "[regions.us-aest]\nusers = 1",
            "line 1: the location of region 'us-aest' is unknown; did you mean 'us-east'?",
        ),
        ("[regions.mars]\nusers = 1\nlatitude = 4", "line 3: latitude requires longitude"),
        ("[regions.mars]\nusers = 1\nlatitude = 94\nlongitude = 1", "line 3: latitude = 94: it must be from -90 to 90"),
        ("[regions.us-east]\nrequests_per_s = -5", "line 2: requests_per_s = -5: it must not be negative"),
        ("[regions.us-east]\nrequests_per_s = 5\nusers = 5", "line 3: users and requests_per_s both set the load"),
        (
            "writes_percent = 120\n[regions.us-east]\nusers = 1",
            "line 1: writes_percent = 120: it must be from 0 to 100 percent",
        ),
        ("[regions]\nus-east = 5", "line 2: 'us-east' must be a section of its own: [regions.us-east]"),
        ("regions = 5", "line 1: regions must be a section: [regions]"),
        ("[region.us-east]\nusers = 5", "line 1: unknown setting 'region' at the top level; did you mean 'regions'?"),
        ("[regions.us-east\nusers = 5", "line 1: invalid TOML: "),
    ] {
        let error = refused(text);
        assert!(error.starts_with(start), "{text}: {error}");
    }
}

#[test]
fn each_wrong_table_is_named_with_what_would_be_right() {
    for (table, start) in [
        (
            "[tables.a]\nrequests_percent = 70\n[tables.b]\nrequests_percent = 40",
            "line 8: requests_percent of all tables adds up to 110, which is more than 100",
        ),
        (
            "[tables.a]\nrequests_percent = 70",
            "line 6: requests_percent of all tables adds up to 70, but must add up to 100",
        ),
        ("[tables.a]\nstays_in = \"asia\"", "line 6: stays_in: the plan has no region or jurisdiction 'asia'"),
        ("[tables.a]\nstays_in = []", "line 6: stays_in names no region"),
        (
            "[tables.a]\nhome = \"eu-wets\"",
            "line 6: home: the table is not stored in a region 'eu-wets'; did you mean 'eu-west'?",
        ),
        ("[tables.a]\npreset = \"leaderles\"", "line 6: unknown preset 'leaderles'; did you mean 'leaderless'?"),
        ("[tables.a]\nwritten_from = \"mars\"", "line 6: written_from = 'mars': unknown value\nvalues: everywhere "),
        ("[tables.a]\nexact = 1", "line 6: exact must be true or false"),
        ("[tables.7]", "line 5: invalid table name '7'"),
        ("[figures]\nsteps = 0", "line 6: steps = 0: it must be from 1 to 10000"),
    ] {
        let error = refused(&format!("{SHORT}{table}"));
        assert!(error.starts_with(start), "{table}: {error}");
    }
    let shares = "[regions.us-east]\nusers = 1\nlost_to = { eu-west = 70 }\n[regions.eu-west]\n";
    assert_eq!(refused(shares), "line 3: the shares of lost_to add up to 70 percent, but must add up to 100");
}
