//! Matches 64 elements of a pattern in one pass over the text (the shift-and algorithm), whatever both contain.

use super::step;

/// Like [`super::matches`], which is faster unless it has to retry often.
pub(super) fn matches(mut pattern: &[u8], text: &[u8]) -> bool {
    // For each length of a prefix of the text: whether the elements so far match it.
    let mut ends = vec![pattern.first() == Some(&b'*'); text.len() + 1];
    ends[0] = true;
    skip_stars(&mut pattern);
    while !pattern.is_empty() && ends.contains(&true) {
        Block::take(&mut pattern).advance(text, &mut ends);
    }
    ends[text.len()]
}

/// Consecutive elements of a pattern, each as one bit.
struct Block {
    /// For each byte, the elements that match it.
    matching: [u64; 256],
    before_star: u64,
    last: u64,
}

impl Block {
    /// Takes the first elements of a pattern that does not start with `*`.
    fn take(pattern: &mut &[u8]) -> Block {
        let mut block = Block { matching: [0; 256], before_star: 0, last: 0 };
        for bit in (0..u64::BITS).map(|place| 1 << place) {
            let Some(&first) = pattern.first() else { break };
            let candidates = if b"?[\\".contains(&first) { 0..=u8::MAX } else { first..=first };
            let element = *pattern;
            for byte in candidates {
                let is_match;
                (is_match, *pattern) = step(element, byte);
                block.matching[usize::from(byte)] |= if is_match { bit } else { 0 };
            }
            block.before_star |= if skip_stars(pattern) { bit } else { 0 };
            block.last = bit;
        }
        block
    }

    /// Moves `ends` from the start of this block to its end.
    fn advance(&self, text: &[u8], ends: &mut [bool]) {
        let (mut matched, mut may_start) = (0, std::mem::take(&mut ends[0]));
        for (&byte, end) in text.iter().zip(&mut ends[1..]) {
            let extended = (matched << 1 | u64::from(may_start)) & self.matching[usize::from(byte)];
            matched = extended | (matched & self.before_star);
            may_start = std::mem::replace(end, matched & self.last != 0);
        }
    }
}

/// Returns whether there were any.
fn skip_stars(pattern: &mut &[u8]) -> bool {
    let stars = pattern.iter().take_while(|&&byte| byte == b'*').count();
    *pattern = &pattern[stars..];
    stars > 0
}
