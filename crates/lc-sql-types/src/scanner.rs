//! A cursor over text, for the input functions.

/// The text that is still to be read.
#[derive(Clone, Copy)]
pub(crate) struct Scanner<'a>(pub &'a str);

impl<'a> Scanner<'a> {
    pub fn peek(&self) -> Option<char> {
        self.0.chars().next()
    }

    pub fn advance(&mut self) -> Option<char> {
        self.peek().inspect(|next| self.0 = &self.0[next.len_utf8()..])
    }

    pub fn is_done(&self) -> bool {
        self.0.is_empty()
    }

    /// Skips `prefix` if it comes next.
    pub fn eat(&mut self, prefix: &str) -> bool {
        self.0.strip_prefix(prefix).map(|rest| self.0 = rest).is_some()
    }

    pub fn eat_ignoring_case(&mut self, prefix: &str) -> bool {
        let found = self.0.split_at_checked(prefix.len()).filter(|(start, _)| start.eq_ignore_ascii_case(prefix));
        found.map(|(_, rest)| self.0 = rest).is_some()
    }

    pub fn take(&mut self, mut wanted: impl FnMut(char) -> bool) -> &'a str {
        let (taken, rest) = self.0.split_at(self.0.find(|next| !wanted(next)).unwrap_or(self.0.len()));
        self.0 = rest;
        taken
    }

    pub fn digits(&mut self) -> &'a str {
        self.take(|next| next.is_ascii_digit())
    }

    pub fn letters(&mut self) -> &'a str {
        self.take(|next| next.is_ascii_alphabetic())
    }

    pub fn skip_spaces(&mut self) -> &mut Self {
        self.take(crate::text::is_space);
        self
    }

    /// Reads `+` or `-` as 1 or -1.
    pub fn sign(&mut self) -> Option<i64> {
        if self.eat("-") { Some(-1) } else { self.eat("+").then_some(1) }
    }

    /// What has been read since the scanner was `start`.
    pub fn since(&self, start: Scanner<'a>) -> &'a str {
        &start.0[..start.0.len() - self.0.len()]
    }
}
