//! The hash that assigns a row to a hash partition, and that `hashtext` returns.
//!
//! A dump lists each row under its partition, and applications store hashes, so the numbers must be PostgreSQL's.
//! It uses Bob Jenkins' lookup3 with
//! its own initial state. `tests/sql/cases/partitions.sql` compares the results.

use crate::value::{folded, unpadded};
use crate::{Error, Result, Type, TypeKind, Value};

const SEED: u64 = 0x7A5B_2236_7996_DCFD;

/// Whether [`partition_hash`] takes values of this type.
pub fn can_partition_by_hash(ty: Type) -> bool {
    let others =
        [Type::BOOL, Type::OID, Type::FLOAT4, Type::FLOAT8, Type::NUMERIC, Type::CITEXT, Type::BYTEA, Type::UUID];
    let is_time = matches!(ty, Type::DATE | Type::TIME | Type::TIMESTAMP | Type::TIMESTAMPTZ);
    ty.is_integer() || ty.is_string() || is_time || others.contains(&ty) || ty.kind() == TypeKind::Enum
}

/// The hash of a partition key. NULLs do not count.
pub fn partition_hash(key: &[Value]) -> Result<u64> {
    key.iter().filter_map(Value::non_null).try_fold(0_u64, |all, value| {
        Ok(all ^ of_value(value)?.wrapping_add(0x49a0_f4dd_15e5_a8e3).wrapping_add(all << 54).wrapping_add(all >> 7))
    })
}

fn of_value(value: &Value) -> Result<u64> {
    // Equal integers of different widths get the same hash.
    let integer = |it: i64| of_bytes(&(it as u32 ^ (if it < 0 { !it } else { it } >> 32) as u32).to_le_bytes());
    Ok(match value {
        Value::Bool(it) => integer((*it).into()),
        Value::Date(it) => integer((*it).into()),
        Value::Int(it) | Value::Time(it) | Value::Timestamp(it) => integer(*it),
        Value::Float(it) if *it == 0.0 => SEED,
        Value::Float(it) => of_bytes(&if it.is_nan() { f64::NAN } else { *it }.to_le_bytes()),
        Value::Numeric(it) if it.is_finite() => of_decimal(it.to_string().trim_start_matches('-')),
        Value::Numeric(_) => SEED,
        Value::Text(it) => of_bytes(it.as_bytes()),
        Value::Padded(it) => of_bytes(unpadded(it).as_bytes()),
        Value::Folded(it) => of_bytes(String::from_iter(folded(it)).as_bytes()),
        Value::Bytes(it) => of_bytes(it),
        Value::Uuid(it) => of_bytes(it),
        _ => return Err(Error::internal("a partition key has no hash")),
    })
}

/// Hashes the digits in base 10,000 without leading and trailing zeros, and the position of the first.
fn of_decimal(text: &str) -> u64 {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let padded = ["000", whole, fraction, "000"].concat();
    let groups = padded.as_bytes()[(whole.len() + 3) % 4..].as_chunks::<4>().0.iter();
    let digits = Vec::from_iter(groups.map(|group| group.iter().fold(0, |sum, it| sum * 10 + u16::from(it - b'0'))));
    let Some((first, last)) = digits.iter().position(|it| *it > 0).zip(digits.iter().rposition(|it| *it > 0)) else {
        return SEED - 1;
    };
    let weight = whole.len().div_ceil(4) as i64 - 1 - first as i64;
    of_bytes(&Vec::from_iter(digits[first..=last].iter().flat_map(|it| it.to_le_bytes()))) ^ weight as u64
}

fn of_bytes(bytes: &[u8]) -> u64 {
    seeded_hash(bytes, SEED)
}

/// With the seed 0, the lower half is the hash of 32 bits.
pub(crate) fn seeded_hash(bytes: &[u8], seed: u64) -> u64 {
    let mut state = [(0x9e37_79b9_u32 + 3_923_095).wrapping_add(bytes.len() as u32); 3];
    let add =
        |state: &mut [u32; 3], words: [u32; 3]| (0..3).for_each(|at| state[at] = state[at].wrapping_add(words[at]));
    let words = |block: &[u8]| {
        [0, 4, 8].map(|start| block.iter().skip(start).take(4).rfold(0, |word, byte| word << 8 | u32::from(*byte)))
    };
    if seed != 0 {
        add(&mut state, [(seed >> 32) as u32, seed as u32, 0]);
        mix(&mut state);
    }
    let (blocks, rest) = bytes.as_chunks::<12>();
    let [a, b, c] = words(rest);
    for block in blocks {
        add(&mut state, words(block));
        mix(&mut state);
    }
    add(&mut state, [a, b, c << 8]);
    for (round, bits) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let (own, previous) = ((round + 2) % 3, state[(round + 1) % 3]);
        state[own] = (state[own] ^ previous).wrapping_sub(previous.rotate_left(bits));
    }
    u64::from(state[1]) << 32 | u64::from(state[2])
}

fn mix(state: &mut [u32; 3]) {
    for (round, bits) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
        let [own, next, previous] = [0, 1, 2].map(|step| (round + step) % 3);
        state[own] = state[own].wrapping_sub(state[previous]) ^ state[previous].rotate_left(bits);
        state[previous] = state[previous].wrapping_add(state[next]);
    }
}
