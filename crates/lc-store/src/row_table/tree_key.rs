//! A row's key in a form that compares quickly.

/// Sorts like its bytes. A search in a tree compares dozens of keys. Most of them differ within the inline words, so the
/// search follows no pointer and calls no function.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct TreeKey {
    /// The first bytes, big-endian and padded with zeros.
    words: (u64, u64, u64, u64),
    /// Tells the padding from a key's own zeros.
    inline_bytes: u8,
    rest: Box<[u8]>,
}

impl TreeKey {
    pub(super) fn new(key: &[u8]) -> TreeKey {
        let (start, rest) = key.split_at(key.len().min(INLINE_BYTES));
        let mut padded = [[0; 8]; INLINE_BYTES / 8];
        padded.as_flattened_mut()[..start.len()].copy_from_slice(start);
        TreeKey { words: padded.map(u64::from_be_bytes).into(), inline_bytes: start.len() as u8, rest: rest.into() }
    }

    /// The memory that a key takes in a tree whose nodes are two thirds full.
    pub(super) fn cost(key: &[u8]) -> usize {
        (size_of::<TreeKey>() + size_of::<u32>()) * 3 / 2 + key.len().saturating_sub(INLINE_BYTES)
    }
}

const INLINE_BYTES: usize = 32;

#[cfg(test)]
mod tests {
    use super::TreeKey;

    #[test]
    fn keys_sort_like_their_bytes() {
        let mut keys = Vec::new();
        for (fill, length) in [0, 1, 255].into_iter().flat_map(|fill| (0..36).map(move |length| (fill, length))) {
            keys.extend([&[][..], &[0], &[1], &[0, 255]].map(|end| [&vec![fill; length], end].concat()));
        }
        for (one, other) in keys.iter().flat_map(|one| keys.iter().map(move |other| (one, other))) {
            assert_eq!(TreeKey::new(one).cmp(&TreeKey::new(other)), one.cmp(other), "{one:?} {other:?}");
        }
    }
}
