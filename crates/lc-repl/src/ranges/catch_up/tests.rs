//! Regression tests: in each of these cases a catch-up once ran for ever, or ended wrong.

use bytes::Bytes;
use lc_core::{Hlc, NodeId, ReplicaId, Span, VersionVector};

use super::{CatchUp, CatchUpInput, CatchUpOutput, CatchUpSettings, Ground, Mode};
use crate::Time;
use crate::ranges::message::{RangeAnswer, RangeAsk, RangeMessage, RangeRows};
use crate::ranges::serving::{Serving, ServingSettings};
use crate::ranges::tree::MerkleTree;

const ME: NodeId = NodeId(1);
const COMPARED: NodeId = NodeId(2);

/// A receiver without rows; a peer never lacks anything of it.
struct Bare;

impl Ground for Bare {
    fn covered(&self, _spans: &[Span]) -> VersionVector {
        VersionVector::new()
    }
    fn mark(&self) -> u64 {
        0
    }
    fn known(&self, _peer: NodeId, _span: &Span, _salt: u64) -> Option<(Bytes, Vec<Bytes>)> {
        None
    }
    fn strands(&self, _theirs: &VersionVector) -> bool {
        false
    }
}

fn now(ms: u64) -> Time {
    Time::from_millis(ms)
}

fn rows(vector: &VersionVector, whole: u32) -> RangeAnswer {
    let (vector, bytes) = (vector.clone(), Bytes::new());
    RangeAnswer::Rows(RangeRows {
        vector,
        hlc: Hlc(1),
        whole,
        cut: bytes.clone(),
        rows: bytes,
        uncommitted: Bytes::new(),
    })
}

fn vector(seq: u64) -> VersionVector {
    [(ReplicaId(2), seq)].into_iter().collect()
}

fn asks(out: &[CatchUpOutput]) -> Vec<RangeAsk> {
    let asks = out.iter().filter_map(|output| match output {
        CatchUpOutput::Send { message: RangeMessage::Ask(ask), .. } => Some(ask.clone()),
        _ => None,
    });
    asks.collect()
}

fn answer(catch_up: &mut CatchUp, ms: u64, id: u64, answer: RangeAnswer) -> Vec<CatchUpOutput> {
    let mut out = Vec::new();
    let message = RangeMessage::Answer { id, answer };
    catch_up.step(now(ms), CatchUpInput::Message { from: COMPARED, message }, &Bare, &mut out);
    out
}

/// A catch-up after a comparison with `COMPARED`, which had `vector`; one of sixteen ranges may differ. Returns the
/// catch-up and its first request for records.
fn compared(vector: &VersionVector, differs: bool) -> (CatchUp, RangeAsk) {
    let mut looks = [(vector.clone(), differs)].into_iter().cycle();
    compared_with(&mut looks, |_| false)
}

/// As [`compared`], but `looks` gives the vector of `COMPARED` and whether it differs, scan by scan. `COMPARED` forgets
/// its scans after the answers for which `forgets` is true.
fn compared_with(
    looks: &mut dyn Iterator<Item = (VersionVector, bool)>,
    forgets: impl Fn(usize) -> bool,
) -> (CatchUp, RangeAsk) {
    let (salt, bits) = (9, 4);
    let mut ours = MerkleTree::new(bits);
    ours.add(1 << 30, 5);
    let (mode, sources) = (Mode::Differences { salt, bits }, vec![COMPARED, NodeId(3)]);
    let mut catch_up = CatchUp::new(CatchUpSettings::default(), ME, sources, mode, vec![Span::all()], 1);
    let mut serving = Serving::new(ServingSettings::default());
    let mut out = Vec::new();
    catch_up.step(now(0), CatchUpInput::Looked(ours.clone()), &Bare, &mut out);
    let mut answers = 0;
    for second in 1..10 {
        for output in std::mem::take(&mut out) {
            assert!(!matches!(output, CatchUpOutput::Equal { .. }), "nobody has told how late it is stamped");
            let CatchUpOutput::Send { message: RangeMessage::SumsAsk(ask), .. } = output else { continue };
            let (message, look) = serving.sums(now(second), ME, &ask, &VersionVector::new());
            if look.is_some() {
                let ((vector, differs), mut theirs) = (looks.next().expect("it looks again and again"), ours.clone());
                theirs.add(1 << 31, u64::from(differs));
                serving.looked(now(second), salt, theirs, vector);
            } else {
                answers += 1;
                if forgets(answers) {
                    serving = Serving::new(ServingSettings::default());
                }
            }
            catch_up.step(now(second), CatchUpInput::Message { from: COMPARED, message }, &Bare, &mut out);
        }
        if let [ask] = &asks(&out)[..] {
            return (catch_up, ask.clone());
        }
        catch_up.step(now(second * 1000), CatchUpInput::Tick, &Bare, &mut out);
    }
    panic!("it asked for no records");
}

/// Without that answer, writes committed over the equal ranges could get earlier stamps than the writes that `COMPARED`
/// had seen there.
#[test]
fn equal_ranges_are_told_of_after_an_answer_that_says_how_late_they_are_stamped() {
    let (mut catch_up, ask) = compared(&vector(7), false);
    assert_eq!((ask.spans.len(), &ask.at_least, catch_up.is_done()), (0, &vector(7), false));
    let out = answer(&mut catch_up, 9_000, ask.id, rows(&vector(8), 0));
    assert!(matches!(&out[..], [CatchUpOutput::Equal { vector: had, .. }, CatchUpOutput::Done] if *had == vector(7)));
}

/// `COMPARED` restarted during a comparison and had more entries afterwards. The receiver covered the equal ranges with
/// the vector from before the restart, and so lacked removals made since.
#[test]
fn who_is_compared_with_and_looks_again_is_compared_with_again() {
    let mut looks = [(vector(7), true), (vector(8), false)].into_iter().cycle();
    let (mut catch_up, ask) = compared_with(&mut looks, |answers| answers == 1);
    assert_eq!((ask.spans.len(), &ask.at_least), (0, &vector(8)));
    let out = answer(&mut catch_up, 9_000, ask.id, rows(&vector(8), 0));
    let [CatchUpOutput::Equal { spans, vector: had }, CatchUpOutput::Done] = &out[..] else { panic!("{out:?}") };
    assert_eq!((&spans[..], had), (&[Span::all()][..], &vector(8)));
}

/// Four regions asked each other for ever: equal ranges were covered with the vector of the first region, and the other
/// ranges came from regions that lacked some of its entries, so the vector over all ranges never grew.
#[test]
fn what_comes_has_had_all_that_equal_ranges_have() {
    let (mut catch_up, ask) = compared(&vector(7), true);
    assert_eq!((ask.spans.len(), &ask.at_least), (1, &vector(7)));
    let out = answer(&mut catch_up, 9_000, ask.id, rows(&vector(6), 1));
    assert!(!out.iter().any(|output| matches!(output, CatchUpOutput::Install(_))), "{out:?}");
    let [again] = &asks(&out)[..] else { panic!("it is to be asked for again: {out:?}") };
    let out = answer(&mut catch_up, 9_001, again.id, rows(&vector(7), 1));
    assert!(out.iter().any(|output| matches!(output, CatchUpOutput::Install(_))), "{out:?}");
}

/// The answer contained a key twice. Receivers reject such an answer, so the range was requested again for ever.
#[test]
fn a_range_that_was_put_back_twice_is_asked_for_once() {
    let (mut catch_up, ask) = compared(&vector(7), true);
    let span = ask.spans[0].0.clone();
    let within = Span { from: span.from.clone(), to: [&span.from[..], b"\x01"].concat().into() };
    catch_up.put_back([within, span.clone()]);
    let behind = RangeAnswer::Behind { applied: VersionVector::new(), catching_up: false };
    answer(&mut catch_up, 9_000, ask.id, behind);
    let mut out = Vec::new();
    catch_up.step(now(19_000), CatchUpInput::Tick, &Bare, &mut out);
    let spans: Vec<Span> = asks(&out).into_iter().flat_map(|ask| ask.spans).map(|(span, _)| span).collect();
    assert_eq!(spans, [span]);
}

#[test]
fn an_answer_that_is_full_at_the_first_cell_of_a_range_installs_no_empty_range() {
    let span = |first: u8| Span::new(vec![0, 0, 0, 1, first], vec![0, 0, 0, 1, first + 1]);
    let (settings, mut out) = (CatchUpSettings::default(), Vec::new());
    let mut catch_up = CatchUp::new(settings, ME, vec![COMPARED], Mode::Whole, vec![span(1), span(5)], 1);
    catch_up.step(now(0), CatchUpInput::Tick, &Bare, &mut out);
    let RangeAnswer::Rows(first) = rows(&vector(1), 1) else { unreachable!() };
    let out = answer(&mut catch_up, 1, asks(&out)[0].id, RangeAnswer::Rows(RangeRows { cut: span(5).from, ..first }));
    let CatchUpOutput::Install(install) = &out[0] else { panic!("{out:?}") };
    assert_eq!(install.spans, [(span(1), Vec::new())]);
    assert_eq!(asks(&out)[0].spans, [(span(5), Bytes::new())]);
}
