//! Splits text into tokens.

mod normalize;
mod quoted;

use lc_sql_types::keyword::{Usage, usage};
use lc_sql_types::{Error, Result, SqlState};

pub use self::normalize::normalize;
use crate::ast::Pos;
use crate::budget::Budget;
use crate::syntax_error;

/// Enough for an `INSERT` of a million values.
const TOKENS_MAX: usize = 2_500_000;
const TEXT_BYTES_MAX: usize = 256 << 20;
const IDENTIFIER_BYTES_MAX: usize = 63;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Word(Usage),
    /// This and `String` hold an index into [`Tokens::strings`].
    QuotedName(u32),
    String(u32),
    Number,
    Parameter,
    Operator,
    Punctuation,
    /// A parenthesis around a query.
    OpenQuery,
    End,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub kind: Kind,
    /// The text in lower case. It includes any quotes, so a string never equals a keyword.
    pub text: &'a str,
    /// In bytes.
    pub offset: u32,
    pub pos: Pos,
}

pub(crate) struct Tokens<'a> {
    /// The last one is `End`.
    pub list: Vec<Token<'a>>,
    pub strings: Vec<String>,
}

struct Lexer<'a> {
    source: &'a str,
    start: usize,
    at: usize,
    strings: Vec<String>,
}

/// `lower` is `source` in ASCII lower case.
pub(crate) fn tokenize<'a>(source: &str, lower: &'a str, budget: &mut Budget) -> Result<Tokens<'a>> {
    let mut lexer = Lexer { source, start: 0, at: 0, strings: Vec::new() };
    let mut list = Vec::with_capacity((source.len() / 4 + 2).min(1024));
    let ascii = source.is_ascii();
    let mut characters = 0;
    while source.len() <= TEXT_BYTES_MAX && list.len() <= TOKENS_MAX {
        let previous = lexer.start;
        lexer.skip_space()?;
        let start = lexer.start;
        characters += if ascii { start - previous } else { source[previous..start].chars().count() };
        let kind = lexer.token(lower)?;
        let token =
            Token { kind, text: &lower[start..lexer.at], offset: start as u32, pos: Pos(characters as u32 + 1) };
        budget.add_token(&token)?;
        list.push(token);
        if kind == Kind::End {
            mark_queries(&mut list);
            return Ok(Tokens { list, strings: lexer.strings });
        }
    }
    let limits = format!("{TOKENS_MAX} tokens or {} MiB", TEXT_BYTES_MAX >> 20);
    Err(Error::new(
        SqlState::PROGRAM_LIMIT_EXCEEDED,
        format!("statement has more than {limits}; split it, or use COPY"),
    ))
}

/// `((SELECT 1) + 1)` and `((SELECT 1) UNION ...)` differ only after the inner query. Marking the parentheses of
/// queries beforehand saves the parser from trying both.
fn mark_queries(list: &mut [Token]) {
    let mut open = Vec::new();
    for i in 0..list.len() - 1 {
        let next = list[i + 1].text;
        if list[i].text == "(" {
            open.push(i);
            if matches!(next, "select" | "with" | "table") || (next == "values" && list[i + 2].text == "(") {
                list[i].kind = Kind::OpenQuery;
            }
        } else if list[i].text == ")"
            && let Some(inner @ 1..) = open.pop()
            && list[inner].kind == Kind::OpenQuery
            && list[inner - 1].text == "("
            && matches!(next, ")" | "union" | "intersect" | "except" | "order" | "limit" | "offset" | "fetch" | "for")
        {
            list[inner - 1].kind = Kind::OpenQuery;
        }
    }
}

fn starts_word(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || !byte.is_ascii()
}

fn is_operator(byte: u8) -> bool {
    b"=<>+-*/~!@#%^&|`?".contains(&byte)
}

impl Lexer<'_> {
    fn rest(&self) -> &[u8] {
        &self.source.as_bytes()[self.at..]
    }

    fn skip_while(&mut self, test: impl Fn(u8) -> bool) {
        self.at += self.rest().iter().take_while(|&&byte| test(byte)).count();
    }

    fn pos(&self, offset: usize) -> Pos {
        Pos(self.source.char_indices().take_while(|&(at, _)| at < offset).count() as u32 + 1)
    }

    fn error(&self, problem: &str) -> Error {
        let near = prefix(&self.source[self.start..], (self.at - self.start).min(NEAR_BYTES_MAX));
        syntax_error(format!("{problem} at or near \"{near}\""), self.pos(self.start))
    }

    fn unterminated(&mut self, what: &str) -> Error {
        self.at = self.source.len();
        self.error(&format!("unterminated {what}"))
    }

    /// Skips white space and `--` comments.
    fn skip_blank(&mut self) {
        self.skip_while(|byte| byte.is_ascii_whitespace());
        while self.rest().starts_with(b"--") {
            self.skip_while(|byte| !matches!(byte, b'\n' | b'\r'));
            self.skip_while(|byte| byte.is_ascii_whitespace());
        }
    }

    fn skip_space(&mut self) -> Result<()> {
        let mut comments = 0;
        loop {
            if comments == 0 {
                self.skip_blank();
                self.start = self.at;
            }
            (self.at, comments) = match self.rest() {
                [b'/', b'*', ..] => (self.at + 2, comments + 1),
                _ if comments == 0 => return Ok(()),
                [b'*', b'/', ..] => (self.at + 2, comments - 1),
                [] => return Err(self.unterminated("/* comment")),
                _ => (self.at + 1, comments),
            };
        }
    }

    fn token(&mut self, lower: &str) -> Result<Kind> {
        match lower.as_bytes()[self.at..] {
            [] => Ok(Kind::End),
            [b'\'' | b'"', ..] | [b'e' | b'b' | b'x', b'\'', ..] | [b'u', b'&', b'\'' | b'"', ..] => self.quoted(),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => self.number(),
            [b'$', b'0'..=b'9', ..] => {
                self.at += 1;
                self.skip_while(|byte| byte.is_ascii_digit());
                self.refuse_junk("parameter").map(|()| Kind::Parameter)
            }
            [b'$', ..] => self.dollar_quoted(),
            [b':', b':' | b'=', ..] | [b'.', b'.', ..] => {
                self.at += 2;
                Ok(Kind::Punctuation)
            }
            [byte, ..] if starts_word(byte) => {
                self.skip_word();
                Ok(Kind::Word(usage(&lower[self.start..self.at])))
            }
            [byte, ..] if is_operator(byte) => self.operator(),
            _ => {
                self.at += 1;
                Ok(Kind::Punctuation)
            }
        }
    }

    fn skip_word(&mut self) {
        self.skip_while(|byte| starts_word(byte) || byte.is_ascii_digit() || byte == b'$');
    }

    fn number(&mut self) -> Result<Kind> {
        self.skip_while(|byte| byte.is_ascii_digit());
        if self.rest().starts_with(b".") && !self.rest().starts_with(b"..") {
            self.at += 1;
            self.skip_while(|byte| byte.is_ascii_digit());
        }
        if let [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] = self.rest() {
            self.at += 2;
            self.skip_while(|byte| byte.is_ascii_digit());
        }
        self.refuse_junk("numeric literal").map(|()| Kind::Number)
    }

    fn refuse_junk(&mut self, after: &str) -> Result<()> {
        if self.rest().first().is_some_and(|&byte| starts_word(byte)) {
            self.skip_word();
            return Err(self.error(&format!("trailing junk after {after}")));
        }
        Ok(())
    }

    fn operator(&mut self) -> Result<Kind> {
        while self.rest().first().is_some_and(|&byte| is_operator(byte))
            && !matches!(self.rest(), [b'-', b'-', ..] | [b'/', b'*', ..])
        {
            self.at += 1;
        }
        let text = &self.source[self.start..self.at];
        if text.len() > IDENTIFIER_BYTES_MAX {
            return Err(self.error("operator too long"));
        }
        // After a standard operator, as in `a>-1`, a sign belongs to the operand.
        if text.bytes().all(|byte| b"=<>+-*/".contains(&byte)) {
            self.at = self.start + text.trim_end_matches(['+', '-']).len().max(1);
        }
        Ok(if &self.source[self.start..self.at] == "=>" { Kind::Punctuation } else { Kind::Operator })
    }
}

/// How much of a token an error message quotes.
pub(crate) const NEAR_BYTES_MAX: usize = 200;

/// The whole characters in the first `bytes` of the text.
pub(crate) fn prefix(text: &str, bytes: usize) -> &str {
    (0..=bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

pub(crate) fn truncate(identifier: &str) -> &str {
    prefix(identifier, IDENTIFIER_BYTES_MAX)
}

/// Splits a dotted name that was given as a string. It stops at four parts, which no name may have.
pub(crate) fn split_name(source: &str) -> Option<Vec<String>> {
    let mut lexer = Lexer { source, start: 0, at: 0, strings: Vec::new() };
    let mut parts = Vec::new();
    loop {
        lexer.skip_while(|byte| byte.is_ascii_whitespace());
        lexer.start = lexer.at;
        let part = if lexer.rest().starts_with(b"\"") {
            lexer.between_quotes(b'"', false).ok()?
        } else {
            lexer.skip_while(|byte| byte != b'.' && !byte.is_ascii_whitespace());
            (lexer.at > lexer.start).then(|| source[lexer.start..lexer.at].to_ascii_lowercase())?
        };
        parts.push(truncate(&part).to_owned());
        lexer.skip_while(|byte| byte.is_ascii_whitespace());
        match lexer.rest() {
            [b'.', ..] if parts.len() < 4 => lexer.at += 1,
            [] | [b'.', ..] => return Some(parts),
            _ => return None,
        }
    }
}
