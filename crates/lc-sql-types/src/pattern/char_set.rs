//! Sets of characters, with the classes and case rules of the locale C.UTF-8.

use std::sync::LazyLock;

use super::Options;

/// A named class, such as `[:alpha:]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Alnum,
    Alpha,
    Ascii,
    Blank,
    Cntrl,
    Digit,
    Graph,
    Lower,
    Print,
    Punct,
    Space,
    Upper,
    Word,
    Xdigit,
}

impl Class {
    pub fn named(name: &str) -> Option<Class> {
        Some(match name {
            "alnum" => Class::Alnum,
            "alpha" => Class::Alpha,
            "ascii" => Class::Ascii,
            "blank" => Class::Blank,
            "cntrl" => Class::Cntrl,
            "digit" => Class::Digit,
            "graph" => Class::Graph,
            "lower" => Class::Lower,
            "print" => Class::Print,
            "punct" => Class::Punct,
            "space" => Class::Space,
            "upper" => Class::Upper,
            "word" => Class::Word,
            "xdigit" => Class::Xdigit,
            _ => return None,
        })
    }

    pub fn contains(self, it: char) -> bool {
        match self {
            Class::Alnum => it.is_alphabetic() || is_decimal_digit(it),
            // POSIX allows only 0 to 9 as digits, so those of other scripts count as letters.
            Class::Alpha => !it.is_ascii_digit() && Class::Alnum.contains(it),
            Class::Ascii => it.is_ascii(),
            Class::Blank => matches!(it, ' ' | '\t'),
            Class::Cntrl => it.is_control(),
            Class::Digit => it.is_ascii_digit(),
            Class::Graph => Class::Print.contains(it) && !Class::Space.contains(it),
            Class::Lower => it.is_lowercase() || to_upper(it) != it,
            // Unassigned code points count, because a later Unicode may assign them. Noncharacters do not.
            Class::Print => {
                let is_noncharacter = matches!(it, '\u{fdd0}'..='\u{fdef}') || u32::from(it) & 0xfffe == 0xfffe;
                !it.is_control() && !matches!(it, '\u{2028}' | '\u{2029}') && !is_noncharacter
            }
            Class::Punct => Class::Graph.contains(it) && !Class::Alnum.contains(it),
            // The exceptions are "next line" and the spaces that do not break a line.
            Class::Space => it.is_whitespace() && !matches!(it, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}'),
            Class::Upper => it.is_uppercase() || to_lower(it) != it,
            Class::Word => it == '_' || Class::Alnum.contains(it),
            Class::Xdigit => it.is_ascii_hexdigit(),
        }
    }
}

/// The standard library does not tell the digits of all scripts from other numbers, such as `½`.
fn is_decimal_digit(it: char) -> bool {
    static DIGIT: LazyLock<regex::Regex> = LazyLock::new(|| regex::Regex::new(r"\d").expect("a valid pattern"));
    it.is_ascii_digit() || (it.is_numeric() && DIGIT.is_match(it.encode_utf8(&mut [0; 4])))
}

pub(super) fn to_lower(letter: char) -> char {
    letter.to_lowercase().next().unwrap_or(letter)
}

fn to_upper(letter: char) -> char {
    let mut upper = letter.to_uppercase();
    if upper.len() == 1 { upper.next().unwrap_or(letter) } else { letter }
}

fn other_cases(letter: char) -> impl Iterator<Item = u32> {
    [to_lower(letter), to_upper(letter)].into_iter().filter(move |other| *other != letter).map(u32::from)
}

/// The letters that have another case, in order. Unicode has none beyond its first two planes.
static CASED: LazyLock<Vec<char>> =
    LazyLock::new(|| ('A'..'\u{20000}').filter(|letter| other_cases(*letter).next().is_some()).collect());

/// What one character of the text is tested against.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CharSet {
    /// The first and last code points. [`CharSet::finish`] sorts and merges them.
    ranges: Vec<(u32, u32)>,
    /// Each class, and whether its members or all other characters are meant.
    classes: Vec<(Class, bool)>,
    is_negated: bool,
    /// The classes have no members outside ASCII.
    pub is_ascii: bool,
}

impl CharSet {
    pub fn add_range(&mut self, first: u32, last: u32, options: Options) {
        self.ranges.push((first, last));
        let last = if options.is_ascii { last.min(0x7f) } else { last };
        if !options.ignores_case || first > last {
            return;
        }
        let mut add_cases = |letter| {
            let outside = other_cases(letter).filter(|other| !(first..=last).contains(other));
            self.ranges.extend(outside.map(|other| (other, other)));
        };
        if last - first < 256 {
            (first..=last).filter_map(char::from_u32).for_each(add_cases);
        } else {
            let rest = &CASED[CASED.partition_point(|letter| u32::from(*letter) < first)..];
            rest.iter().take_while(|letter| u32::from(**letter) <= last).for_each(|letter| add_cases(*letter));
        }
    }

    pub fn add_class(&mut self, class: Class, wants_members: bool) {
        if !self.classes.contains(&(class, wants_members)) {
            self.classes.push((class, wants_members));
        }
    }

    /// Prepares the set, or its complement, for [`CharSet::contains`].
    pub fn finish(mut self, is_negated: bool) -> CharSet {
        self.ranges.sort_unstable();
        self.ranges.dedup_by(|next, kept| {
            let touches = next.0 <= kept.1 + 1;
            if touches {
                kept.1 = kept.1.max(next.1);
            }
            touches
        });
        self.ranges.shrink_to_fit();
        CharSet { is_negated, ..self }
    }

    pub fn contains(&self, it: char) -> bool {
        let range = self.ranges.get(self.ranges.partition_point(|range| range.1 < u32::from(it)));
        let is_member = |class: Class| class.contains(it) && (it.is_ascii() || !self.is_ascii);
        let is_listed = range.is_some_and(|range| range.0 <= u32::from(it))
            || self.classes.iter().any(|(class, wants_members)| is_member(*class) == *wants_members);
        is_listed != self.is_negated
    }

    /// The member, if the set was written as one character.
    pub fn only_member(&self) -> Option<char> {
        match self.ranges[..] {
            [(first, last)] if first == last && self.classes.is_empty() && !self.is_negated => char::from_u32(first),
            _ => None,
        }
    }

    pub fn memory_bytes(&self) -> usize {
        size_of::<CharSet>() + size_of_val(&self.ranges[..])
    }
}

/// POSIX's names of characters, for `[.name.]`. Each row has a code point, and the names from there on.
const NAMES: &[(u32, &str)] = &[
    (0, "NUL SOH STX ETX EOT ENQ ACK BEL BS HT LF VT FF CR SO SI DLE DC1 DC2 DC3 DC4 NAK SYN ETB CAN EM SUB ESC"),
    (7, "alert backspace tab newline vertical-tab form-feed carriage-return"),
    (28, "FS GS RS US space exclamation-mark quotation-mark number-sign dollar-sign percent-sign ampersand"),
    (28, "IS4 IS3 IS2 IS1"),
    (39, "apostrophe left-parenthesis right-parenthesis asterisk plus-sign comma hyphen period slash"),
    (45, "hyphen-minus full-stop solidus zero one two three four five six seven eight nine colon semicolon"),
    (60, "less-than-sign equals-sign greater-than-sign question-mark commercial-at"),
    (91, "left-square-bracket backslash right-square-bracket circumflex underscore grave-accent"),
    (92, "reverse-solidus"),
    (94, "circumflex-accent low-line"),
    (123, "left-brace vertical-line right-brace tilde DEL"),
    (123, "left-curly-bracket"),
    (125, "right-curly-bracket"),
];

/// The code point of a collating element, which is one character or the name of one.
pub(super) fn collating_element(name: &str) -> Option<u32> {
    let mut named = NAMES.iter().flat_map(|(first, names)| (*first..).zip(names.split(' ')));
    name.parse::<char>().ok().map(u32::from).or_else(|| named.find(|it| it.1 == name).map(|it| it.0))
}
