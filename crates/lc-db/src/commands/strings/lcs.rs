//! `LCS`: the longest common subsequence of two strings.
//!
//! Cost: time is the product of the lengths, 64 cells at a time; memory is one bit for each cell. Refused above
//! [`CELLS_MAX`].

use crate::arguments::{Args, int, is};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "lcs",
    arity: Arity::AtLeast(2),
    group: Group::Strings,
    keys: KeySpec::TWO,
    syntax: "key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]",
    summary: "Returns the longest common subsequence of two strings, its length, or its positions. The product of \
        their lengths is limited to 134,217,728, as in Redis.",
    concurrent: "",
    run: Run::Read(run),
};

fn run(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let text = |key| match view.string(key) {
        Err(Error::WrongType) => Err(Error::caller("The specified keys must contain string values")),
        value => value.map(Option::unwrap_or_default),
    };
    let (one, other) = (text(args[0])?, text(args[1])?);
    let options = Options::parse(&args[2..])?;
    let table = Table::new(&one, &other, !options.length)?;
    if options.length {
        return Ok(Reply::Int(table.length()));
    }
    let matches = table.matches();
    if options.positions {
        return Ok(positions(&matches, table.length(), &options));
    }
    // The matches are in reverse order, but the text reads from the first to the last.
    let text: Vec<u8> =
        matches.iter().rev().flat_map(|found| &one[found.one..found.one + found.length]).copied().collect();
    Ok(Reply::Bulk(text.into()))
}

#[derive(Default)]
struct Options {
    length: bool,
    positions: bool,
    match_lengths: bool,
    match_length_min: i64,
}

impl Options {
    fn parse(mut words: Args<'_>) -> Result<Options, Error> {
        let mut options = Options::default();
        while let Some((word, rest)) = words.split_first() {
            words = rest;
            match word {
                _ if is(word, "len") => options.length = true,
                _ if is(word, "idx") => options.positions = true,
                _ if is(word, "withmatchlen") => options.match_lengths = true,
                _ if is(word, "minmatchlen") => {
                    let (length, rest) = rest.split_first().ok_or(Error::Syntax)?;
                    options.match_length_min = int(length)?.max(0);
                    words = rest;
                }
                _ => return Err(Error::Syntax),
            }
        }
        match options.length && options.positions {
            true => Err(Error::caller("If you want both the length and indexes, please just use IDX.")),
            false => Ok(options),
        }
    }
}

/// A run of consecutive bytes that both strings have in common.
struct Match {
    one: usize,
    other: usize,
    length: usize,
}

/// A table with one bit for every pair of prefixes, computed 64 at a time: whether the last byte of the second prefix makes the
/// longest common subsequence longer.
///
/// Source: Crochemore, Iliopoulos, Pinzon and Reid, "A fast and practical bit-vector algorithm for the longest common subsequence
/// problem" (2001).
struct Table<'a> {
    one: &'a [u8],
    other: &'a [u8],
    /// One row for each prefix of `one`, or only the row of the last. Bit `j` is 0 where byte `j + 1` of `other` makes the
    /// subsequence longer.
    rows: Vec<u64>,
    words: usize,
}

impl<'a> Table<'a> {
    /// Computes the table. With `all`, every row is kept, which finding the matches requires.
    fn new(one: &'a [u8], other: &'a [u8], all: bool) -> Result<Table<'a>, Error> {
        let cells = (one.len() + 1).saturating_mul(other.len() + 1);
        if cells > CELLS_MAX {
            return Err(Error::caller(format!(
                "LCS is limited to strings whose lengths have a product of at most {CELLS_MAX}; the product is {cells}"
            )));
        }
        let words = other.len().div_ceil(64);
        let mut places = vec![Vec::new(); 256];
        let mut rows = Vec::with_capacity(if all { words * one.len() } else { 0 });
        let mut row = vec![u64::MAX; words];
        for &byte in one {
            let places = &mut places[usize::from(byte)];
            if places.is_empty() {
                *places = places_of(byte, other);
            }
            advance(&mut row, places);
            if all {
                rows.extend_from_slice(&row);
            }
        }
        Ok(Table { one, other, rows: if all && !one.is_empty() { rows } else { row }, words })
    }

    fn length(&self) -> i64 {
        let last = &self.rows[self.rows.len() - self.words..];
        let same = last.iter().map(|word| i64::from(word.count_ones())).sum::<i64>();
        // Bits beyond the end of `other` match nothing and stay 1.
        last.len() as i64 * 64 - same
    }

    /// Whether the common subsequence of the first `i` and the first `j` bytes is longer than with only `j - 1` bytes.
    fn grows(&self, i: usize, j: usize) -> bool {
        self.rows[(i - 1) * self.words + (j - 1) / 64] >> ((j - 1) % 64) & 1 == 0
    }

    /// Walks back through the table; the last match comes first.
    fn matches(&self) -> Vec<Match> {
        let (mut i, mut j) = (self.one.len(), self.other.len());
        let mut matches: Vec<Match> = Vec::new();
        while i > 0 && j > 0 {
            if self.one[i - 1] == self.other[j - 1] {
                (i, j) = (i - 1, j - 1);
                match matches.last_mut() {
                    Some(behind) if behind.one == i + 1 && behind.other == j + 1 => {
                        (behind.one, behind.other) = (i, j);
                        behind.length += 1;
                    }
                    _ => matches.push(Match { one: i, other: j, length: 1 }),
                }
            } else if self.grows(i, j) {
                i -= 1;
            } else {
                j -= 1;
            }
        }
        matches
    }
}

/// A bit for each byte of `text`: 1 where it equals `byte`.
fn places_of(byte: u8, text: &[u8]) -> Vec<u64> {
    let word = |bytes: &[u8]| bytes.iter().rev().fold(0, |word, other| word << 1 | u64::from(*other == byte));
    text.chunks(64).map(word).collect()
}

/// Computes the row of the next longer prefix. `places` marks the positions of the added byte in the other text.
fn advance(row: &mut [u64], places: &[u64]) {
    let mut carry = false;
    for (word, places) in row.iter_mut().zip(places) {
        let (sum, over) = word.overflowing_add(*word & places);
        let (sum, over_again) = sum.overflowing_add(u64::from(carry));
        carry = over || over_again;
        *word = sum | *word & !places;
    }
}

fn positions(matches: &[Match], length: i64, options: &Options) -> Reply {
    let long = matches.iter().filter(|found| found.length as i64 >= options.match_length_min);
    let shown = long.map(|found| {
        let span = |first: usize| Reply::Array(vec![Reply::count(first), Reply::count(first + found.length - 1)]);
        let mut parts = vec![span(found.one), span(found.other)];
        if options.match_lengths {
            parts.push(Reply::count(found.length));
        }
        Reply::Array(parts)
    });
    Reply::Map(vec![(Reply::bulk("matches"), Reply::Array(shown.collect())), (Reply::bulk("len"), Reply::Int(length))])
}

/// Redis has the same limit, because a cell takes four bytes there and a value may have 512 MB. Here the table takes 16
/// MiB and some milliseconds.
const CELLS_MAX: usize = 128 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::Table;
    use crate::testing::Replica;

    #[test]
    fn the_text_its_length_and_its_places() {
        let mut paris = Replica::new(1);
        paris.run("MSET a ohmytext b mynewtext");
        assert_eq!(paris.run("LCS a b"), "mytext");
        assert_eq!(paris.run("LCS a b LEN"), "6");
        assert_eq!(paris.run("LCS a b IDX"), "{len=6 matches=[[[4 7] [5 8]] [[2 3] [0 1]]]}");
        assert_eq!(paris.run("LCS a b IDX MINMATCHLEN 4 WITHMATCHLEN"), "{len=6 matches=[[[4 7] [5 8] 4]]}");
        assert_eq!(paris.run("LCS a none"), "\"\"");
        assert_eq!(paris.run("LCS a b LEN IDX"), "ERR If you want both the length and indexes, please just use IDX.");
    }

    #[test]
    fn long_strings_are_compared_and_too_long_ones_refused() {
        let mut paris = Replica::new(1);
        let (one, other) = ("abcdefg".repeat(1_500), "gfedcba".repeat(1_500));
        paris.run(&format!("MSET a {one} b {other} c x{one}"));
        assert_eq!(paris.run("LCS a c LEN"), "10500");
        assert_eq!(paris.run("LCS a c IDX"), "{len=10500 matches=[[[0 10499] [1 10500]]]}");
        assert_eq!(paris.run("LCS a b").len().to_string(), paris.run("LCS a b LEN"));
        paris.run(&format!("MSET d {0}{0} e {0}{0}", one));
        assert_eq!(
            paris.run("LCS d e"),
            "ERR LCS is limited to strings whose lengths have a product of at most 134217728; the product is 441042001"
        );
    }

    /// The usual dynamic programme, with a length for every pair of prefixes.
    fn length(one: &[u8], other: &[u8]) -> usize {
        let mut row = vec![0; other.len() + 1];
        for byte in one {
            let before = row.clone();
            for (j, same) in other.iter().map(|other| other == byte).enumerate() {
                row[j + 1] = if same { before[j] + 1 } else { before[j + 1].max(row[j]) };
            }
        }
        row[other.len()]
    }

    #[test]
    fn lengths_are_those_of_the_usual_programme() {
        let mut random = 1u64;
        let mut text = |length: u64| {
            let mut next = || {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                random >> 33
            };
            (0..next() % length).map(|_| b'a' + (next() % 4) as u8).collect::<Vec<u8>>()
        };
        for _ in 0..200 {
            let (one, other) = (text(150), text(300));
            let length = length(&one, &other);
            for all in [false, true] {
                assert_eq!(Table::new(&one, &other, all).unwrap().length(), length as i64, "{one:?} {other:?}");
            }
            let found = Table::new(&one, &other, true).unwrap().matches();
            assert_eq!(found.iter().map(|found| found.length).sum::<usize>(), length);
            assert!(found.iter().all(|m| one[m.one..][..m.length] == other[m.other..][..m.length]));
        }
    }
}
