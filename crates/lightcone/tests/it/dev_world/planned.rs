//! The planner beside a cluster: a table declared by the plan's own command is explained by its nodes as the plan said, for every preset.

use std::fs;
use std::process::Command;

use serde_json::Value;

use super::{DevWorld, LIGHTCONE};

/// Members of an explanation that follow from dials and places alone; the others are measured.
const PROMISED: [&str; 14] = [
    "pacelc",
    "pacelc_words",
    "decides",
    "regions",
    "not_held_in",
    "write_acks",
    "read_answers",
    "overlap",
    "sees_every_write",
    "failures_write",
    "failures_read",
    "write_waits",
    "read_waits",
    "excludes",
];

const REGIONS: &str = "[regions.us-east]\nrequests_per_s = 900\n[regions.eu-west]\nrequests_per_s = 500\n[regions.ap-northeast]\nrequests_per_s = 100\n";

fn lightcone(world: &DevWorld, words: &[&str]) -> Result<String, String> {
    let url = format!("http://127.0.0.1:{}", world.base + 3);
    let output = Command::new(LIGHTCONE).args(words).args(["--at", &url]).output().expect("the binary runs");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn json(world: &DevWorld, words: &[&str]) -> Value {
    let text = lightcone(world, &[words, &["--json"]].concat()).expect("an answer");
    serde_json::from_str(&text).expect("JSON")
}

/// The floors by light, which the plan computes from the same places.
fn floors(explanation: &Value) -> Vec<[&Value; 3]> {
    let floors = explanation["floors"].as_array().expect("floors");
    floors.iter().map(|floor| ["region", "write_floor_ms", "read_floor_ms"].map(|name| &floor[name])).collect()
}

#[test]
fn every_preset_is_what_the_plan_said() {
    let dir = tempfile::tempdir().expect("a directory");
    let world = DevWorld::start(dir.path());
    let presets = json(&world, &["table", "presets"]);
    let presets = presets["presets"].as_array().expect("presets");
    let name = |preset: &Value| preset["name"].as_str().expect("a name").to_owned();
    let tables = presets.iter().map(|preset| format!("[tables.of-{0}]\npreset = \"{0}\"\n", name(preset)));
    let file = dir.path().join("plan.toml");
    fs::write(&file, format!("{REGIONS}{}", tables.collect::<String>())).expect("written");
    let file = file.to_str().expect("a plain path");
    let forecast = json(&world, &["plan", file]);
    let planned = forecast["tables"].as_array().expect("tables");
    assert_eq!(planned.len(), presets.len());
    for (preset, planned) in presets.iter().zip(planned) {
        let is_refused = preset["available"] == false;
        assert_eq!(planned["not_yet"].as_array().expect("a list").len(), usize::from(is_refused), "{preset}");
        if is_refused {
            let reason = planned["not_yet"][0]["reason"].as_str().expect("a reason");
            assert!(preset["refusal"].as_str().expect("a refusal").contains(reason), "{preset}");
        }
        declare(&world, planned["create"].as_str().expect("a command"));
        let shown = json(&world, &["table", "show", &format!("of-{}", name(preset))]);
        assert_eq!(shown["policy"], planned["policy"], "{preset}");
        for member in PROMISED {
            assert_eq!(shown["explanation"][member], planned["explanation"][member], "{member} of {preset}");
        }
        assert_eq!(floors(&shown["explanation"]), floors(&planned["explanation"]), "{preset}");
    }
    let beside = lightcone(&world, &["plan", file, "--from-cluster", "--sample-s", "1"]).expect("a page");
    assert!(beside.contains("Forecast and measurements") && beside.contains("measured by the cluster"), "{beside}");
    let same = |row: &&str| row.trim_start().starts_with("dials of ") && row.ends_with("the same");
    assert_eq!(beside.lines().filter(same).count(), presets.len(), "{beside}");
    let own = lightcone(&world, &["plan", "--from-cluster", "--sample-s", "1", "--example"]).expect("a plan");
    fs::write(file, &own).expect("written");
    lightcone(&world, &["plan", file]).unwrap_or_else(|error| panic!("{error}\n{own}"));
}

/// Runs the command as a shell would; none of its words has a blank inside.
fn declare(world: &DevWorld, command: &str) {
    let words: Vec<&str> = command.split(' ').map(|word| word.trim_matches('\'')).collect();
    assert_eq!(words[0], "lightcone");
    lightcone(world, &words[1..]).unwrap_or_else(|error| panic!("{command}: {error}"));
}
