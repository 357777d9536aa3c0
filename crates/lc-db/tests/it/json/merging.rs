//! Concurrent changes of one document.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_crdt::{Address, Entry, Meeting, RowError, Rows, apply};
use lc_db::json::{losses, path_of};
use lc_db::testing::{MapRows, Replica, settle};
use proptest::collection::vec;
use proptest::prelude::{Strategy, proptest};
use proptest::sample::select;

use super::{run, with};

const DOCUMENT: &str = r#"{"n":1,"o":{"n":2,"l":[3]},"l":[{"n":4},5,6,7,8,9,1,2,3,4,5,6,7,8,9,1]}"#;
const PATHS: [&str; 11] = ["$", "$.n", "$.o", "$.o.n", "$.o.x", "$.l", "$.l[0]", "$.l[0].n", "$.l[-1]", "$..l", "$..n"];
/// `#` stands for a number that no other command writes.
const COMMANDS: [&str; 14] = [
    "JSON.SET d P #",
    r##"JSON.SET d P "#""##,
    r#"JSON.SET d P {"n":#,"o":{},"l":[{}]}"#,
    "JSON.SET d P [#]",
    r#"JSON.MERGE d P {"x":[#],"n":null}"#,
    r#"JSON.MERGE d P {"x":{"n":#,"l":[#]}}"#,
    "JSON.ARRAPPEND d P #",
    "JSON.ARRINSERT d P 0 [#]",
    "JSON.ARRINSERT d P 1 #",
    "JSON.ARRPOP d P 0",
    "JSON.ARRTRIM d P 1 2",
    "JSON.DEL d P",
    "JSON.CLEAR d P",
    "JSON.NUMINCRBY d P 0.001",
];

fn command() -> impl Strategy<Value = String> {
    (select(&COMMANDS[..]), select(&PATHS[..])).prop_map(|(command, path)| command.replace(" P", &format!(" {path}")))
}

fn regions() -> [Replica; 3] {
    let mut regions = [with(DOCUMENT), Replica::new(2), Replica::new(3)];
    settle(&mut regions.each_mut());
    regions
}

/// Rows that keep their losses as `path=value`.
#[derive(Default)]
struct Ledger(MapRows, BTreeSet<String>);

impl Rows for Ledger {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.0.get(row)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.0.scan(from, to, visit)
    }

    fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
        self.0.replace(row, old, new);
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}

    fn met(&mut self, at: &Address, meeting: Meeting<'_>) {
        let Meeting::Document(written) = meeting else { return };
        for loss in losses(&self.0, at, written).unwrap() {
            self.1.insert(format!("{}={}", path_of(&loss.at.field), String::from_utf8_lossy(&loss.loser.value)));
        }
    }
}

/// The losses of a region that receives the journals in this order. The first entry of all is applied first.
fn ledger(regions: &[Replica; 3], order: [usize; 3]) -> String {
    let (first, mut rows) = (&regions[0].journal[0], Ledger::default());
    let others = order.iter().flat_map(|at| &regions[*at].journal).filter(|entry| entry.dot != first.dot);
    [first].into_iter().chain(others).for_each(|entry| apply(&mut rows, entry).unwrap());
    Vec::from_iter(rows.1).join(" ")
}

#[test]
fn the_ledger_has_whole_writes_in_either_order() {
    for (earlier, later, expected) in [
        ("SET d $.n 7", "SET d $.o.n 8", ""),
        ("SET d $.n 7", "SET d $.n 8", "$.n=7"),
        ("SET d $.o [[7]]", "SET d $.o [[7]]", ""),
        ("SET d $ [7,[8]]", "SET d $ [9]", "$=[7,[8]]"),
        ("SET d $.o 0", "SET d $.o.l [7]", "$.o.l=[7]"),
        ("SET d $ {}", "NUMINCRBY d $.o.n 5", "$.o.n=+5"),
        ("SET d $.n null", "NUMINCRBY d $.n 5", "$.n=+5"),
        ("DEL d", "SET d $.o.n 7", ""),
        ("SET d $.l[0] {}", "SET d $.l[0].n 7", "$.l[#02000000].n=7"),
        ("SET d $.l[1] 7", "NUMINCRBY d $.l[1] 1", ""),
        (r#"MERGE d $.x {"a":{"b":1},"c":2}"#, r#"MERGE d $.x {"a":{"b":3},"e":4}"#, "$.x.a.b=1"),
        (r#"MERGE d $.x {"a":[1,2]}"#, r#"MERGE d $.x {"a":[3]}"#, "$.x.a=[1,2]"),
        (r#"MERGE d $.x {"a":{"b":1}}"#, "SET d $.x {}", r#"$.x={"a":{"b":1}}"#),
    ] {
        let mut regions = regions();
        regions[1].now_ms += 10;
        run(&mut regions[0], &format!("JSON.{earlier}"));
        run(&mut regions[1], &format!("JSON.{later}"));
        assert_eq!([[0, 1, 2], [1, 0, 2]].map(|order| ledger(&regions, order)), [expected; 2], "{earlier} || {later}");
    }
}

proptest! {
    #[test]
    fn regions_converge_under_any_delivery(steps in vec((0..3_usize, 0..9_usize, 0..3_u64, command()), 1..60)) {
        let mut regions = regions();
        for (number, (writer, sender, ms, line)) in (1000..).zip(steps) {
            let sent: Vec<Entry> = regions.get(sender).map(|sender| sender.journal.clone()).unwrap_or_default();
            let writer = &mut regions[writer];
            for entry in &sent {
                if !writer.vector.covers(entry.dot) && writer.vector.covers_all(&entry.deps) {
                    writer.receive(entry);
                }
            }
            writer.now_ms += ms;
            // Hidden values must not affect a command: it does the same to a fresh copy of the document.
            let (mut copy, line) = (Replica::new(4), line.replace('#', &number.to_string()));
            run(&mut copy, &format!("JSON.SET d $ {}", run(writer, "JSON.GET d")));
            assert_eq!(run(writer, &line), run(&mut copy, &line), "{line}");
            let parsed = |replica| serde_json::from_str::<serde_json::Value>(&run(replica, "JSON.GET d")).ok();
            assert_eq!(parsed(writer), parsed(&mut copy), "{line}");
        }
        settle(&mut regions.each_mut());
        let [first, second, third] = regions.each_mut().map(|region| run(region, "JSON.GET d"));
        assert!(first == second && first == third);
        assert_eq!(first == "nil", regions[0].rows.is_empty(), "every cell has a root");
        run(&mut regions[0], "DEL d");
        assert!(regions[0].rows.is_empty());
    }

    #[test]
    fn a_concurrent_value_is_visible_or_in_the_ledger(steps in vec((0..3_usize, 0..3_u64, command()), 2..20)) {
        let mut regions = regions();
        for (number, (writer, ms, line)) in (1000..).zip(&steps) {
            regions[*writer].now_ms += ms;
            run(&mut regions[*writer], &line.replace('#', &number.to_string()));
        }
        // A removal takes the changes inside an element with it.
        let is_in_element = |line: &String| ["$.l[", "$..n"].iter().any(|path| line.contains(path));
        let removes = |line: &String| ["ARRPOP", "ARRTRIM", "DEL", "CLEAR"].iter().any(|name| line.contains(name));
        let may_vanish = |number: usize| {
            steps.get(number - 1000).is_some_and(|(writer, _, line)| {
                is_in_element(line) && steps.iter().any(|(other, _, line)| other != writer && removes(line))
            })
        };
        let written = regions.each_mut().map(|region| run(region, "JSON.GET d")).join(" ");
        settle(&mut regions.each_mut());
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            let kept = run(&mut regions[0], "JSON.GET d") + &ledger(&regions, order);
            let numbers = (1000..1020).filter(|number| !may_vanish(*number)).map(|number| number.to_string());
            for number in numbers.filter(|number| written.contains(number)) {
                assert!(kept.contains(&number), "{number} is not in {kept}");
            }
        }
    }

    #[test]
    fn increments_add_up_and_insertions_keep_their_order(steps in vec((0..3_usize, 0..=16, -9..9), 1..30)) {
        let mut regions = regions();
        for (number, (writer, index, amount)) in (1000..).zip(&steps) {
            run(&mut regions[*writer], &format!("JSON.ARRINSERT d l {index} {number}"));
            run(&mut regions[*writer], &format!("JSON.NUMINCRBY d o.n {amount}"));
        }
        let inserted = |it: &mut Replica| serde_json::from_str::<Vec<u32>>(&run(it, "JSON.GET d $.l[?@>999]")).unwrap();
        let apart = regions.each_mut().map(inserted);
        settle(&mut regions.each_mut());
        let merged = inserted(&mut regions[0]);
        assert_eq!(merged.len(), steps.len());
        assert!(apart.iter().all(|own| merged.iter().filter(|number| own.contains(number)).eq(own)));
        let sum = steps.iter().fold(2, |sum, (_, _, amount)| sum + amount);
        assert_eq!(run(&mut regions[0], "JSON.GET d o.n"), sum.to_string());
    }
}
