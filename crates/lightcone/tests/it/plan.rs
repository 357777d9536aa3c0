//! `lightcone plan` as its user runs it: the example, wrong files, and files as other programs save them.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;

const LIGHTCONE: &str = env!("CARGO_BIN_EXE_lightcone");

fn plan(words: &[&str]) -> Output {
    Command::new(LIGHTCONE).arg("plan").args(words).output().expect("the binary runs")
}

#[track_caller]
fn printed(words: &[&str]) -> String {
    let output = plan(words);
    assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// The message of a refusal, which ends with exit code 2.
#[track_caller]
fn refused(words: &[&str]) -> String {
    let output = plan(words);
    assert_eq!(output.status.code(), Some(2), "{}", String::from_utf8_lossy(&output.stdout));
    assert!(output.stdout.is_empty());
    String::from_utf8(output.stderr).expect("text")
}

struct Saved {
    _dir: tempfile::TempDir,
    path: PathBuf,
}

impl Saved {
    fn new(bytes: &[u8]) -> Saved {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("plan.toml");
        fs::write(&path, bytes).expect("written");
        Saved { _dir: dir, path }
    }

    fn path(&self) -> &str {
        self.path.to_str().expect("a plain path")
    }
}

#[test]
fn the_example_runs_as_it_is_printed() {
    let example = printed(&["--example"]);
    let file = Saved::new(example.as_bytes());
    let page = printed(&[file.path()]);
    assert!(page.starts_with("Recommended\n"), "{page}");
    for line in [
        "  lightcone table create carts --preset crdt\n",
        "\nYour requirements\n",
        "\nCapacity with any one region down\n",
    ] {
        assert!(page.contains(line), "{page}");
    }
    assert!(!page.contains(" NO "), "every wish of the example is to be expected: {page}");
    let forecast: Value = serde_json::from_str(&printed(&[file.path(), "--json"])).expect("JSON");
    assert_eq!(forecast["tables"][0]["preset"], "crdt");
    assert_eq!(forecast["tables"][0]["explanation"]["regions"], 4);
}

#[test]
fn a_file_is_the_same_however_it_was_saved() {
    let example = printed(&["--example"]);
    let expected = printed(&[Saved::new(example.as_bytes()).path(), "--json"]);
    let utf_16 =
        |unit: fn(u16) -> [u8; 2]| std::iter::once(0xfeff).chain(example.encode_utf16()).flat_map(unit).collect();
    let variants: [Vec<u8>; 5] = [
        [b"\xef\xbb\xbf", example.as_bytes()].concat(),
        example.replace('\n', "\r\n").into_bytes(),
        utf_16(u16::to_le_bytes),
        utf_16(u16::to_be_bytes),
        example
            .replace("wan_per_gb = 0.05", "Wan_Per_GB = 0,05")
            .replace("[regions.us-east]", "[Regions.US-East]")
            .into_bytes(),
    ];
    for (number, bytes) in variants.iter().enumerate() {
        assert_eq!(printed(&[Saved::new(bytes).path(), "--json"]), expected, "variant {number}");
    }
}

#[test]
fn bad_input_is_refused_with_its_line() {
    let of = |text: &str| {
        let file = Saved::new(text.as_bytes());
        let error = refused(&[file.path()]);
        error.replace(file.path(), "FILE")
    };
    let regions = "[regions.us-east]\nrequests_per_s = 10\n[regions.eu-west]\nrequests_per_s = 10\n";
    assert!(of("").starts_with("lightcone: FILE: the plan has no regions"));
    assert!(
        of("[regions.atlantis]\nusers = 1\n")
            .starts_with("lightcone: FILE: line 1: the location of region 'atlantis' is unknown")
    );
    assert!(
        of(&format!("writes_percent = 101\n{regions}"))
            .contains("line 1: writes_percent = 101: it must be from 0 to 100")
    );
    let wish = of(&format!("write_ms = 10\nmay_lose_s = 0\n{regions}"));
    assert!(wish.contains("line 1: write_ms = 10 contradicts may_lose_s = 0 in line 2"), "{wish}");
    let quotes = of("[regions.us-east]\nusers = 1\n[tables.a]\npreset = \u{201c}crdt\u{201d}\n");
    assert!(quotes.contains("line 4: invalid TOML") && quotes.contains("a typographic quote (U+201C)"), "{quotes}");
    assert!(refused(&["no-such-file.toml"]).contains("read no-such-file.toml: "));
    assert!(refused(&[]).contains("lightcone plan --example > plan.toml"));
    let code_page = Saved::new(b"# Z\xfcrich\n");
    assert!(refused(&[code_page.path()]).contains("line 1 is not UTF-8"));
}
