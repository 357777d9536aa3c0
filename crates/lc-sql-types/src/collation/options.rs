//! The options of ICU's locales, such as `ks-level2`, which ignores case.

use icu_collator::CollatorBorrowed;
use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_locale_core::Locale;

/// Descriptors store these bits. The lowest three are 0, or the strength from 1 to 5.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Options(pub u8);

const STRENGTH: u8 = 7;
const NUMERIC: u8 = 8;
const UPPER_FIRST: u8 = 16;
const SHIFTED: u8 = 32;
const CASE_LEVEL: u8 = 64;
const NONDETERMINISTIC: u8 = 128;

impl Options {
    pub const NONE: Options = Options(0);

    /// Splits `de-u-ks-level2` or `de@colStrength=secondary` into a language tag and options. `None` if one is unknown.
    pub fn parse(locale: &str, is_deterministic: bool) -> Option<(String, Options)> {
        let locale = locale.to_ascii_lowercase().replace('_', "-").replace("non-ignorable", "noignore");
        let (tag, keywords) = locale.split_once('@').or_else(|| locale.split_once("-u-")).unwrap_or((&locale, ""));
        let mut words = keywords.split_terminator(['-', '=', ';']).peekable();
        let mut bits = if is_deterministic { 0 } else { NONDETERMINISTIC };
        while let Some(key) = words.next() {
            let value = words.next_if(|word| word.len() > 2 || *word == "no").unwrap_or("true");
            bits |= match (key, value) {
                ("ks" | "colstrength", _) if bits & STRENGTH != 0 => return None,
                ("ks" | "colstrength", "level1" | "primary") => 1,
                ("ks" | "colstrength", "level2" | "secondary") => 2,
                ("ks" | "colstrength", "level3" | "tertiary") => 3,
                ("ks" | "colstrength", "level4" | "quaternary") => 4,
                ("ks" | "colstrength", "identic" | "identical") => 5,
                ("kn" | "colnumeric", "true" | "yes") => NUMERIC,
                ("kf" | "colcasefirst", "upper") => UPPER_FIRST,
                ("ka" | "colalternate", "shifted") => SHIFTED,
                ("kc" | "colcaselevel", "true" | "yes") => CASE_LEVEL,
                ("kn" | "colnumeric" | "kc" | "colcaselevel", "false" | "no") | ("ka" | "colalternate", "noignore") => {
                    0
                }
                _ => return None,
            };
        }
        Some((tag.split('.').next()?.trim_end_matches("-x-icu").to_owned(), Options(bits)))
    }

    #[inline]
    pub fn is_deterministic(self) -> bool {
        !self.has(NONDETERMINISTIC)
    }

    fn has(self, flag: u8) -> bool {
        self.0 & flag != 0
    }

    pub fn collator(self, tag: &str, provider: char) -> CollatorBorrowed<'static> {
        use Strength::{Identical, Primary, Quaternary, Secondary, Tertiary};
        let mut options = CollatorOptions::default();
        let level = usize::from(self.0 & STRENGTH).wrapping_sub(1);
        options.strength = [Primary, Secondary, Tertiary, Quaternary, Identical].get(level).copied();
        options.alternate_handling = self.has(SHIFTED).then_some(AlternateHandling::Shifted);
        options.case_level = self.has(CASE_LEVEL).then_some(CaseLevel::On);
        if provider == 'c' {
            // The C library looks at spaces, punctuation and symbols only to break ties.
            options.alternate_handling = Some(AlternateHandling::Shifted);
            options.max_variable = Some(MaxVariable::Symbol);
            options.strength = Some(Quaternary);
        }
        let keywords = [(UPPER_FIRST, "-kf-upper"), (NUMERIC, "-kn")].into_iter().filter(|(flag, _)| self.has(*flag));
        let keywords = String::from_iter(keywords.map(|(_, text)| text));
        let locale = if keywords.is_empty() { tag.to_owned() } else { format!("{tag}-u{keywords}") };
        let locale: Locale = locale.parse().expect("a built-in tag is valid");
        CollatorBorrowed::try_new(locale.into(), options).expect("the data of all locales is compiled in")
    }
}
