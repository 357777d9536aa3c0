//! The extension `pg_trgm`: the similarity of texts, by the groups of three characters that they share.

use std::collections::BTreeMap;

use crate::array::collect;
use crate::functions::{Call, Definition, ok, scalar};
use crate::value::{check_size, folded};
use crate::{Environment, Result, Value};

/// Three bytes of ASCII, or else of a checksum.
pub(crate) type Trigram = [u8; 3];

const MEASURE: &str = "(text, text) float4";
const TEST: &str = "(text, text) bool";

pub(crate) const TABLE: &[Definition] = &[
    scalar("similarity", MEASURE, |_, a| real(similarity(&a[0], &a[1])?)),
    scalar("word_similarity", MEASURE, |c, a| real(best_extent(c, &a[0], &a[1], false)?)),
    scalar("strict_word_similarity", MEASURE, |c, a| real(best_extent(c, &a[0], &a[1], true)?)),
    scalar("<-> similarity_dist", MEASURE, |_, a| real(1.0 - similarity(&a[0], &a[1])?)),
    scalar("<<->", MEASURE, |c, a| real(1.0 - best_extent(c, &a[0], &a[1], false)?)),
    scalar("<->>", MEASURE, |c, a| real(1.0 - best_extent(c, &a[1], &a[0], false)?)),
    scalar("<<<->", MEASURE, |c, a| real(1.0 - best_extent(c, &a[0], &a[1], true)?)),
    scalar("<->>>", MEASURE, |c, a| real(1.0 - best_extent(c, &a[1], &a[0], true)?)),
    scalar("% similarity_op", TEST, |c, a| reaches(c, similarity(&a[0], &a[1])?, "%")).stable(),
    scalar("<%", TEST, |c, a| reaches(c, best_extent(c, &a[0], &a[1], false)?, "%>")).stable(),
    scalar("%>", TEST, |c, a| reaches(c, best_extent(c, &a[1], &a[0], false)?, "%>")).stable(),
    scalar("<<%", TEST, |c, a| reaches(c, best_extent(c, &a[0], &a[1], true)?, "%>>")).stable(),
    scalar("%>>", TEST, |c, a| reaches(c, best_extent(c, &a[1], &a[0], true)?, "%>>")).stable(),
    scalar("show_limit", "() float4", |c, _| real(threshold(c.env, "%")? as f32)).stable(),
    scalar("show_trgm", "(text) text[]", |_, a| {
        let mut all = of_text(a[0].as_str()?)?;
        all.sort_by_key(|trigram| trigram.map(u8::cast_signed));
        collect(
            1,
            all.iter().map(|trigram @ [a, b, c]| {
                match trigram.iter().all(|it| it.is_ascii_alphanumeric() || *it == b' ') {
                    true => ok(&*String::from_utf8_lossy(trigram)),
                    false => ok(format!("0x{a:02x}{b:02x}{c:02x}")),
                }
            }),
        )
    }),
];

fn real(float: f32) -> Result<Value> {
    ok(f64::from(float))
}

/// The least similarity for which an operator holds.
pub(crate) fn threshold(env: &dyn Environment, operator: &str) -> Result<f64> {
    let (name, default) = match operator {
        "%" => ("pg_trgm.similarity_threshold", 0.3),
        "%>" => ("pg_trgm.word_similarity_threshold", 0.6),
        _ => ("pg_trgm.strict_word_similarity_threshold", 0.5),
    };
    let Some(text) = env.setting(name).filter(|it| !it.is_empty()) else { return Ok(default) };
    let valid = text.parse().ok().filter(|it| (0.0..=1.0).contains(it));
    valid.ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "invalid value for parameter \"{name}\": \"{text}\""))
}

fn reaches(call: &Call, similarity: f32, operator: &str) -> Result<Value> {
    ok(f64::from(similarity) >= threshold(call.env, operator)?)
}

fn compact(characters: &[char]) -> Trigram {
    if characters.iter().all(char::is_ascii) {
        return [0, 1, 2].map(|at| characters[at] as u8);
    }
    // PostgreSQL's variant of CRC-32 shifts to the left, but has the table for shifts to the right.
    let entry = |index: u32| (0..8).fold(index, |it, _| (it >> 1) ^ ((it & 1) * 0xedb8_8320));
    let sum =
        String::from_iter(characters).bytes().fold(u32::MAX, |sum, byte| entry(sum >> 24 ^ u32::from(byte)) ^ sum << 8);
    let [a, b, c, _] = (!sum).to_le_bytes();
    [a, b, c]
}

/// Appends those of a word, or of a part that is not known to begin or end one.
fn push_word(word: &str, [begins, ends]: [bool; 2], out: &mut Vec<Trigram>) {
    let spaces = |count| std::iter::repeat_n(' ', count);
    let padded = Vec::from_iter(spaces(2 * usize::from(begins)).chain(folded(word)).chain(spaces(ends.into())));
    out.extend(padded.windows(3).map(compact));
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Sorted and distinct.
pub(crate) fn of_text(text: &str) -> Result<Vec<Trigram>> {
    check_size(text.len() * size_of::<char>())?;
    let mut all = Vec::new();
    words(text).for_each(|word| push_word(word, [true; 2], &mut all));
    all.sort_unstable();
    all.dedup();
    Ok(all)
}

/// Appends those that every text has if it contains `part`, perhaps at its beginning or end.
pub(crate) fn of_part(part: &str, [is_first, is_last]: [bool; 2], out: &mut Vec<Trigram>) {
    let pieces = Vec::from_iter(part.split(|it: char| !it.is_alphanumeric()));
    for (at, word) in pieces.iter().enumerate().filter(|(_, word)| !word.is_empty()) {
        push_word(word, [is_first || at > 0, is_last || at + 1 < pieces.len()], out);
    }
}

fn ratio(shared: usize, one: usize, other: usize) -> f32 {
    if shared == 0 { 0.0 } else { shared as f32 / (one + other - shared) as f32 }
}

fn similarity(a: &Value, b: &Value) -> Result<f32> {
    let (a, b) = (of_text(a.as_str()?)?, of_text(b.as_str()?)?);
    Ok(ratio(a.iter().filter(|it| b.binary_search(it).is_ok()).count(), a.len(), b.len()))
}

/// The greatest similarity of `wanted` with a run of the text's trigrams. With `is_strict`, a run has whole words.
/// As in PostgreSQL, the start of the run only moves forward.
fn best_extent(call: &Call, wanted: &Value, text: &Value, is_strict: bool) -> Result<f32> {
    let (wanted, mut all, mut starts) = (of_text(wanted.as_str()?)?, Vec::new(), vec![0]);
    check_size(text.as_str()?.len() * size_of::<usize>())?;
    for word in words(text.as_str()?) {
        push_word(word, [true; 2], &mut all);
        starts.push(all.len());
    }
    let is_wanted = |at: usize| wanted.binary_search(&all[at]).is_ok();
    let is_boundary = |at: usize| starts.binary_search(&at).is_ok();
    // For each trigram of the run, its last position.
    let (mut run, mut best) = (BTreeMap::new(), 0.0_f32);
    let earliest = if is_strict { 0 } else { (0..all.len()).find(|at| is_wanted(*at)).unwrap_or(all.len()) };
    let mut start = earliest;
    for end in earliest..all.len() {
        run.insert(all[end], end);
        if if is_strict { !is_boundary(end + 1) } else { !is_wanted(end) } {
            continue;
        }
        call.env.check_interrupt()?;
        let (mut distinct, mut shared, mut highest) =
            (run.len(), run.values().filter(|at| is_wanted(**at)).count(), -1.0);
        for (first, trigram) in all.iter().enumerate().take(end + 1).skip(start) {
            let similarity = ratio(shared, wanted.len(), distinct);
            if similarity > highest && (!is_strict || is_boundary(first)) {
                (highest, start) = (similarity, first);
            }
            if run[trigram] == first {
                (distinct, shared) = (distinct - 1, shared - usize::from(is_wanted(first)));
            }
        }
        run.retain(|_, last| *last >= start);
        best = best.max(highest);
    }
    Ok(best)
}
