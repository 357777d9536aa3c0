//! The expected content of the rows, computed in another way: from the set of all entries, by the definition.
//!
//! A value stands if no write that saw it replaced or removed it. An increment stands if no write that saw it names it, or a
//! later one of its replica, as removed, and that replica has not counted from zero since. There is no order of application here, no running totals and no incremental state, so it shares no mistakes
//! with `lc_crdt::apply`. It is quadratic per key, which a simulated world can afford.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Dot, NodeId, ReplicaId};
use lc_crdt::{
    Address, Cell, Decimal, Entry, Head, Kind, Lengths, Number, Op, Reset, RowKind, element_of, element_prefix, head_of,
};
use lc_member::Member;

use crate::history::History;
use crate::region::Region;
use crate::report::Violation;

pub(crate) fn check(regions: &[Region], history: &History) -> Vec<Violation> {
    let mut entries: BTreeMap<Dot, Entry> = regions
        .iter()
        .flat_map(|region| region.machine.entries().unwrap_or_default())
        .map(|entry| (entry.dot, entry))
        .collect();
    if let Some(removal) = &history.removal {
        // Writes that survivors received by state transfer are in none of their journals.
        let replicated = durable_writes(history, removal.node).filter(|entry| removal.replicated.covers(entry.dot));
        entries.extend(replicated.map(|entry| (entry.dot, entry.clone())));
    }
    let entries: Vec<Entry> = entries.into_values().collect();
    let (mut expected, unchecked) = (Expected::of(&entries), unpredictable_keys(history));
    unchecked.iter().for_each(|key| expected.forget(key));
    regions.iter().flat_map(|region| compare(region, &expected, &unchecked, history.merged)).collect()
}

/// The keys of a removed node's writes that a survivor counts as applied, although none had them durably before the removal.
/// Each such key may or may not include these writes.
pub(crate) fn unpredictable_keys(history: &History) -> BTreeSet<Bytes> {
    let Some(removal) = &history.removal else { return BTreeSet::new() };
    let mut ops: Vec<&Op> = durable_writes(history, removal.node)
        .filter(|entry| removal.adopted.covers(entry.dot) && !removal.replicated.covers(entry.dot))
        .flat_map(|entry| entry.ops.iter())
        .collect();
    if ops.iter().any(|op| matches!(op, Op::Clear { .. })) {
        ops = history.entries.values().flat_map(|entry| entry.ops.iter()).collect();
    }
    ops.into_iter().filter_map(Op::key).cloned().collect()
}

/// A node's entries, except those that one of its crashes is known to have lost.
fn durable_writes(history: &History, node: NodeId) -> impl Iterator<Item = &Entry> {
    let lost = lost(&history.entries);
    history.entries.values().filter(move |entry| entry.dot.replica.node() == node && !lost.contains(&entry.dot))
}

/// The content of a cell: values with their writes, and each replica's standing increments.
#[derive(Clone, PartialEq, Debug, Default)]
struct Contents {
    values: BTreeMap<Dot, (Bytes, Option<u64>, bool)>,
    increments: BTreeMap<ReplicaId, Decimal>,
}

impl Contents {
    fn is_empty(&self) -> bool {
        self.values.is_empty() && self.increments.is_empty()
    }
}

#[derive(Default)]
struct Expected {
    cells: BTreeMap<Address, Contents>,
    expiry: BTreeMap<Bytes, BTreeSet<(Dot, Option<u64>)>>,
}

/// An op, with its entry and its place there.
#[derive(Clone, Copy)]
struct Act<'a> {
    entry: &'a Entry,
    index: usize,
    op: &'a Op,
}

impl Act<'_> {
    fn saw(&self, other: &Act<'_>) -> bool {
        match self.entry.dot == other.entry.dot {
            true => other.index < self.index,
            false => self.entry.stamp().saw(other.entry.dot),
        }
    }

    /// Whether this op takes away an increment of a cell. A write may have been shown an increment that its entry cannot claim to have seen:
    /// then it takes away none of that replica.
    fn settles(&self, at: &Address, target: &Act<'_>) -> bool {
        let (replica, own) = (target.entry.dot.replica, self.entry.dot == target.entry.dot);
        let follows = if own { self.index > target.index } else { self.entry.dot.seq > target.entry.dot.seq };
        let named = |resets: &[Reset]| resets.iter().find(|reset| reset.replica == replica).map(|reset| reset.seq);
        let named = match self.op {
            Op::Add { at: other, added } => {
                return other == at && self.entry.dot.replica == replica && added.before_seq == 0 && follows;
            }
            Op::Put { at: other, resets, .. }
            | Op::Collapse { at: other, resets, .. }
            | Op::Remove { at: other, resets }
                if other == at =>
            {
                named(resets)
            }
            Op::Delete { resets, .. } | Op::Clear { resets } => {
                resets.iter().filter(|element| element.at == *at).find_map(|element| named(&[element.reset]))
            }
            _ => None,
        };
        let saw = |seq| self.entry.stamp().saw(Dot::new(replica, seq));
        named.is_some_and(|seq| target.entry.dot.seq <= seq && saw(seq) && (!own || follows))
    }

    /// Whether this op takes away the values that its write saw in a cell; `target` is a value written there.
    fn removes_cell(&self, at: &Address, target: &Act<'_>) -> bool {
        match self.op {
            // This op takes away only the values that it names, and those that its own entry wrote before.
            Op::PutOver { at: other, over, .. } => {
                other == at && (over.contains(&target.entry.dot) || self.entry.dot == target.entry.dot)
            }
            Op::Put { at: other, .. } | Op::Collapse { at: other, .. } | Op::Remove { at: other, .. } => other == at,
            Op::RemoveSpan { key, kind, from, to } => {
                *key == at.key && *kind == at.kind && (from..to).contains(&&at.field)
            }
            Op::Delete { key, .. } => *key == at.key,
            Op::Clear { .. } => true,
            Op::Add { .. }
            | Op::Expire { .. }
            | Op::Withheld { .. }
            | Op::Answered { .. }
            | Op::Anchor { .. }
            | Op::Note(_) => false,
        }
    }

    /// Whether this is a field timer, and whether it is a carried expiry. Each replaces only its own kind.
    fn expiry_kind(&self) -> (bool, bool) {
        let at_ms = if let Op::Expire { at_ms, .. } = self.op { *at_ms } else { None };
        (lc_crdt::FieldTimer::decode(at_ms).is_some(), lc_crdt::CarriedExpiry::decode(at_ms).is_some())
    }

    /// Whether this op takes away a choice of expiry or a field timer of a key, if its write saw it.
    fn removes_expiry(&self, of: &Bytes, target: &Act<'_>) -> bool {
        match self.op {
            Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } => {
                at.kind == Kind::String && at.key == *of
            }
            Op::Delete { key, .. } => key == of,
            Op::Expire { key, .. } => key == of && self.expiry_kind() == target.expiry_kind(),
            Op::Clear { .. } => true,
            Op::Add { .. }
            | Op::Remove { .. }
            | Op::RemoveSpan { .. }
            | Op::Withheld { .. }
            | Op::Answered { .. }
            | Op::Anchor { .. }
            | Op::Note(_) => false,
        }
    }
}

impl Expected {
    fn of(entries: &[Entry]) -> Expected {
        let (by_key, clears) = by_key(&entries.iter().flat_map(acts).collect::<Vec<_>>());
        let mut expected = Expected::default();
        for (key, mut of_key) in by_key {
            of_key.extend(&clears);
            expected.add_key(&key, &of_key);
        }
        expected
    }

    fn add_key(&mut self, key: &Bytes, acts: &[Act<'_>]) {
        for act in acts {
            match act.op {
                Op::Add { at, .. } if !acts.iter().any(|other| other.settles(at, act)) => {
                    self.add_standing(act, at, acts);
                }
                Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. }
                    if !gone(act, acts, |other| other.removes_cell(at, act)) =>
                {
                    self.add_standing(act, at, acts)
                }
                Op::Expire { at_ms, .. } if !gone(act, acts, |other| other.removes_expiry(key, act)) => {
                    self.expiry.entry(key.clone()).or_default().insert((act.entry.dot, *at_ms));
                }
                _ => {}
            }
        }
    }

    fn add_standing(&mut self, act: &Act<'_>, at: &Address, acts: &[Act<'_>]) {
        let contents = self.cells.entry(at.clone()).or_default();
        match act.op {
            Op::Put { value, expires_ms, .. }
            | Op::PutOver { value, expires_ms, .. }
            | Op::Collapse { value, expires_ms, .. } => {
                let replaced = at.kind == Kind::String
                    && acts.iter().any(|other| {
                        matches!(other.op, Op::Expire { .. }) && other.expiry_kind() == (false, false) && other.saw(act)
                    });
                let expires = if replaced || at.kind != Kind::String { None } else { *expires_ms };
                contents.values.insert(act.entry.dot, (value.clone(), expires, replaced));
            }
            Op::Add { added, .. } => {
                let sum = contents.increments.entry(act.entry.dot.replica).or_insert(Decimal::ZERO);
                *sum = [*sum, exact(added.after), exact(added.before).negated()]
                    .into_iter()
                    .reduce(|sum, part| sum.plus(part).expect(SHORT))
                    .expect("three parts");
            }
            _ => {}
        }
    }
}

fn acts(entry: &Entry) -> impl Iterator<Item = Act<'_>> {
    entry.ops.iter().enumerate().map(move |(index, op)| Act { entry, index, op })
}

/// The acts on each key, and those on all of them.
fn by_key<'a>(acts: &[Act<'a>]) -> (BTreeMap<Bytes, Vec<Act<'a>>>, Vec<Act<'a>>) {
    let mut by_key: BTreeMap<Bytes, Vec<Act<'_>>> = BTreeMap::new();
    for act in acts {
        if let Some(key) = act.op.key() {
            by_key.entry(key.clone()).or_default().push(*act);
        }
    }
    (by_key, acts.iter().filter(|act| matches!(act.op, Op::Clear { .. })).copied().collect())
}

fn gone(act: &Act<'_>, acts: &[Act<'_>], removes: impl Fn(&Act<'_>) -> bool) -> bool {
    acts.iter().any(|other| removes(other) && other.saw(act))
}

/// Compares a region's rows with those that the entries make which the region claims to have there. A key for which the region
/// claims nothing is not checked.
pub(crate) fn claims(region: &Region, history: &History) -> Vec<Violation> {
    let Some(member) = &region.machine.member else { return Vec::new() };
    let (entries, unchecked) = (&history.entries, unpredictable_keys(history));
    let lost = lost(entries);
    let acts = entries.values().filter(|entry| !lost.contains(&entry.dot)).flat_map(acts);
    let (by_key, clears) = by_key(&acts.collect::<Vec<_>>());
    // A region does not claim rows that it cannot read.
    let (mut found, _, mut wrong) = found(member);
    if !wrong.is_empty() {
        return Vec::new();
    }
    let mut expected = Expected::default();
    for (key, mut of_key) in by_key {
        let Some(covered) = member.covered(&key).filter(|_| !unchecked.contains(&key)) else {
            found.forget(&key);
            continue;
        };
        of_key.extend(&clears);
        of_key.retain(|act| covered.covers(act.entry.dot));
        expected.add_key(&key, &of_key);
    }
    found.differences(&expected, history.merged, &mut wrong);
    wrong.into_iter().map(|what| Violation { checker: "claims", what: format!("{}: {what}", region.node) }).collect()
}

/// Entries that a crash took before they were durable; later ones name the last entry that was durable.
fn lost(entries: &BTreeMap<Dot, Entry>) -> BTreeSet<Dot> {
    let mut lost = BTreeSet::new();
    let mut next: Option<&Entry> = None;
    for entry in entries.values().rev() {
        match next {
            Some(next) if next.dot.replica == entry.dot.replica && entry.dot.seq > next.prev_seq => {
                lost.insert(entry.dot);
            }
            _ => next = Some(entry),
        }
    }
    lost
}

/// `more`: increments may be more than they should be, equally in every region.
fn compare(region: &Region, expected: &Expected, unchecked: &BTreeSet<Bytes>, more: bool) -> Vec<Violation> {
    let Some(member) = &region.machine.member else { return Vec::new() };
    let (mut found, lengths, mut wrong) = found(member);
    found.check_lengths(&lengths, &mut wrong);
    unchecked.iter().for_each(|key| found.forget(key));
    found.differences(expected, more, &mut wrong);
    wrong.into_iter().map(|what| Violation { checker: "reference", what: format!("{}: {what}", region.node) }).collect()
}

/// The content of the rows, the lengths that heads name, and rows that make no sense.
fn found(member: &Member) -> (Expected, BTreeMap<Bytes, Lengths>, BTreeSet<String>) {
    let mut found = Expected::default();
    let mut wrong = BTreeSet::new();
    let mut lengths: BTreeMap<Bytes, Lengths> = BTreeMap::new();
    let outcome = member.each_row(&mut |row, bytes| match RowKind::of(row) {
        RowKind::Head => match Head::decode(bytes.clone()) {
            Ok(head) => {
                lengths.insert(Bytes::copy_from_slice(head_of(row)), head.lengths);
                found.take_head(head_of(row), &head);
            }
            Err(error) => drop(wrong.insert(format!("head {row:?}: {error}"))),
        },
        RowKind::Element => match (parse_element(row), Cell::decode(bytes.clone())) {
            (Some(at), Ok(cell)) => drop(found.cells.insert(at, contents(&cell))),
            _ => drop(wrong.insert(format!("element {row:?}"))),
        },
        RowKind::Index | RowKind::Other => {}
    });
    if let Err(error) = outcome {
        wrong.insert(error.to_string());
    }
    (found, lengths, wrong)
}

impl Expected {
    fn forget(&mut self, key: &Bytes) {
        self.cells.retain(|at, _| at.key != *key);
        self.expiry.remove(key);
    }

    fn take_head(&mut self, key: &[u8], head: &Head) {
        let key = Bytes::copy_from_slice(key);
        if !head.string.is_empty() {
            self.cells.insert(Address::string(key.clone()), contents(&head.string));
        }
        if !head.expiry.is_empty() {
            self.expiry.insert(key, head.expiry.iter().map(|choice| (choice.dot, choice.at_ms)).collect());
        }
    }

    fn differences(&self, expected: &Expected, more: bool, wrong: &mut BTreeSet<String>) {
        let nothing = Contents::default();
        for at in self.cells.keys().chain(expected.cells.keys()) {
            let (is, should) = (self.cells.get(at).unwrap_or(&nothing), expected.cells.get(at).unwrap_or(&nothing));
            if is != should && !(more && is.values == should.values) {
                wrong.insert(format!("{at:?} is {is:?}, should be {should:?}"));
            }
        }
        let none = BTreeSet::new();
        for key in self.expiry.keys().chain(expected.expiry.keys()) {
            let (is, should) = (self.expiry.get(key).unwrap_or(&none), expected.expiry.get(key).unwrap_or(&none));
            if is != should {
                wrong.insert(format!("expiry of {key:?} is {is:?}, should be {should:?}"));
            }
        }
    }

    fn check_lengths(&self, lengths: &BTreeMap<Bytes, Lengths>, wrong: &mut BTreeSet<String>) {
        let mut counted: BTreeMap<Bytes, Lengths> = BTreeMap::new();
        for at in self
            .cells
            .iter()
            .filter(|(_, contents)| !contents.is_empty())
            .map(|(at, _)| at)
            .filter(|at| at.kind != Kind::String)
        {
            counted.entry(at.key.clone()).or_default()[at.kind as usize - 1] += 1;
        }
        for key in counted.keys().chain(lengths.keys()) {
            let (is, should) =
                (lengths.get(key).copied().unwrap_or_default(), counted.get(key).copied().unwrap_or_default());
            if is != should {
                wrong.insert(format!("lengths of {key:?} are {is:?}, should be {should:?}"));
            }
        }
    }
}

/// The content of a cell. A replica whose increments add up to 0 is kept, because it is there until it is reset.
fn contents(cell: &Cell) -> Contents {
    Contents {
        values: cell
            .siblings
            .iter()
            .map(|sibling| (sibling.dot, (sibling.value.clone(), sibling.expires_ms, sibling.expiry_replaced)))
            .collect(),
        increments: cell.counts.iter().map(|count| (count.replica, exact(count.amount()))).collect(),
    }
}

fn exact(number: Number) -> Decimal {
    number.as_decimal().expect(SHORT)
}

const SHORT: &str = "simulated clients add numbers of a few digits";

/// Simulated keys are shorter than 128 bytes, so their length is one byte.
fn parse_element(row: &[u8]) -> Option<Address> {
    let length = usize::from(*row.get(1)?);
    let key = row.get(2..2 + length)?;
    let kind = Kind::from_tag(*row.get(2 + length)?).ok()?;
    let prefix = element_prefix(key, kind);
    let (_, field) = element_of(row, prefix.len());
    Some(Address { key: Bytes::copy_from_slice(key), kind, field: Bytes::copy_from_slice(field) })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{Entry, Op};

    use super::unpredictable_keys;
    use crate::history::{History, Removal};

    #[test]
    fn only_keys_of_adopted_writes_that_were_not_replicated_are_unchecked() {
        let replica = ReplicaId(1);
        let vector = |seq: u64| {
            let mut vector = VersionVector::new();
            vector.raise(replica, seq);
            vector
        };
        let unchecked = |replicated: u64, adopted: u64| {
            let removal = Removal { node: replica.node(), replicated: vector(replicated), adopted: vector(adopted) };
            let mut history = History { removal: Some(removal), ..History::default() };
            for seq in 1..=4_u64 {
                let dot = Dot::new(replica, seq);
                let ops = vec![Op::Delete { key: Bytes::from(format!("k{seq}")), resets: Vec::new() }];
                let entry = Entry { dot, prev_seq: seq - 1, hlc: Hlc(seq), deps: VersionVector::new(), ops };
                history.entries.insert(dot, entry);
            }
            unpredictable_keys(&history).into_iter().collect::<Vec<Bytes>>()
        };
        assert!(unchecked(2, 2).is_empty());
        assert_eq!(unchecked(2, 3), [Bytes::from("k3")]);
        assert_eq!(unchecked(2, 65), [Bytes::from("k3"), Bytes::from("k4")]);
    }
}
