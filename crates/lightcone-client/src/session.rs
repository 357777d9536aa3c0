//! The session tokens that a connection must resume before it serves a request. No I/O.
//!
//! Tokens are opaque, and concurrent requests complete in any order. So a token replaces only those that its connection
//! knew before its request began. That leaves at most one token for each concurrent request.

/// The tokens that together cover everything that a client has written and read.
#[derive(Default)]
pub(crate) struct Session {
    tokens: Vec<Token>,
    clock: u64,
}

struct Token {
    text: String,
    /// A connection that covers the token, and since when.
    connection: u64,
    since: u64,
}

impl Session {
    /// The tokens that a connection may not cover.
    pub(crate) fn foreign_to(&self, connection: u64) -> Vec<String> {
        self.tokens.iter().filter(|token| token.connection != connection).map(|token| token.text.clone()).collect()
    }

    pub(crate) fn resumed(&mut self, connection: u64, texts: &[String]) {
        self.clock += 1;
        for token in self.tokens.iter_mut().filter(|token| texts.contains(&token.text)) {
            (token.connection, token.since) = (connection, self.clock);
        }
    }

    pub(crate) fn forget(&mut self, texts: &[String]) {
        self.tokens.retain(|token| !texts.contains(&token.text));
    }

    pub(crate) fn clear(&mut self) {
        self.tokens.clear();
    }

    /// The moment at which a request begins, for [`Session::received`].
    pub(crate) fn begin(&self) -> u64 {
        self.clock
    }

    pub(crate) fn received(&mut self, connection: u64, began: u64, text: String) {
        self.tokens.retain(|token| token.connection != connection || token.since > began);
        self.clock += 1;
        self.tokens.push(Token { text, connection, since: self.clock });
    }
}

#[cfg(test)]
mod tests {
    use super::Session;

    #[test]
    fn a_token_replaces_only_those_that_it_must_cover() {
        let mut session = Session::default();
        let (first, second) = (session.begin(), session.begin());
        session.received(1, second, "b".to_owned());
        session.received(1, first, "a".to_owned());
        assert_eq!(session.foreign_to(2), ["b", "a"], "either may be the later one");
        let late = session.begin();
        session.resumed(2, &session.foreign_to(2));
        let moved = session.begin();
        session.received(1, late, "late".to_owned());
        session.received(2, moved, "c".to_owned());
        assert_eq!(session.foreign_to(2), ["late"]);
        assert_eq!(session.foreign_to(3), ["late", "c"]);
    }
}
