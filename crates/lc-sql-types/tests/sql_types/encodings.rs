//! The text, binary, row and key forms.

use std::hash::{BuildHasher, RandomState};

use lc_sql_types::{EnumLabel, Inet, Interval, KeyOrder, SqlState, Type, Value};
use lc_sql_types::{can_decode_key, decode_key, decode_row, decode_value, encode_key, encode_row, encode_value};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::prelude::{BoxedStrategy, Strategy, any};
use proptest::sample::{Index, select};
use proptest::{option, prop_oneof, proptest};

use crate::samples::{ENV, TEXTS, parse, values};

fn written(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    write(&mut out);
    out
}

fn stored(value: &Value) -> Vec<u8> {
    written(|out| encode_value(value, out))
}

fn binary(value: &Value, ty: Type) -> Vec<u8> {
    written(|out| value.write_binary(ty, ENV, out).unwrap())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn generated(ty: Type) -> BoxedStrategy<Value> {
    let integer = (any::<i64>(), 0..64).prop_map(|(bits, shift)| bits >> shift);
    match ty {
        Type::INT8 => integer.prop_map(Value::Int).boxed(),
        Type::FLOAT8 => any::<f64>().prop_map(Value::Float).boxed(),
        Type::NUMERIC => "-?[019]{1,12}\\.[019]{0,12}e-?[0-9]".prop_map(move |text| parse(&text, ty)).boxed(),
        Type::TEXT | Type::BPCHAR => "[\x01 a\"\\\\,{é]{0,4}".prop_map(move |text| parse(&text, ty)).boxed(),
        Type::BYTEA => vec(select(vec![0u8, 1, 2, 255]), 0..4).prop_map(Value::from).boxed(),
        Type::DATE => (-2_451_545..3_000_000).prop_map(Value::Date).boxed(),
        Type::TIMESTAMPTZ => integer.prop_map(|micros| Value::Timestamp(micros / 64)).boxed(),
        Type::INTERVAL => (-30..30, -40..40, integer)
            .prop_map(|(months, days, micros)| Interval { months, days, micros }.into())
            .boxed(),
        Type::INET => (vec(0..2u8, 4), 0..=32u8).prop_map(|(octets, prefix)| Inet::new(&octets, prefix).into()).boxed(),
        _ => select(values(ty)).boxed(),
    }
}

/// A few values of one type, or arrays of them.
fn group() -> impl Strategy<Value = (Type, Vec<Value>)> {
    select(TEXTS).prop_filter("scalar", |(ty, _)| ty.element().is_none()).prop_flat_map(|(ty, _)| {
        let array = vec(option::of(generated(ty)).prop_map(Value::from), 0..3).prop_map(Value::array);
        prop_oneof![
            vec(generated(ty), 12).prop_map(move |all| (ty, all)),
            vec(array, 12).prop_map(move |all| (ty.array(), all))
        ]
    })
}

fn check_round_trips(ty: Type, value: &Value) {
    for descending in [false, true].into_iter().filter(|_| can_decode_key(ty)) {
        let key = written(|out| encode_key(value, KeyOrder { descending, nulls_first: false }, out));
        let rest = &mut &key[..];
        assert_eq!((decode_key(rest, ty, descending).as_ref(), rest.len()), (Some(value), 0));
    }
    let text = value.to_text(ty, ENV).unwrap();
    let decoded = decode_value(&mut &stored(value)[..]).unwrap();
    for copy in [parse(&text, ty), Value::from_binary(&binary(value, ty), ty, ENV).unwrap(), decoded] {
        assert_eq!((&copy, &copy.to_text(ty, ENV).unwrap()), (value, &text));
    }
}

fn check_order(a: &Value, b: &Value) {
    for (descending, nulls_first) in [(false, false), (false, true), (true, false), (true, true)] {
        let order = KeyOrder { descending, nulls_first };
        let [x, y] = [a, b].map(|value| written(|out| encode_key(value, order, out)));
        assert_eq!(x.cmp(&y), order.compare(a, b), "{a:?} {b:?} {order:?}");
        assert_eq!(x.starts_with(&y), a == b, "{a:?} {b:?}");
        assert_eq!((0x01..=0xfd).contains(&x[0]), !a.is_null());
    }
    let hasher = RandomState::new();
    assert!(a != b || hasher.hash_one(a) == hasher.hash_one(b), "{a:?} {b:?}");
}

fn check(ty: Type, mut all: Vec<Value>) {
    all.iter().for_each(|value| check_round_trips(ty, value));
    all.push(Value::Null);
    all.iter().for_each(|a| all.iter().for_each(|b| check_order(a, b)));
}

#[test]
fn extreme_values_survive_every_form_and_sort_as_their_keys() {
    TEXTS.iter().for_each(|(ty, _)| check(*ty, values(*ty)));
}

proptest! {
    #[test]
    fn random_values_survive_every_form_and_sort_as_their_keys((ty, all) in group()) {
        check(ty, all);
    }

    #[test]
    fn a_row_yields_the_wanted_columns_and_leaves_the_absent_ones(
        row in btree_map(120..140u32, any::<Index>(), 0..12),
        wanted in btree_set(120..140u32, 0..12),
    ) {
        let all: Vec<_> = TEXTS.iter().flat_map(|(ty, _)| values(*ty)).chain([Value::Null]).collect();
        let bytes = written(|out| encode_row(row.iter().map(|(id, index)| (*id, index.get(&all))), out));
        let (wanted, absent) = (wanted.into_iter().zip(0..).collect::<Vec<_>>(), Value::text("absent"));
        let mut out = vec![Value::text(""); wanted.len()];
        decode_row(&bytes, &wanted, &mut out, &|_| absent.clone()).unwrap();
        for (id, place) in wanted {
            assert_eq!(&out[place], row.get(&id).map_or(&absent, |index| index.get(&all)));
        }
    }
}

/// The bytes cut short at each place, and with each replacement at each place.
fn damaged(bytes: &[u8], replacements: &[&[u8]]) -> Vec<Vec<u8>> {
    let at = |at: usize| {
        replacements.iter().map(move |new| [&bytes[..at], new, &bytes[at + 1..]].concat()).chain([bytes[..at].to_vec()])
    };
    (0..bytes.len()).flat_map(at).collect()
}

#[test]
fn damaged_input_gives_an_error_or_a_valid_value() {
    let pieces = ["", " ", "-", ":", ".", "\\", "\"", "é", "4294967295", "99999999999999999999"].map(str::as_bytes);
    for &(ty, texts) in TEXTS {
        for text in texts.split('|') {
            let (value, bytes) = (parse(text, ty), [&[0][..], &[1], &[0x80], &[0xff]]);
            let from_text = damaged(text.as_bytes(), &pieces)
                .into_iter()
                .map(|text| Value::from_text(&String::from_utf8_lossy(&text), ty, ENV));
            let from_binary =
                damaged(&binary(&value, ty), &bytes).into_iter().map(|bytes| Value::from_binary(&bytes, ty, ENV));
            from_text.chain(from_binary).flatten().for_each(|value| check_round_trips(ty, &value));
            for bytes in damaged(&stored(&value), &bytes) {
                assert!(
                    decode_value(&mut &bytes[..]).err().is_none_or(|error| error.state == SqlState::DATA_CORRUPTED)
                );
            }
        }
    }
}

#[test]
fn the_stored_bytes_are_those_in_the_format_description() {
    let (_, examples) = include_str!("../../../../docs/formats/sql-values.md").split_once("## Examples").unwrap();
    let rows: Vec<Vec<_>> = examples
        .lines()
        .filter(|line| line.starts_with("| `"))
        .map(|line| line.split('`').skip(1).step_by(2).collect())
        .collect();
    assert!(rows.len() >= 20);
    for row in rows {
        let value = parse(row[1], Type::from_name(row[0]).unwrap());
        assert_eq!(
            hex(&written(|out| encode_row([(5, &value)], out))),
            format!("0105{}", row[2].replace(' ', "")),
            "{row:?}"
        );
        assert_eq!(
            hex(&written(|out| encode_key(&value, KeyOrder::default(), out))),
            row[3].replace(' ', ""),
            "{row:?}"
        );
    }
}

#[test]
fn enum_labels_fit_between_their_neighbours_until_the_gap_is_used_up() {
    let first = EnumLabel::rank_between(None, None).unwrap();
    let second = EnumLabel::rank_between(Some(first), None).ok();
    let ranks: Vec<_> =
        std::iter::successors(second, |next| EnumLabel::rank_between(Some(first), Some(*next)).ok()).collect();
    assert_eq!(ranks.len(), 45);
    assert!(ranks.is_sorted_by(|a, b| a > b && *b > first));
    assert!(EnumLabel::rank_between(None, Some(first)).unwrap() < first);
}
