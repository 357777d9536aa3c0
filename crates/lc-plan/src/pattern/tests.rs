use super::Pattern;
use crate::{Forecast, Plan, forecast};

const THREE: &str = "may_lose_s = 1\nwrites_percent = 10\nvalue_bytes = 960\n[figures]\ngrowth_percent = 0\n\
    [regions.us-east]\nrequests_per_s = 1000\n[regions.eu-west]\nrequests_per_s = 1000\n[regions.ap-northeast]\nrequests_per_s = 1000\n";

fn of(prices: &str) -> Forecast {
    forecast(&Plan::parse(&format!("{THREE}[prices]\n{prices}")).expect("a right plan"))
}

fn pattern(forecast: &Forecast, name: &str) -> Pattern {
    forecast.patterns.iter().find(|pattern| pattern.name == name).expect(name).clone()
}

/// Three regions with 100 writes/s and 900 reads/s each; an entry has 960 + 40 bytes, of which compression leaves 500.
#[test]
fn each_pattern_sends_other_bytes() {
    let forecast = of("wan_per_gb = 0.05");
    for (name, bytes_per_s) in [
        // 300 writes x 500 bytes x 2 other regions.
        ("full replication", 300_000.0),
        // The same, as every region has the table under the preset crdt.
        ("as recommended", 300_000.0),
        // And 10 % of 300 writes x 960 bytes, passed on to their home.
        ("home regions", 328_800.0),
        // 10 % of 3,000 requests x 960 bytes.
        ("partitioned data", 288_000.0),
        // The requests of two regions, 2,000 x 960 bytes.
        ("one region", 1_920_000.0),
        // 300 writes x 500 bytes to one other region; at the cache 100 writes and 10 % of 900 reads x 960 bytes.
        ("edge caches, two regions", 332_400.0),
    ] {
        assert_eq!(pattern(&forecast, name).wan_bytes_per_month, bytes_per_s * 2_592_000.0, "{name}");
    }
    // 300,000 bytes/s x 2,592,000 s = 777.6 GB; x $0.05 = $38.88.
    let (least, most) = pattern(&forecast, "full replication").dollars_per_month;
    assert!((least - 38.88).abs() < 1e-9 && least == most, "{least} {most}");
}

#[test]
fn machines_follow_from_the_load_that_each_pattern_brings() {
    let forecast = of("machine_per_month = 100");
    // One machine answers 10,000 requests/s: 3,000 need one. Where each region serves others, each has one.
    assert_eq!(pattern(&forecast, "one region").machines, 1.0);
    assert_eq!(pattern(&forecast, "full replication").machines, 3.0);
    assert!(pattern(&forecast, "full replication").dollars_per_month.0 > 300.0);
}

#[test]
fn further_regions_pay_if_their_outages_cost_more() {
    // 4.4 hours a year x $1,000 = $4,400, against two more machines for $2,400 a year.
    let priced = |hour: &str| of(&format!("wan_per_gb = 0\nmachine_per_month = 100\n{hour}")).outage;
    let outage = priced("outage_per_hour = 1_000").expect("a price");
    assert!(outage.pays && outage.saved_per_year == 4400.0, "{outage:?}");
    assert_eq!(outage.spent_per_year, 2400.0);
    // 4.4 hours x $10 = $44.
    assert!(!priced("outage_per_hour = 10").expect("a price").pays);
    assert_eq!(priced(""), None);
}
