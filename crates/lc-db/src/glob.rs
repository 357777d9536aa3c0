//! Patterns of `KEYS`, `SCAN` and `CONFIG GET`: `*`, `?`, `[abc]`, `[^a-z]`, and `\` before a byte that stands for itself.
//!
//! Only the last `*` is ever retried: extending the match of an earlier `*` cannot help a later part of the pattern.
//! Retries could still cost the product of both lengths, so after many of them [`bit_parallel`] takes over.

mod bit_parallel;

/// Whether all of `text` matches `pattern`.
pub(crate) fn matches(pattern: &[u8], text: &[u8]) -> bool {
    let (mut at, mut left) = (pattern, text);
    // For the latest `*`: the pattern after it, and the text that the `*` has not matched yet.
    let mut retry: Option<(&[u8], &[u8])> = None;
    // Bytes of the pattern that were matched in vain.
    let mut wasted = 0;
    loop {
        if let [b'*', behind @ ..] = at {
            if behind.is_empty() {
                return true;
            }
            retry = Some((behind, left));
            at = behind;
            continue;
        }
        if at.is_empty() && left.is_empty() {
            return true;
        }
        if let Some((&byte, behind_byte)) = left.split_first() {
            let is_match;
            (is_match, at) = step(at, byte);
            if is_match {
                left = behind_byte;
                continue;
            }
        }
        let Some((behind_star, [_, behind_swallowed @ ..])) = retry else { return false };
        wasted += (behind_star.len() - at.len()).saturating_sub(1);
        if wasted > WASTED_MAX {
            return bit_parallel::matches(pattern, text);
        }
        retry = Some((behind_star, behind_swallowed));
        (at, left) = (behind_star, behind_swallowed);
    }
}

/// Matches the pattern's first element, which is no `*`, with a byte. Returns the result, and the rest of the pattern.
fn step(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    match pattern {
        [] => (false, pattern),
        [b'?', behind @ ..] => (true, behind),
        [b'[', inside @ ..] => class(inside, byte),
        // A backslash at the end of the pattern stands for itself.
        [b'\\', literal, behind @ ..] | [literal, behind @ ..] => (*literal == byte, behind),
    }
}

/// Matches `byte` with a class; `inside` starts after its `[`. Returns the result, and the pattern after the `]`. A
/// class without `]` extends to the end of the pattern.
fn class(inside: &[u8], byte: u8) -> (bool, &[u8]) {
    let (negated, mut inside) = match inside {
        [b'^', behind @ ..] => (true, behind),
        all => (false, all),
    };
    let mut found = false;
    loop {
        let (low, high, behind) = match *inside {
            [] => return (found != negated, inside),
            [b']', ref behind @ ..] => return (found != negated, behind),
            [b'\\', literal, ref behind @ ..] => (literal, literal, behind),
            // A reversed range equals the range in the right order.
            [from, b'-', to, ref behind @ ..] => (from.min(to), from.max(to), behind),
            [literal, ref behind @ ..] => (literal, literal, behind),
        };
        found |= (low..=high).contains(&byte);
        inside = behind;
    }
}

/// About as much work as the set-up of [`bit_parallel`].
const WASTED_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop, prop_assert, prop_assert_eq, proptest};

    use super::{bit_parallel, matches};

    #[test]
    fn patterns_mean_what_redis_says() {
        let cases: &[(&str, &str, bool)] = &[
            ("*", "", true),
            ("", "", true),
            ("", "a", false),
            ("a", "", false),
            ("?", "", false),
            ("**", "abc", true),
            ("h?llo", "hello", true),
            ("h?llo", "hllo", false),
            ("h*llo", "heeeello", true),
            ("h*llo", "heeeell", false),
            ("h[ae]llo", "hallo", true),
            ("h[ae]llo", "hillo", false),
            ("h[^e]llo", "hello", false),
            ("h[^e]llo", "hallo", true),
            ("h[a-c]llo", "hbllo", true),
            ("h[c-a]llo", "hbllo", true),
            ("h[a-c]llo", "hdllo", false),
            ("a\\*b", "a*b", true),
            ("a\\*b", "axb", false),
            ("a\\", "a\\", true),
            ("\\?", "?", true),
            ("[\\]]", "]", true),
            ("[]", "]", false),
            ("[^]", "x", true),
            ("[abc", "b", true),
            ("[abc", "bc", false),
            ("[a-", "-", true),
            ("*:[0-9]*:end", "user:7x:end", true),
            ("*ab*ab", "abab", true),
            ("*ab*ab", "aab", false),
            ("user:*", "user", false),
        ];
        for &(pattern, text, expected) in cases {
            assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern:?} on {text:?}");
            assert_eq!(bit_parallel::matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern:?} on {text:?}");
        }
    }

    /// Elements of a pattern, each with a text that it matches.
    const ELEMENTS: &[(&str, &str)] = &[("a", "a"), ("\\b", "b"), ("?", "b"), ("[^b-c]", "a"), ("*", ""), ("*", "aab")];

    proptest! {
        #[test]
        fn both_algorithms_agree_on_patterns_of_several_blocks(
            elements in prop::collection::vec(prop::sample::select(ELEMENTS), 1..250),
            removed in any::<prop::sample::Index>(),
        ) {
            let (pattern, text): (String, String) = elements.into_iter().unzip();
            let (pattern, mut text) = (pattern.into_bytes(), text.into_bytes());
            prop_assert!(matches(&pattern, &text) && bit_parallel::matches(&pattern, &text));
            text.push(b'a');
            text.remove(removed.index(text.len()));
            prop_assert_eq!(matches(&pattern, &text), bit_parallel::matches(&pattern, &text));
        }
    }

    #[test]
    fn a_match_is_found_after_many_retries() {
        let (pattern, text) = (format!("*{}b?", "a".repeat(300)), "a".repeat(5000) + "bcd");
        let results = [0, 1, 2].map(|cut| matches(pattern.as_bytes(), &text.as_bytes()[..text.len() - cut]));
        assert_eq!(results, [false, true, false]);
    }

    #[test]
    fn many_stars_do_not_explode() {
        let pattern = "*a".repeat(2_000) + "b";
        assert!(!matches(pattern.as_bytes(), "a".repeat(4_000).as_bytes()));
    }
}
