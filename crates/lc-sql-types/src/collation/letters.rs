//! Upper and lower case.

/// Which characters are letters, and how they change their case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Letters {
    /// Only `A` to `Z` have cases and classes.
    Ascii,
    /// Each character becomes one other, as in the C library.
    Simple,
    /// Like `Simple`, but `I` pairs with `ı`, and `İ` with `i`.
    Turkish,
    /// As in ICU: `ß` becomes `SS`, and a final `Σ` becomes `ς`.
    Full,
}

impl Letters {
    /// Whether a function or operator has other results for other letters.
    pub fn matter_to(function: &str) -> bool {
        matches!(function, "lower" | "upper" | "initcap" | "~~*" | "!~~*" | "~" | "!~" | "~*" | "!~*" | "substring")
            || function.starts_with("regexp_")
    }

    pub(crate) fn lower(self, text: &str) -> String {
        let single = |letter: char| letter.to_lowercase().next();
        match self {
            Letters::Turkish => text.chars().filter_map(|it| if it == 'I' { Some('ı') } else { single(it) }).collect(),
            _ if self == Letters::Ascii || text.is_ascii() => text.to_ascii_lowercase(),
            Letters::Full => text.to_lowercase(),
            _ => text.chars().filter_map(single).collect(),
        }
    }

    pub(crate) fn upper(self, text: &str) -> String {
        let single = |it: char| if it.to_uppercase().len() == 1 { it.to_uppercase().next() } else { Some(it) };
        match self {
            Letters::Turkish => text.chars().filter_map(|it| if it == 'i' { Some('İ') } else { single(it) }).collect(),
            _ if self == Letters::Ascii || text.is_ascii() => text.to_ascii_uppercase(),
            Letters::Full => text.to_uppercase(),
            _ => text.chars().filter_map(single).collect(),
        }
    }

    pub(crate) fn initcap(self, text: &str) -> String {
        let ends_word = |next: char| !next.is_alphanumeric() || (self == Letters::Ascii && !next.is_ascii());
        let capitalize = |word: &str| {
            let (first, rest) = word.split_at(word.chars().next().map_or(0, char::len_utf8));
            self.upper(first) + &self.lower(rest)
        };
        text.split_inclusive(ends_word).map(capitalize).collect()
    }
}
