//! The scripts in tests/sql/cases have the outcomes that tests/sql/record_cases.py has recorded from PostgreSQL.

use std::path::Path;
use std::sync::Arc;

use lc_env::{RealClock, RealRandom};
use lc_pg::MemoryServer;
use lc_sql::Engine;
use lc_sql_txn::{MemoryFiles, Spill};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::connection::Connection;

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/sql/cases");
const RECORD: &str = "record it with `target/python/bin/python tests/sql/record_cases.py`";

#[test]
fn every_script_has_the_recorded_outcomes() {
    run_scripts(|| Engine::new(256 << 20));
}

fn run_scripts(engine: fn() -> Engine) {
    let files = std::fs::read_dir(CASES).expect("the cases").map(|entry| entry.expect("an entry").path());
    let scripts: Vec<_> = files.filter(|path| path.extension().is_some_and(|it| it == "sql")).collect();
    assert!(!scripts.is_empty());
    let found: Vec<String> = scripts.iter().flat_map(|script| differences(script, engine())).collect();
    assert!(found.is_empty(), "{} differences:\n{}", found.len(), found.join("\n"));
}

fn differences(script: &Path, engine: Engine) -> Vec<String> {
    let name = script.file_stem().expect("a name").to_string_lossy();
    let recording = std::fs::read_to_string(format!("{CASES}/recorded/{name}.jsonl")).unwrap_or_default();
    let mut entries = recording.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let digest: String =
        Sha256::digest(std::fs::read(script).expect("the script")).iter().map(|byte| format!("{byte:02x}")).collect();
    assert!(entries.next().is_some_and(|first| first == digest), "{name}.sql has changed: {RECORD}");

    let server = MemoryServer::with_engine(RealClock::new(), RealRandom, engine);
    Connection::open(&server, "postgres").run("CREATE DATABASE cases", "");
    let mut connection = Connection::open(&server, "cases");
    entries.filter_map(|entry| Some(format!("{name}.sql: {}", difference(&mut connection, entry)?))).collect()
}

fn difference(connection: &mut Connection, mut entry: Value) -> Option<String> {
    let mut expected = entry["outcome"].take();
    let sql = entry["sql"].as_str().expect("a statement");
    let (mut found, message) = connection.run(sql, entry["data"].as_str().unwrap_or_default());
    if entry["refused"] == true {
        return (found["error"][0] != "0A000").then(|| format!("{sql}\n  not refused: {found} {message}"));
    }
    if entry["ordered"] != true {
        let rows =
            [&mut expected, &mut found].into_iter().filter_map(|outcome| outcome.get_mut("rows")?.as_array_mut());
        rows.for_each(|rows| rows.sort_by_cached_key(Value::to_string));
    }
    (found != expected).then(|| format!("{sql}\n  PostgreSQL: {expected}\n  Lightcone:  {found} {message}"))
}

/// Minutes: see tests/README.md.
mod long_form {
    use super::{Arc, Engine, MemoryFiles, Spill, run_scripts};

    #[test]
    fn the_outcomes_are_the_same_if_every_transaction_is_large() {
        run_scripts(|| Engine::new(256 << 20).with_spill(Spill { files: Arc::new(MemoryFiles), memory_bytes: 400 }));
    }
}
