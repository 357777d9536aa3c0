//! The parts in which a received range is installed.

use lc_core::{Dot, Hlc, ReplicaId, Span, VersionVector};
use lc_crdt::{Address, Entry, Kind, Known, Op, SpanLimits, SpanRows, SpanWriter, apply, key_span, place_at};

use crate::world::MapRows;

fn cells() -> Vec<Address> {
    let element = |key: &'static str, number: u32| Address {
        key: key.into(),
        kind: Kind::Hash,
        field: number.to_string().into(),
    };
    let strings = (0..100).map(|number| Address::string(format!("key{number}").into()));
    let (large, small) = ((0..100).map(|n| element("large", n)), (0..7).map(|n| element("small", n)));
    strings.chain(large).chain(small).collect()
}

fn filled() -> MapRows {
    let put = |at| Op::Put { at, value: "v".into(), expires_ms: None, resets: Vec::new() };
    let (dot, ops, mut rows) = (Dot::new(ReplicaId(1), 1), cells().into_iter().map(put), MapRows::default());
    let entry = Entry { dot, prev_seq: 0, hlc: Hlc(1), deps: VersionVector::new(), ops: ops.collect() };
    apply(&mut rows, &entry).expect("map rows do not fail");
    rows
}

fn sent_from(rows: &MapRows) -> SpanRows {
    let (mut writer, mut space) = (SpanWriter::default(), SpanLimits { bytes: usize::MAX, cells: usize::MAX });
    writer.read(rows, &Span::all(), (&Known::default(), 0, 0), &|_| true, &mut space).expect("map rows");
    SpanRows::decode(writer.finish()).expect("well-formed")
}

#[test]
fn parts_are_small_whichever_side_has_the_cells_and_keep_small_keys_whole() {
    let (full, empty) = (filled(), MapRows::default());
    for (own, sender) in [(&full, &empty), (&empty, &full), (&full, &full)] {
        for cells_max in [1, 10, 64] {
            let (sent, mut rest, mut parts) = (sent_from(sender), Some(Span::all()), Vec::new());
            while let Some(span) = rest {
                let (part, _) = sent.first_part(own, &span, &|_| true, cells_max);
                assert!(!part.is_empty() && part.from == span.from);
                let count = cells().iter().filter(|at| part.contains(&place_at(at))).count();
                assert!(count <= cells_max + 1, "{count} cells in {part:?}");
                rest = span.without(&part).pop();
                parts.push(part);
            }
            assert!(parts.len() <= 2 * cells().len() / cells_max + 4, "{} parts", parts.len());
            assert_eq!(parts.iter().any(|part| part.contains_all(&key_span(b"small"))), cells_max > 7);
        }
    }
}
