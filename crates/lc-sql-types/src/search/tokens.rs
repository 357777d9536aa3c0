//! Splits a document into the tokens of PostgreSQL's default parser.

use std::collections::VecDeque;

use crate::scanner::Scanner;

/// With the numbers of `ts_token_type`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    AsciiWord = 1,
    Word,
    NumberWord,
    Email,
    Url,
    Host,
    Scientific,
    Version,
    NumberPart,
    Part,
    AsciiPart,
    Blank,
    Tag,
    Protocol,
    NumberCompound,
    AsciiCompound,
    Compound,
    UrlPath,
    File,
    Decimal,
    Signed,
    Unsigned,
    Entity,
}

pub(super) type Token<'a> = (Kind, &'a str);

/// No longer token is indexed. The limit keeps the search for a host from reading a document once for each word.
const HOST_BYTES_MAX: usize = super::LEXEME_BYTES_MAX + 1;

impl Kind {
    pub fn is_indexed(self) -> bool {
        !matches!(self, Kind::Blank | Kind::Tag | Kind::Protocol | Kind::Entity)
    }

    /// Whether its parts follow as tokens of their own.
    pub fn has_parts(self) -> bool {
        matches!(self, Kind::Url | Kind::NumberCompound | Kind::AsciiCompound | Kind::Compound)
    }
}

pub(super) struct Tokens<'a> {
    rest: &'a str,
    parts: VecDeque<Token<'a>>,
    /// Inside a script or a style sheet, only tags count.
    is_hidden: bool,
}

pub(super) fn tokens(text: &str) -> Tokens<'_> {
    Tokens { rest: text, parts: VecDeque::new(), is_hidden: false }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        if let Some(part) = self.parts.pop_front() {
            return Some(part);
        }
        let (text, first) = (self.rest, self.rest.chars().next()?);
        let found = match first {
            '<' => tag(text).map(|rest| (Kind::Tag, rest)),
            _ if self.is_hidden => None,
            '-' | '+' => number(&text[1..], true),
            '&' => entity(text).map(|rest| (Kind::Entity, rest)),
            '~' | '/' | '.' => file(text).map(|rest| (Kind::File, rest)),
            _ => (is_letter(first) && !is_mark(first) || first.is_ascii_digit()).then(|| word(text)),
        };
        let ends_blank = |it: char| {
            it == '<' || !self.is_hidden && ("-+&/".contains(it) || it.is_alphabetic() || it.is_ascii_digit())
        };
        let (kind, rest) =
            found.unwrap_or_else(|| (Kind::Blank, text[first.len_utf8()..].trim_start_matches(|it| !ends_blank(it))));
        let token = &text[..text.len() - rest.len()];
        self.rest = rest;
        match kind {
            Kind::Tag => self.note_tag(token),
            Kind::Url => self.parts.extend(
                token.find('/').into_iter().flat_map(|at| [(Kind::Host, &token[..at]), (Kind::UrlPath, &token[at..])]),
            ),
            _ if kind.has_parts() => self.split_compound(token),
            _ => {}
        }
        Some((kind, token))
    }
}

impl<'a> Tokens<'a> {
    fn note_tag(&mut self, tag: &str) {
        let name = Scanner(tag.trim_start_matches(['<', '/'])).take(|it| it != '>' && !it.is_whitespace());
        if name.eq_ignore_ascii_case("script") || name.eq_ignore_ascii_case("style") {
            self.is_hidden = !tag.starts_with("</");
        }
    }

    fn split_compound(&mut self, compound: &'a str) {
        for part in compound.split('-') {
            self.parts.extend([
                (Kind::Blank, "-"),
                (by_characters(part, [Kind::AsciiPart, Kind::Part, Kind::NumberPart]), part),
            ]);
        }
        self.parts.pop_front();
        // A number after a compound has no sign.
        if let Some(rest) = self.rest.strip_prefix('-').filter(|rest| starts_with_digit(rest)) {
            self.rest = rest;
            self.parts.push_back((Kind::Blank, "-"));
        }
    }
}

/// A combining accent continues a word.
fn is_mark(character: char) -> bool {
    matches!(character, '\u{300}'..='\u{36f}' | '\u{483}'..='\u{489}' | '\u{93c}' | '\u{94d}' | '\u{bcd}' | '\u{1ab0}'..='\u{1aff}' | '\u{1dc0}'..='\u{1dff}')
}

fn is_letter(character: char) -> bool {
    character.is_alphabetic()
        || is_mark(character)
        || !character.is_ascii()
            && character.is_numeric()
            && character > '\u{65f}'
            && !('\u{2000}'..'\u{3300}').contains(&character)
}

fn is_alphanumeric(character: char) -> bool {
    is_letter(character) || character.is_ascii_digit()
}

fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_digit())
}

/// The text after at least one digit.
fn after_digits(text: &str) -> Option<&str> {
    starts_with_digit(text).then(|| text.trim_start_matches(|it: char| it.is_ascii_digit()))
}

fn by_characters(text: &str, [ascii, other, with_digits]: [Kind; 3]) -> Kind {
    match text.contains(|it: char| it.is_ascii_digit()) {
        true => with_digits,
        false if text.is_ascii() => ascii,
        false => other,
    }
}

/// This and the following functions return the text after the token.
fn word(text: &str) -> (Kind, &str) {
    let numeric = number(text, false);
    if let Some(found) = numeric.filter(|it| it.0 == Kind::Scientific).or_else(|| address(text, true)) {
        return found;
    }
    let mut rest = text.trim_start_matches(is_alphanumeric);
    let kind = match numeric {
        Some((Kind::Unsigned, after)) if after.len() == rest.len() => Kind::Unsigned,
        Some(found) if found.0 != Kind::Unsigned => return found,
        _ => by_characters(&text[..text.len() - rest.len()], [Kind::AsciiWord, Kind::Word, Kind::NumberWord]),
    };
    let longer = match (rest.chars().next(), kind) {
        (_, Kind::Word) => None,
        (Some(':'), Kind::AsciiWord) => rest.strip_prefix("://").map(|rest| (Kind::Protocol, rest)),
        (Some('@'), _) => address(&rest[1..], false).map(|(_, rest)| (Kind::Email, rest)),
        (Some('.'), Kind::AsciiWord | Kind::NumberWord) if rest[1..].starts_with(starts_name) => {
            file(&rest[1..]).map(|rest| (Kind::File, rest))
        }
        (Some('/'), _) => file(rest).map(|rest| (Kind::File, rest)),
        _ => None,
    };
    let single = rest.len();
    while let Some(part) = rest
        .strip_prefix('-')
        .filter(|it| after_digits(it).unwrap_or(it).starts_with(is_letter) && kind != Kind::Unsigned)
    {
        rest = part.trim_start_matches(is_alphanumeric);
    }
    let compound =
        by_characters(&text[..text.len() - rest.len()], [Kind::AsciiCompound, Kind::Compound, Kind::NumberCompound]);
    longer.unwrap_or((if rest.len() < single { compound } else { kind }, rest))
}

fn number(text: &str, is_signed: bool) -> Option<(Kind, &str)> {
    let (mut rest, mut dots) = (after_digits(text)?, 0);
    while let Some(after) = rest.strip_prefix('.').and_then(after_digits) {
        (rest, dots) = (after, dots + 1);
    }
    let exponent = rest.strip_prefix(['e', 'E']).and_then(|it| after_digits(it.strip_prefix(['+', '-']).unwrap_or(it)));
    Some(match (dots, exponent) {
        (2.., _) if is_signed => (Kind::Blank, text),
        (2.., _) => (Kind::Version, rest),
        (_, Some(rest)) => (Kind::Scientific, rest),
        (1, _) => (Kind::Decimal, rest),
        _ => (if is_signed { Kind::Signed } else { Kind::Unsigned }, rest),
    })
}

/// The longest host name. With `is_whole`, it can also begin a URL or be the local part of an email address.
fn address(text: &str, is_whole: bool) -> Option<(Kind, &str)> {
    let (mut scanner, mut host, mut follows_dot) = (Scanner(text), None, false);
    while scanner.since(Scanner(text)).len() < HOST_BYTES_MAX {
        let label = scanner.take(|it| it.is_ascii_alphanumeric());
        if label.is_empty() {
            break;
        } else if follows_dot && label.len() > 1 && label.bytes().all(|it| it.is_ascii_alphabetic()) {
            host = Some(scanner.0);
        }
        match scanner.advance() {
            Some(separator @ ('.' | '-' | '_')) => follows_dot = separator == '.',
            Some('@') if is_whole => match address(scanner.0, false) {
                Some((_, rest)) => return Some((Kind::Email, rest)),
                None => break,
            },
            _ => break,
        }
    }
    let rest = host?.strip_prefix(':').and_then(after_digits).or(host)?;
    let is_in_url = |it: char| it.is_ascii_graphic() && !"\"<>\\^`{|}".contains(it);
    let path = rest.strip_prefix('/').filter(|path| is_whole && path.starts_with(is_in_url));
    Some(path.map_or((Kind::Host, rest), |path| (Kind::Url, path.trim_start_matches(is_in_url))))
}

fn starts_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// Names, with slashes or dots between them.
fn file(text: &str) -> Option<&str> {
    let (mut rest, mut end) = (text, None);
    while text.len() - rest.len() < HOST_BYTES_MAX {
        let is_first = rest.len() == text.len();
        let follows_slash = text[..text.len() - rest.len()].ends_with('/');
        rest = match rest.as_bytes() {
            [b'.', b'.', ..] if is_first || follows_slash => {
                let after = &rest[2..];
                if !after.chars().next().is_none_or(|it| it == '/' || it.is_whitespace()) {
                    break;
                }
                *end.insert(after)
            }
            [b'.', b'/', ..] if is_first || follows_slash => &rest[1..],
            [b'~', next, ..] if (is_first || follows_slash) && (*next == b'/' || starts_name((*next).into())) => {
                &rest[1..]
            }
            [b'.', next, ..] if !is_first && starts_name((*next).into()) => &rest[1..],
            [b'/', ..] if !follows_slash => &rest[1..],
            _ if rest.starts_with(starts_name) => {
                *end.insert(rest.trim_start_matches(|it| starts_name(it) || it == '-'))
            }
            _ => break,
        };
    }
    end
}

fn entity(text: &str) -> Option<&str> {
    let mut scanner = Scanner(&text[1..]);
    let name = match scanner.eat("#") {
        true if scanner.eat_ignoring_case("x") => scanner.take(|it| it.is_ascii_hexdigit()),
        true => scanner.digits(),
        false => xml_name(&mut scanner),
    };
    scanner.0.strip_prefix(';').filter(|_| !name.is_empty())
}

fn xml_name<'a>(scanner: &mut Scanner<'a>) -> &'a str {
    let is_name = scanner.peek().is_some_and(|it| it.is_ascii_alphabetic() || ":_".contains(it));
    scanner.take(|it| is_name && (is_alphanumeric(it) || ":_.-".contains(it)))
}

fn tag(text: &str) -> Option<&str> {
    let mut scanner = Scanner(&text[1..]);
    if scanner.eat("!--") {
        return scanner.0.split_once("-->").map(|it| it.1);
    } else if !scanner.eat("?x") && !scanner.eat_ignoring_case("!d") {
        scanner.eat("/");
        (!xml_name(&mut scanner).is_empty()).then_some(())?;
        (scanner.0.starts_with("/>") || scanner.peek().is_some_and(|it| it == '>' || it.is_whitespace()))
            .then_some(())?;
    }
    loop {
        match scanner.advance()? {
            '>' => return Some(scanner.0),
            quote @ ('"' | '\'') => {
                while scanner.advance().filter(|it| *it != '\\').or_else(|| scanner.advance().map(|_| ' '))? != quote {}
            }
            other => (other.is_ascii_alphanumeric() || other.is_whitespace() || "=-_#/:.&?%~".contains(other))
                .then_some(())?,
        }
    }
}
