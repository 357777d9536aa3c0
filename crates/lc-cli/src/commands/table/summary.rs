//! Answers the most common questions about a table in sentences: who holds a write, what a read sees, how long both take, what a lost region costs.

use serde_json::Value;

use super::dials::of_answer;
use crate::output::shown::{printable, shown};

/// Questions with their answers. Questions without the necessary details from the node are left out.
pub fn sentences(table: &Value) -> Vec<(&'static str, String)> {
    let told = &table["explanation"];
    if !told.is_object() {
        return Vec::new();
    }
    let (dials, is_sql) = (of_answer(table), super::database_of(table).is_some());
    let answers = [
        ("a write", write(told, dials)),
        ("a read", read(told, dials)),
        ("a machine failure", machine(told)),
        ("a region failure", lost(told, dials)),
        ("a failed write", failed(dials)),
        ("concurrent writes", concurrent(dials)),
        ("a job in a list", job(told, dials).filter(|_| !is_sql)),
        (if is_sql { "the rows" } else { "the records" }, place(told)),
    ];
    answers.into_iter().filter_map(|(question, answer)| Some((question, answer?))).collect()
}

fn write(told: &Value, dials: &Value) -> Option<String> {
    let (acks, regions) = (told["write_acks"].as_u64()?, told["regions"].as_u64()?);
    let home = has_home(dials);
    let who = if home { "home region" } else { "receiving region" };
    let zones = dials["ack"].as_str().and_then(|ack| ack.strip_prefix("zones(")?.strip_suffix(')'));
    let waits = match acks {
        0 | 1 if zones.is_some_and(|zones| zones != "1") => {
            format!("is on disk in {} zones of the {who} before OK, and waits for no other region", printable(zones?))
        }
        0 | 1 if dials["ack"] == "in-sync" => format!("is on disk on every active node of the {who} before OK"),
        0 | 1 => format!("is on disk in the {who} before OK, and waits for no other region"),
        acks if dials["ack"] == "leases" => {
            let took = took(told, "write_measured_ms");
            format!("is on disk in {acks} of {regions} regions, and visible in every reachable one, before OK{took}")
        }
        acks => format!("is on disk in {acks} of {regions} regions before OK{}", took(told, "write_measured_ms")),
    };
    let waits = match told["decides"].as_str().filter(|_| home) {
        Some(executed_by) => {
            let who = executed_by.split(';').next().unwrap_or(executed_by);
            format!("is executed by {}, and {waits}", printable(who))
        }
        None => waits,
    };
    let bytes = told["wan_bytes_per_write"].as_u64();
    Some(waits + &bytes.map_or(String::new(), |bytes| format!("; about {bytes} bytes go to other regions")))
}

fn read(told: &Value, dials: &Value) -> Option<String> {
    let answers = told["read_answers"].as_u64()?;
    let sees = match told["sees_every_write"].as_bool()? {
        true => "sees every acknowledged write",
        false => "may miss a write that another region has just acknowledged",
    };
    Some(match answers {
        _ if dials["read"] == "strong" && dials["ack"] == "leases" => {
            format!("is served by the client's region under a read lease, and {sees}")
        }
        _ if dials["read"] == "strong" => format!("is served by the primary, and {sees}"),
        0 | 1 => format!("is served by one region, and {sees}"),
        answers => format!("queries {answers} regions{}, and {sees}", took(told, "read_measured_ms")),
    })
}

/// The shortest and the longest measured time of all regions.
fn took(told: &Value, what: &str) -> String {
    let regions = told["floors"].as_array().map(Vec::as_slice).unwrap_or_default();
    let mut measured: Vec<(f64, String)> =
        regions.iter().filter_map(|region| Some((region[what].as_f64()?, shown(&region["region"])))).collect();
    measured.sort_by(|one, other| one.0.total_cmp(&other.0));
    match measured.as_slice() {
        [] => String::new(),
        [(ms, region)] => format!(" ({ms:.0} ms in {region})"),
        [(least, near), .., (most, far)] => format!(" ({least:.0} ms in {near}, {most:.0} ms in {far})"),
    }
}

/// Left out where each region has one machine: then the next sentence says it. Nodes of earlier releases do not tell this.
fn machine(told: &Value) -> Option<String> {
    let takes = told["rpo_machine"].as_str().filter(|takes| !takes.starts_with("as much as its region"))?;
    Some(format!("loses {}", printable(takes)))
}

fn lost(told: &Value, dials: &Value) -> Option<String> {
    let (rpo, regions) = (printable(told["rpo"].as_str()?), told["regions"].as_u64()?);
    let takes = match rpo.starts_with("unknown") {
        true => "loses an unknown number of writes".to_owned(),
        false => format!("loses {rpo}"),
    };
    if regions == 1 {
        return Some(takes);
    }
    if has_home(dials) {
        let is_auto = dials["failover"].as_str().is_some_and(|failover| failover.starts_with("auto"));
        let needs_all = told["write_acks"].as_u64() == Some(regions);
        let writes = match (is_auto, needs_all) {
            (_, true) => "no write is acknowledged until the region is back, because every region must store it",
            (true, false) if told["failures_write"] == 0 => {
                "writes to keys with their home there stop unless most nodes are in other regions; a single \
                 failed node is replaced within seconds"
            }
            (true, false) => "the table fails over to another region within seconds",
            (false, false) => {
                "writes to keys with their home there stop until the region is back or you run `lightcone home \
                 failover`"
            }
        };
        let reads = if dials["read"] == "strong" { "strong reads wait for a primary" } else { "reads continue" };
        return Some(format!("{takes}; {writes}; {reads}"));
    }
    let (writing, reading) = (told["failures_write"].as_u64()?, told["failures_read"].as_u64()?);
    Some(format!(
        "{takes}; {}",
        if writing == reading {
            go_on("writes and reads", writing)
        } else {
            format!("{}, {}", go_on("writes", writing), go_on("reads", reading))
        }
    ))
}

fn go_on(what: &str, lost: u64) -> String {
    match lost {
        0 => format!("{what} stop while any region is down"),
        1 => format!("{what} continue with 1 region down"),
        lost => format!("{what} continue with {lost} regions down"),
    }
}

/// Left out for tables that cannot hold lists, or that one region has alone.
fn job(told: &Value, dials: &Value) -> Option<String> {
    let answer = match has_home(dials) {
        true => "is delivered once",
        false => "may be delivered in each region that has workers; with --home it is delivered once",
    };
    (matches!(dials["merge"].as_str()?, "typed" | "lww") && told["regions"].as_u64()? > 1).then(|| answer.to_owned())
}

fn failed(dials: &Value) -> Option<String> {
    let answer = "has either happened or not, in every region; nothing is stranded, and there is nothing to replay";
    dials["writers"].as_str()?.starts_with("consensus").then(|| answer.to_owned())
}

fn has_home(dials: &Value) -> bool {
    dials["writers"].as_str().is_some_and(|writers| writers != "any")
}

fn concurrent(dials: &Value) -> Option<String> {
    if has_home(dials) {
        return Some("are executed in order by the primary".to_owned());
    }
    if dials["durability"] == "auto" {
        return Some("are executed in order by this server; the table gets a home when another node joins".to_owned());
    }
    let merge = dials["merge"].as_str()?;
    let becomes = match merge {
        "typed" => {
            "merge by type: counters add up, sets form a union, hashes merge per field, and the newest string wins"
        }
        "lww" => "resolve to the newest value; the losing values go to the conflict ledger",
        "siblings" => "are all kept as siblings until a write resolves them",
        "max" => "resolve to the highest number",
        "min" => "resolve to the lowest number",
        "union" => "unite",
        _ if merge.starts_with("lua(") => "are merged by the table's Lua function when they are read",
        _ => return Some(format!("merge by the rules {}", printable(merge))),
    };
    Some(becomes.to_owned())
}

fn place(told: &Value) -> Option<String> {
    let regions = told["regions"].as_u64()?;
    let outside = told["not_held_in"].as_array()?;
    Some(match (outside.is_empty(), regions) {
        (true, 1) => "are stored in the only region".to_owned(),
        (true, _) => format!("are stored in all {regions} regions"),
        (false, 1) => format!("are stored in 1 region, and never in {}", shown(&told["not_held_in"])),
        (false, _) => format!("are stored in {regions} regions, and never in {}", shown(&told["not_held_in"])),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::sentences;

    fn said(policy: &Value, explanation: &Value) -> Vec<String> {
        let table = json!({ "name": "stock", "policy": policy, "explanation": explanation });
        sentences(&table).into_iter().map(|(question, answer)| format!("{question} {answer}")).collect()
    }

    #[test]
    fn a_table_of_quorums_says_what_it_waits_for_and_what_it_bears() {
        let floors = json!([
            { "region": "us-east", "write_measured_ms": 82.1, "read_measured_ms": 82.1 },
            { "region": "tokyo", "write_measured_ms": 154.6, "read_measured_ms": 154.6 },
            { "region": "oslo", "write_measured_ms": null, "read_measured_ms": null },
        ]);
        let explanation = json!({
            "regions": 3, "write_acks": 2, "read_answers": 2, "sees_every_write": true, "failures_write": 1, "failures_read": 1,
            "rpo": "nothing that was acknowledged: 2 regions hold it", "floors": floors, "not_held_in": [], "wan_bytes_per_write": 240,
        });
        assert_eq!(
            said(&json!({ "merge": "lww" }), &explanation),
            [
                "a write is on disk in 2 of 3 regions before OK (82 ms in us-east, 155 ms in tokyo); about 240 bytes go to other regions",
                "a read queries 2 regions (82 ms in us-east, 155 ms in tokyo), and sees every acknowledged write",
                "a region failure loses nothing that was acknowledged: 2 regions hold it; writes and reads continue with 1 region down",
                "concurrent writes resolve to the newest value; the losing values go to the conflict ledger",
                "a job in a list may be delivered in each region that has workers; with --home it is delivered once",
                "the records are stored in all 3 regions",
            ]
        );
    }

    #[test]
    fn a_table_whose_writes_every_region_must_hold_says_that_a_lost_one_stops_them() {
        let dials = json!({ "writers": "home(oslo)", "failover": "auto", "ack": "all" });
        let bears = |acks: u64| {
            let explanation =
                json!({ "regions": 3, "write_acks": acks, "rpo": "nothing that was acknowledged", "not_held_in": [] });
            said(&dials, &explanation)
                .into_iter()
                .find(|line| line.starts_with("a region failure"))
                .expect("a sentence")
        };
        assert!(bears(3).contains("no write is acknowledged until the region is back"), "{}", bears(3));
        assert!(bears(2).contains("the table fails over to another region within seconds"), "{}", bears(2));
    }

    #[test]
    fn what_the_node_did_not_tell_is_left_out_and_not_made_up() {
        assert_eq!(said(&json!({}), &Value::Null), Vec::<String>::new());
        let local = json!({ "regions": 2, "write_acks": 1, "read_answers": 1, "sees_every_write": false, "not_held_in": ["oslo"] });
        assert_eq!(
            said(&json!({ "merge": "json(qty: max)" }), &local),
            [
                "a write is on disk in the receiving region before OK, and waits for no other region",
                "a read is served by one region, and may miss a write that another region has just acknowledged",
                "concurrent writes merge by the rules json(qty: max)",
                "the records are stored in 2 regions, and never in oslo",
            ]
        );
    }
}
