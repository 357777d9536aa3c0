//! The options of a regular expression: a function's flags, and the prefixes of the pattern that override them.

use super::invalid;
use crate::scanner::Scanner;
use crate::{Letters, Result};

/// The syntax of a pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Flavor {
    /// POSIX's extended syntax with escapes, lookaround and non-greedy quantifiers.
    #[default]
    Advanced,
    Extended,
    Basic,
    /// Every character stands for itself.
    Literal,
}

/// How a pattern is read and matched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    pub(super) flavor: Flavor,
    pub(super) ignores_case: bool,
    /// Only the characters of ASCII have cases and belong to classes.
    pub(super) is_ascii: bool,
    /// White space and comments in the pattern are ignored.
    pub(super) is_expanded: bool,
    /// `^` and `$` match at each line.
    pub(super) anchors_lines: bool,
    /// `.` and `[^…]` do not match a newline.
    pub(super) stays_in_line: bool,
}

impl Options {
    /// Reads the flags of a function. `g` is left to the caller.
    pub fn new(flags: &str, letters: Letters) -> Result<Options> {
        let mut options = Options { is_ascii: letters == Letters::Ascii, ..Options::default() };
        for flag in flags.chars().filter(|flag| *flag != 'g') {
            // In PostgreSQL, the flag `e` selects the basic syntax, although `(?e)` selects the extended one.
            if !options.set(if flag == 'e' { 'b' } else { flag }) {
                bail!(INVALID_PARAMETER_VALUE, "invalid regular expression option: \"{flag}\"");
            }
        }
        Ok(options)
    }

    /// Applies and skips `***=`, `***:` and embedded options such as `(?i)`.
    pub(super) fn read_prefixes(&mut self, pattern: &mut Scanner) -> Result<()> {
        if self.flavor != Flavor::Literal && pattern.0.len() > 3 && pattern.eat("***") {
            self.flavor = match pattern.advance() {
                Some('=') => Flavor::Literal,
                Some(':') => Flavor::Advanced,
                _ => return Err(invalid("quantifier operand invalid")),
            };
        }
        let has_options = pattern.0.strip_prefix("(?").is_some_and(|rest| rest.starts_with(char::is_alphabetic));
        if self.flavor == Flavor::Advanced && has_options {
            pattern.eat("(?");
            if !pattern.letters().chars().all(|option| self.set(option)) || !pattern.eat(")") {
                return Err(invalid("invalid embedded option"));
            }
        }
        self.is_expanded &= self.flavor != Flavor::Literal;
        Ok(())
    }

    /// False for an unknown option.
    fn set(&mut self, option: char) -> bool {
        match option {
            'b' => self.flavor = Flavor::Basic,
            'e' => self.flavor = Flavor::Extended,
            'q' => self.flavor = Flavor::Literal,
            'i' | 'c' => self.ignores_case = option == 'i',
            'x' | 't' => self.is_expanded = option == 'x',
            'n' | 'm' | 'p' | 'w' | 's' => {
                self.anchors_lines = !matches!(option, 'p' | 's');
                self.stays_in_line = !matches!(option, 'w' | 's');
            }
            _ => return false,
        }
        true
    }
}
