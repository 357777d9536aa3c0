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
        let (mut out, mut is_in_word) = (String::with_capacity(text.len()), false);
        for letter in text.chars() {
            let written = &*letter.encode_utf8(&mut [0; 4]).to_owned();
            match (is_in_word, self) {
                (true, _) => out += &self.lower(written),
                // `ß` becomes `Ss`.
                (false, Letters::Full) => {
                    let mut upper = letter.to_uppercase();
                    out.extend(upper.next().into_iter().chain(upper.flat_map(char::to_lowercase)));
                }
                (false, _) => out += &self.upper(written),
            }
            let joins = self == Letters::Full && is_in_word && matches!(letter, '\'' | '’' | '_');
            is_in_word = joins || letter.is_alphanumeric() && (self != Letters::Ascii || letter.is_ascii());
        }
        out
    }
}
