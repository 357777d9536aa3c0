//! Exact sums: any grouping and any order gives the same bytes, and the value that whole-number arithmetic gives.
//!
//! `PROPTEST_CASES=20000 cargo xtask test lc-crdt --test it decimals::` runs more cases.

use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
use lc_crdt::{Added, Address, Decimal, Entry, Head, Number, Op, RowError, Rows, Visible, apply, head_row};
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, Strategy, any, prop_assert_eq, prop_oneof, proptest};

/// Failures are printed whole and shrunk; no regression files are written.
fn config() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }
}

/// An amount in units of the 17th decimal, with trailing zeros now and then. Sums of a hundred amounts fit a decimal.
fn units() -> impl Strategy<Value = i128> {
    let digits = prop_oneof![-999..1000i128, any::<i64>().prop_map(i128::from), -(10i128.pow(35))..10i128.pow(35)];
    (digits, 0..19u32)
        .prop_map(|(digits, zeros)| digits.checked_mul(10i128.pow(zeros)).unwrap_or(digits) % 10i128.pow(35))
}

fn decimal(units: i128) -> Decimal {
    Decimal::new(units, 17).expect("within bounds")
}

fn bytes(number: Number) -> Vec<u8> {
    let mut bytes = Vec::new();
    number.encode(&mut bytes);
    bytes
}

fn sum(numbers: &[Number]) -> Number {
    numbers.iter().fold(Number::ZERO, |sum, number| sum.plus(*number))
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn any_grouping_and_order_gives_the_same_bytes(units in vec(units(), 1..40), order in vec(any::<u32>(), 40), cut in any::<u16>()) {
        let numbers: Vec<Number> = units.iter().map(|units| Number::Decimal(decimal(*units))).collect();
        let whole = Number::Decimal(decimal(units.iter().sum()));
        prop_assert_eq!(bytes(sum(&numbers)), bytes(whole));
        let mut shuffled: Vec<(u32, Number)> = order.into_iter().zip(numbers).collect();
        shuffled.sort_by_key(|(place, _)| *place);
        let shuffled: Vec<Number> = shuffled.into_iter().map(|(_, number)| number).collect();
        let (first, second) = shuffled.split_at(usize::from(cut) % shuffled.len());
        prop_assert_eq!(bytes(sum(first).plus(sum(second))), bytes(whole));
        // Subtracting all amounts again leaves no rest.
        let back = shuffled.iter().fold(whole, |left, number| left.minus(*number));
        prop_assert_eq!(bytes(back), bytes(Number::Decimal(Decimal::ZERO)));
    }

    #[test]
    fn text_and_value_say_the_same(units in units(), other in units()) {
        let (one, two) = (decimal(units), decimal(other));
        prop_assert_eq!(Decimal::parse(one.to_string().as_bytes()), Some(one));
        prop_assert_eq!(one.cmp(&two), units.cmp(&other));
        prop_assert_eq!(one == two, units == other);
    }

    #[test]
    fn a_counter_shows_the_sum_of_what_its_regions_added(added in vec((0..3u16, units()), 1..30)) {
        let mut rows = Map::default();
        let mut running = [(0, Number::ZERO); 3];
        for (at, (region, units)) in added.iter().enumerate() {
            let (seq, before) = running[usize::from(*region)];
            let after = before.plus(Number::Decimal(decimal(*units)));
            let (dot, at) = (Dot::new(ReplicaId(region + 1), at as u64 + 1), Address::string("sum".into()));
            let ops = vec![Op::Add { at, added: Added { before_seq: seq, before, after } }];
            let entry = Entry { dot, prev_seq: dot.seq - 1, hlc: Hlc(dot.seq), deps: VersionVector::new(), ops };
            apply(&mut rows, &entry).expect("map rows do not fail");
            running[usize::from(*region)] = (dot.seq, after);
        }
        let head = rows.get(&head_row(b"sum")).expect("map rows do not fail").expect("it was written");
        let shown = Head::decode(head).expect("encoded here").string.visible();
        let whole = decimal(added.iter().map(|(_, units)| units).sum());
        prop_assert_eq!(shown, Some(Visible::Number(Number::Decimal(whole))));
    }
}

/// A minimal store for one string.
#[derive(Default)]
struct Map(std::collections::BTreeMap<Vec<u8>, bytes::Bytes>);

impl Rows for Map {
    fn get(&self, row: &[u8]) -> Result<Option<bytes::Bytes>, RowError> {
        Ok(self.0.get(row).cloned())
    }

    fn scan(&self, _: &[u8], _: &[u8], _: &mut dyn FnMut(&[u8], &bytes::Bytes) -> bool) -> Result<(), RowError> {
        unreachable!("a string has one row")
    }

    fn scan_back(&self, _: &[u8], _: &[u8], _: &mut dyn FnMut(&[u8], &bytes::Bytes) -> bool) -> Result<(), RowError> {
        unreachable!("a string has one row")
    }

    fn replace(&mut self, row: Vec<u8>, _: Option<&bytes::Bytes>, new: Option<bytes::Bytes>) {
        match new {
            Some(bytes) => self.0.insert(row, bytes),
            None => self.0.remove(&row),
        };
    }

    fn touched(&mut self, _: Option<&[u8]>) {}
}
