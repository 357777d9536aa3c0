//! Errors of past state transfers, each as the shortest history that shows it.

use std::collections::BTreeSet;

use lc_core::{Dot, Hlc, ReplicaId, Span, VersionVector};
use lc_crdt::{
    Address, Contexts, Entry, Incoming, Kind, Known, Op, SpanLimits, SpanRows, SpanWriter, Tail, apply_outside,
    fingerprints, install, key_span, merge, place_of,
};

use crate::world::{Intent, Replica};

const LIMA: ReplicaId = ReplicaId(1);
const TOKYO: ReplicaId = ReplicaId(2);
const SALT: u64 = 3;

fn set() -> Intent {
    Intent::Set { key: "a", value: "1", expires_ms: None }
}

fn delete() -> Intent {
    Intent::Delete { key: "a" }
}

fn execute(replica: &mut Replica, id: ReplicaId, intent: Intent) -> Entry {
    replica.execute(id, &[intent]).expect("an intent that always does something")
}

fn read(sender: &Replica, prints: &[u8]) -> SpanRows {
    let mut sent = SpanWriter::default();
    let mut space = SpanLimits { bytes: usize::MAX, cells: usize::MAX };
    let known = Known::new(prints);
    sent.read(&sender.rows, &Span::all(), (&known, SALT, 0), &|_| true, &mut space).unwrap();
    SpanRows::decode(sent.finish()).unwrap()
}

fn incoming<'a>(sent: &'a SpanRows, vector: &'a VersionVector, span: &'a Span) -> Incoming<'a> {
    Incoming { span, vector, rows: sent, same: const { &BTreeSet::new() }, settles: &|_| true }
}

/// Lima writes a key and deletes it. Tokyo, which has received neither entry, writes the key too, and Lima receives
/// that write.
fn undone() -> (Replica, Replica, Entry) {
    let (mut lima, mut tokyo) = (Replica::default(), Replica::default());
    let written = execute(&mut lima, LIMA, set());
    execute(&mut lima, LIMA, delete());
    lima.receive(&execute(&mut tokyo, TOKYO, set()));
    assert!(lima.rows.0 == tokyo.rows.0);
    (lima, tokyo, written)
}

/// Tokyo named its cell as known, and then received Lima's write by the stream. Lima had deleted that value again and
/// reported the cell as unchanged, which was true when Tokyo asked. So Tokyo kept a deleted value.
#[test]
fn a_cell_that_the_stream_touched_after_it_was_named_as_known_is_not_the_senders_any_more() {
    let (lima, mut tokyo, written) = undone();
    let mut tail = Tail::new(usize::MAX);
    let mark = tail.mark();
    let (prints, places) = fingerprints(&tokyo.rows, &Span::all(), &|_| true, SALT, 9).unwrap().unwrap();
    tokyo.receive(&written);
    tail.push(written, 1);
    let sent = read(&lima, &prints);
    assert!(sent.same == [1] && sent.keys.is_empty() && tokyo.rows.0 != lima.rows.0);

    let touched = tail.touched(mark, &lima.applied).unwrap();
    assert!(touched.contains(&places[0]), "so it is asked for again");
    assert!(
        !touched.contains(&place_of(b"a", Kind::Hash, b"x")) && !touched.contains(&place_of(b"b", Kind::String, b""))
    );

    // With a new fingerprint the cell is not reported as unchanged.
    let (mark, (prints, places)) =
        (tail.mark(), fingerprints(&tokyo.rows, &Span::all(), &|_| true, SALT, 9).unwrap().unwrap());
    let sent = read(&lima, &prints);
    assert!(sent.same.is_empty() && !tail.touched(mark, &lima.applied).unwrap().contains(&places[0]));
    install(&mut tokyo.rows, &incoming(&sent, &lima.applied, &Span::all()), &[]).unwrap();
    assert!(tokyo.rows.0 == lima.rows.0);
}

/// The same with a comparison: a range was equal when both sides scanned it.
#[test]
fn a_range_that_the_stream_touched_after_it_was_looked_at_is_not_known_to_be_equal() {
    let (lima, mut tokyo, written) = undone();
    let mut tail = Tail::new(usize::MAX);
    let (looked, mark) = (read(&tokyo, &[]), tail.mark());
    assert_eq!(looked, read(&lima, &[]));
    tokyo.receive(&written);
    tail.push(written, 1);
    let touched = tail.touched(mark, &lima.applied).unwrap();
    assert!(touched.meets(&key_span(b"a")) && touched.meets(&Span::all()) && !touched.meets(&key_span(b"b")));
    // Entries that Lima has not applied do not matter: both sides apply them after the scan.
    assert!(!tail.touched(mark, &[(TOKYO, 1)].into_iter().collect()).unwrap().meets(&Span::all()));
}

/// Tokyo gets Lima's value as a record, deletes it, and crashes before either change is flushed. The journal has the
/// deletion.
fn torn() -> (Replica, Replica, Contexts, Entry) {
    let (mut lima, mut tokyo) = (Replica::default(), Replica::default());
    execute(&mut lima, LIMA, set());
    let (mut contexts, store) = (Contexts::default(), tokyo.clone());
    contexts.begin(1);
    install(&mut tokyo.rows, &incoming(&read(&lima, &[]), &lima.applied, &Span::all()), &[]).unwrap();
    contexts.cover(&mut tokyo.rows, &Span::all(), &lima.applied).unwrap();
    let claim = contexts.least(&[key_span(b"a")], &tokyo.applied);
    let deletion = tokyo.execute_after(TOKYO, &[delete()], claim).unwrap();

    let mut tokyo = store;
    let mut contexts = Contexts::open(&tokyo.rows).unwrap();
    contexts.begin(1);
    apply_outside(&mut tokyo.rows, &deletion, &contexts).unwrap();
    contexts.tear(&mut tokyo.rows, &deletion, &tokyo.applied).unwrap();
    tokyo.applied.raise(TOKYO, 1);
    (lima, tokyo, contexts, deletion)
}

/// After the crash, Tokyo's empty rows were sent as those of a replica that had applied the deletion but not the value.
/// The receiver applied the value when it arrived by the stream, which brought back a deleted value.
#[test]
fn what_a_crash_took_from_under_a_write_is_owed_until_it_is_installed_again() {
    let (mut lima, mut tokyo, mut contexts, deletion) = torn();
    assert!(contexts.is_torn(&Span::all()) && !contexts.is_torn(&key_span(b"b")));
    assert_eq!(contexts.owed(&key_span(b"a")), lima.applied);
    assert_eq!(contexts.left(&Span::all()), [Span::all()]);
    // Neither the stream nor another crash repairs the torn range.
    contexts.settle(&mut tokyo.rows, &[(LIMA, 9), (TOKYO, 9)].into_iter().collect()).unwrap();
    let mut again = Contexts::open(&tokyo.rows).unwrap();
    again.begin(1);
    assert_eq!(again, contexts);
    assert!(contexts.is_torn(&key_span(b"a")));

    lima.receive(&deletion);
    install(&mut tokyo.rows, &incoming(&read(&lima, &[]), &lima.applied, &Span::all()), &[]).unwrap();
    contexts.cover(&mut tokyo.rows, &Span::all(), &lima.applied).unwrap();
    assert!(!contexts.is_torn(&Span::all()) && contexts.left(&Span::all()).is_empty());
    contexts.settle(&mut tokyo.rows, &lima.applied).unwrap();
    assert!(contexts.is_empty() && tokyo.rows.0.is_empty(), "nothing is kept of the deletion");
}

/// After the crash, a deleted value came back in two ways. Tokyo's rows were called equal to those of a replica that
/// had neither entry. Or they were merged with Lima's, which had the value without the deletion, and Tokyo did not seem
/// to know the value.
#[test]
fn a_merge_with_what_a_crash_took_replaces_it_as_the_write_did() {
    let (lima, mut tokyo, mut contexts, _) = torn();
    let (span, covered) = contexts.even(&key_span(b"a"), &tokyo.applied);
    assert_eq!((&span, &covered), (&key_span(b"a"), &tokyo.applied));
    let sent = read(&lima, &[]);
    let incoming = incoming(&sent, &lima.applied, &span);
    merge(&mut tokyo.rows, &incoming, &covered).unwrap();
    assert!(!read(&tokyo, &[]).keys.is_empty(), "the value stands where the deletion did not find it");
    contexts.repair(&mut tokyo.rows, &incoming).unwrap();
    assert!(read(&tokyo, &[]).keys.is_empty());
    contexts.cover(&mut tokyo.rows, &span, &lima.applied).unwrap();
    assert!(!contexts.is_torn(&Span::all()));
}

/// A sender that lacks the lost entries cannot repair the range.
#[test]
fn a_torn_range_stays_torn_under_a_vector_that_lacks_what_it_is_owed() {
    let (lima, mut tokyo, mut contexts, _) = torn();
    contexts.cover(&mut tokyo.rows, &Span::all(), &[(ReplicaId(7), 7)].into_iter().collect()).unwrap();
    assert!(contexts.is_torn(&key_span(b"a")));
    assert_eq!(contexts.left(&Span::all()), [key_span(b"a")]);
    assert_eq!(contexts.owed(&Span::all()), lima.applied);
}

/// A write that saw only flushed records finds all of them after a crash.
#[test]
fn a_write_over_what_was_flushed_tears_nothing() {
    let mut tokyo = Replica::default();
    let mut contexts = Contexts::default();
    contexts.begin(1);
    contexts.cover(&mut tokyo.rows, &key_span(b"a"), &[(LIMA, 4)].into_iter().collect()).unwrap();
    let before = contexts.clone();
    let seen: VersionVector = [(LIMA, 4), (ReplicaId(3), 2)].into_iter().collect();
    let write = tokyo.execute_after(TOKYO, &[set()], seen).unwrap();
    contexts.tear(&mut tokyo.rows, &write, &[(ReplicaId(3), 2)].into_iter().collect()).unwrap();
    assert_eq!(contexts, before);
    contexts.tear(&mut tokyo.rows, &write, &VersionVector::new()).unwrap();
    assert!(contexts.is_torn(&key_span(b"a")));
    assert_eq!(contexts.owed(&Span::all()), [(LIMA, 4), (ReplicaId(3), 2)].into_iter().collect());
    assert_eq!(contexts.left(&key_span(b"a")), [key_span(b"a")]);
}

/// Both sides have more keys and bytes than one batch holds, and most of them differ.
#[test]
fn a_range_with_many_large_rows_becomes_the_senders() {
    let (mut lima, mut tokyo) = (Replica::default(), Replica::default());
    for (replica, id, step, fill) in [(&mut lima, LIMA, 2, b'l'), (&mut tokyo, TOKYO, 3, b't')] {
        for number in (0..4500).step_by(step) {
            let key = format!("key {number}");
            let value = vec![fill; if number % 7 == 0 { 6000 } else { 20 }].into();
            let op = Op::Put { at: Address::string(key.into()), value, expires_ms: None, resets: Vec::new() };
            let seq = number as u64 + 1;
            let (dot, hlc) = (Dot::new(id, seq), Hlc(seq << 16));
            lc_crdt::apply(
                &mut replica.rows,
                &Entry { dot, prev_seq: 0, hlc, deps: VersionVector::new(), ops: vec![op] },
            )
            .unwrap();
        }
    }
    let (sent, vector, span) = (read(&lima, &[]), VersionVector::new(), Span::all());
    let mut bytes = Vec::new();
    sent.encode(&mut bytes);
    let sent = SpanRows::decode(bytes.into()).unwrap();
    install(&mut tokyo.rows, &incoming(&sent, &vector, &span), &[]).unwrap();
    assert!(tokyo.rows.0 == lima.rows.0);
}

/// If the key were written twice, the answer would be malformed, because its keys must ascend.
#[test]
fn a_key_that_goes_on_in_the_next_range_of_an_answer_travels_once() {
    let (mut lima, mut tokyo) = (Replica::default(), Replica::default());
    for (number, field) in (1..).zip(["w", "x", "y", "z"]) {
        let at = Address { key: "a".into(), kind: Kind::Hash, field: field.into() };
        let op = Op::Put { at, value: field.into(), expires_ms: None, resets: Vec::new() };
        let (dot, hlc) = (Dot::new(LIMA, number), Hlc(number << 16));
        let entry = Entry { dot, prev_seq: 0, hlc, deps: VersionVector::new(), ops: vec![op] };
        lc_crdt::apply(&mut lima.rows, &entry).unwrap();
    }
    let middle = fingerprints(&lima.rows, &Span::all(), &|_| true, SALT, 9).unwrap().unwrap().1.remove(2);
    let halves = [Span::new("", middle.clone()), Span::new(middle, "")];
    let (mut sent, mut space) = (SpanWriter::default(), SpanLimits { bytes: usize::MAX, cells: usize::MAX });
    for half in &halves {
        sent.read(&lima.rows, half, (&Known::default(), SALT, 0), &|_| true, &mut space).unwrap();
    }
    let sent = SpanRows::decode(sent.finish()).unwrap();
    assert_eq!((sent.keys.len(), sent.keys[0].1.elements.len()), (1, 4));
    for half in &halves {
        install(&mut tokyo.rows, &incoming(&sent, &VersionVector::new(), half), &[]).unwrap();
    }
    assert!(tokyo.rows.0 == lima.rows.0);
}
