use std::sync::Arc;

use lc_api::audit::{Access, Search};
use lc_env::{Disk, MemoryDisk};

use crate::reader::{file_name, files};
use crate::{Content, Event, Log, LogId, has_checkpoint, report, search, summarize, summarize_copies};

const DAY_MS: u64 = 86_400_000;

fn open(disk: &MemoryDisk, node: u16) -> Log {
    Log::open(Arc::new(disk.reopen()), LogId { node, incarnation: 0 }, "oslo", 0).unwrap()
}

fn add(log: &mut Log, at_ms: u64, detail: &str) {
    log.append(at_ms, &[(at_ms, Content::Event(Event::new("policy", detail)))]).unwrap();
}

fn written(details: &[&str]) -> (MemoryDisk, Log) {
    let disk = MemoryDisk::new();
    let mut log = open(&disk, 1);
    details.iter().for_each(|detail| add(&mut log, 1, detail));
    (disk, log)
}

fn problems(disk: &dyn Disk) -> Vec<String> {
    summarize(disk, &(0..u64::MAX)).unwrap().problems
}

#[test]
fn every_changed_byte_and_every_cut_is_found() {
    let (disk, _) = written(&["a", "b", "c"]);
    let (name, bytes) = (file_name(1), disk.read(&file_name(1)).unwrap());
    assert_eq!(problems(&disk), [""; 0]);
    for at in 0..bytes.len() {
        let mut edited = bytes.clone();
        edited[at] ^= 1;
        for wrong in [&edited[..], &bytes[..at], &bytes[at + 1..]] {
            disk.write_atomic(&name, wrong).unwrap();
            assert!(!problems(&disk).is_empty(), "{}", String::from_utf8_lossy(wrong));
        }
    }
}

#[test]
fn a_cut_stays_visible_after_a_restart() {
    let (disk, log) = written(&["a", "b"]);
    log.close().unwrap();
    let text = String::from_utf8(disk.read(&file_name(1)).unwrap()).unwrap();
    disk.write_atomic(&file_name(1), text.split_inclusive('\n').next().unwrap().as_bytes()).unwrap();
    add(&mut open(&disk, 1), 2, "c");
    assert!(problems(&disk)[0].contains("record 3 follows record 1"));
}

#[test]
fn a_crash_leaves_a_marked_gap_and_an_intact_chain() {
    let (disk, _) = written(&["a"]);
    let file = disk.open(&file_name(1)).unwrap();
    file.write_at(file.len().unwrap(), b"{\"seq\":2,\"at").unwrap();
    open(&disk, 1);
    let report = report(vec![summarize(&disk, &(0..9)).unwrap()], vec![(2, "rome".to_owned())], &(0..9));
    assert_eq!(report.nodes.iter().map(|log| log.status.as_str()).collect::<Vec<_>>(), ["verified", "unreachable"]);
    assert_eq!(report.changes[0].kind, "gap");
}

#[test]
fn an_append_to_a_full_disk_can_be_retried() {
    let (disk, mut log) = written(&["a"]);
    disk.set_full(true);
    assert!(log.append(1, &[(1, Content::Event(Event::new("policy", "b")))]).is_err());
    disk.set_full(false);
    add(&mut log, 1, "b");
    assert_eq!((problems(&disk).len(), log.head().seq), (0, 2));
}

#[test]
fn a_consistently_rewritten_log_is_found_only_by_its_witness() {
    let ((original, log), (forged, _)) = (written(&["a", "b"]), written(&["x", "b", "c"]));
    let (other, head) = (MemoryDisk::new(), log.head().clone());
    let heads = vec![(LogId { node: 1, incarnation: 0 }, head.clone())];
    open(&other, 2).append(1, &[(1, Content::Witness { heads })]).unwrap();
    assert_eq!(problems(&forged), [""; 0]);
    assert!(has_checkpoint(&original, &head).unwrap() && !has_checkpoint(&forged, &head).unwrap());
    let found = |disk: &MemoryDisk| summarize_copies(&[disk, &other], &(0..0)).unwrap().remove(0).problems;
    assert_eq!(found(&original), [""; 0]);
    assert_eq!(found(&forged), ["record 2 differs from the hash that node 2 holds"]);
}

#[test]
fn retention_removes_old_files_and_nothing_else_may() {
    let (disk, mut log) = written(&["a"]);
    (1..4).for_each(|day| add(&mut log, 1 + day * DAY_MS, "b"));
    log.prune(3 * DAY_MS + 1, 2 * DAY_MS).unwrap();
    assert_eq!((files(&disk).unwrap()[0].0, problems(&disk).len()), (3, 0));
    disk.remove(&file_name(3)).unwrap();
    assert_eq!(problems(&disk), ["records 3 to 3 were removed, and not by retention"]);
}

#[test]
fn a_report_adds_up_its_period_and_lists_a_change_of_the_catalogue_once() {
    let (disk, mut log) = written(&[]);
    let change = Content::Event(Event { version: Some(7), ..Event::new("policy", "a") });
    for (at_ms, key) in [(1, "k1"), (2, "k2"), (3, "k1")] {
        let access = Access { user: "ann".to_owned(), reads: 5, ..Access::default() };
        log.append(1, &[(at_ms, Content::Access { access, keys: vec![key.to_owned()] }), (at_ms, change.clone())])
            .unwrap();
    }
    let summary = summarize(&disk, &(1..3)).unwrap();
    let report = report(vec![summary.clone(), summary], Vec::new(), &(1..3));
    assert_eq!((report.access.len(), report.access[0].reads, report.changes.len()), (1, 20, 1));
    assert_eq!(search(&disk, &Search::default(), &["k1".to_owned()]).unwrap().records.len(), 2);
}
