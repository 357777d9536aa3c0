//! Reads queries: with operators, as plain words, and as people write them for a search engine.

use std::cell::Cell;

use super::config::SearchConfig;
use super::query::{DISTANCE_MAX, Operator, Query, Word, check_depth};
use super::{read_lexeme, syntax_error, weight_of};
use crate::scanner::Scanner;
use crate::{Environment, Error, Result, Type};

/// The most words and operators. It also bounds the depth of a query that is still being built.
const NODES_MAX: usize = 20_000;

/// A part of a query. Stop words are left out, but a phrase around it counts their places before and after it.
#[derive(Default)]
pub(super) struct Part {
    pub query: Option<Query>,
    gaps: [u16; 2],
    depth: usize,
}

impl From<Word> for Part {
    fn from(word: Word) -> Part {
        Part { query: Some(Query::Word(word)), ..Part::default() }
    }
}

impl Part {
    fn negated(self) -> Result<Part> {
        check_depth(self.depth + 1)?;
        Ok(Part { query: self.query.map(|it| Query::Not(it.into())), depth: self.depth + 1, ..self })
    }

    fn join(self, mut operator: Operator, right: Part) -> Result<Part> {
        let ([before, left_after], [right_before, after]) = (self.gaps, right.gaps);
        let sum = |gaps: &[u16]| gaps.iter().fold(0, |sum, gap| DISTANCE_MAX.min(sum + gap));
        let gaps = match (&mut operator, &self.query, &right.query) {
            (Operator::Phrase(distance), None, None) => [sum(&[before, *distance, after]); 2],
            (Operator::Phrase(distance), None, _) => [sum(&[before, *distance, right_before]), after],
            (Operator::Phrase(distance), _, None) => [before, sum(&[left_after, *distance, after])],
            (Operator::Phrase(distance), ..) => {
                *distance = sum(&[left_after, *distance, right_before]);
                [before, after]
            }
            (_, None, None) => [before.max(after); 2],
            (_, None, _) => right.gaps,
            (_, _, None) => self.gaps,
            _ => [0; 2],
        };
        let depth = self.depth.max(right.depth) + usize::from(self.query.is_some() && right.query.is_some());
        check_depth(depth).map(|()| Part { query: operator.join(self.query, right.query), gaps, depth })
    }
}

/// The lexemes of a text, each with the modifiers of `word`, as a phrase or else joined by `AND`.
pub(super) fn of_text(config: SearchConfig, word: &Word, is_phrase: bool, env: &dyn Environment) -> Result<Part> {
    let (mut all, mut previous) = (Part::default(), None);
    for analyzed in config.analyze(&word.lexeme, 0, env) {
        let analyzed = analyzed?;
        let Some(lexeme) = analyzed.lexeme else { continue };
        let distance = previous.replace(analyzed.position).map_or(0, |previous| analyzed.position - previous);
        let operator = if is_phrase { Operator::Phrase(distance) } else { Operator::And };
        all = all.join(operator, Word { lexeme, weights: word.weights, is_prefix: word.is_prefix }.into())?;
    }
    Ok(all)
}

pub(super) fn plain(text: &str) -> Word {
    Word { lexeme: text.to_owned(), weights: 0, is_prefix: false }
}

fn check_nodes(count: usize) -> Result<()> {
    if count > NODES_MAX { bail!(PROGRAM_LIMIT_EXCEEDED, "tsquery is too large") } else { Ok(()) }
}

/// The syntax of `tsquery` and `to_tsquery`. `operand` makes the query for one word.
pub(super) fn parse(text: &str, operand: &dyn Fn(Word) -> Result<Part>) -> Result<Option<Query>> {
    let (parser, mut scanner) = (Parser { text, operand, nodes: Cell::new(0) }, Scanner(text));
    if scanner.skip_spaces().is_done() {
        return Ok(None);
    }
    let part = parser.above(&mut scanner, 0, 0)?;
    if scanner.is_done() { Ok(part.query) } else { Err(parser.malformed()) }
}

struct Parser<'a> {
    text: &'a str,
    operand: &'a dyn Fn(Word) -> Result<Part>,
    nodes: Cell<usize>,
}

impl Parser<'_> {
    fn malformed(&self) -> Error {
        syntax_error(Type::TSQUERY, self.text)
    }

    /// Operands with the operators between them whose priority is above this one.
    fn above(&self, scanner: &mut Scanner, priority: u8, depth: usize) -> Result<Part> {
        let mut left = self.operand(scanner, depth)?;
        loop {
            let mut ahead = *scanner.skip_spaces();
            let operator = match ahead.advance() {
                Some('|') => Operator::Or,
                Some('&') => Operator::And,
                Some('<') if ahead.eat("->") => Operator::Phrase(1),
                Some('<') => match Some(ahead.digits()).filter(|it| !it.is_empty() && ahead.eat(">")).map(str::parse) {
                    Some(Ok(distance @ ..=DISTANCE_MAX)) => Operator::Phrase(distance),
                    Some(_) => return Err(invalid_distance()),
                    None => return Err(self.malformed()),
                },
                _ => return Ok(left),
            };
            if operator.priority() <= priority {
                return Ok(left);
            }
            *scanner = ahead;
            left = left.join(operator, self.above(scanner, operator.priority(), depth + 1)?)?;
        }
    }

    fn operand(&self, scanner: &mut Scanner, depth: usize) -> Result<Part> {
        check_depth(depth)?;
        check_nodes(self.nodes.replace(self.nodes.get() + 2))?;
        if scanner.skip_spaces().eat("!") {
            return self.operand(scanner, depth + 1)?.negated();
        } else if scanner.eat("(") {
            let inner = self.above(scanner, 0, depth + 1)?;
            return if scanner.eat(")") { Ok(inner) } else { Err(self.malformed()) };
        }
        let lexeme = (!scanner.0.starts_with(':')).then(|| read_lexeme(scanner, ":!&|()<")).flatten();
        let has_modifiers = scanner.eat(":");
        let modifiers = scanner.take(|it| has_modifiers && (it == '*' || weight_of(it).is_some()));
        let weights = modifiers.chars().filter_map(weight_of).fold(0, |all, weight| all | 1 << weight);
        (self.operand)(Word {
            lexeme: lexeme.ok_or_else(|| self.malformed())?,
            weights,
            is_prefix: modifiers.contains('*'),
        })
    }
}

pub(super) fn invalid_distance() -> Error {
    error!(
        INVALID_PARAMETER_VALUE,
        "distance in phrase operator must be an integer value between zero and {DISTANCE_MAX} inclusive"
    )
}

/// `websearch_to_tsquery`: words, phrases in quotes, `or`, and `-` for negation. No text is a syntax error.
pub(super) fn web_search(config: SearchConfig, text: &str, env: &dyn Environment) -> Result<Option<Query>> {
    let is_ignored = |it: char| it.is_whitespace() || "!&|()<".contains(it);
    let (mut scanner, mut alternatives, mut terms) = (Scanner(text), Part::default(), None::<Part>);
    for count in 0.. {
        check_nodes(count)?;
        scanner.take(is_ignored);
        let mut ahead = scanner;
        if terms.is_some()
            && ahead.eat_ignoring_case("or")
            && ahead.advance().is_some_and(|it| !it.is_alphanumeric() && !"-_".contains(it))
            && !ahead.skip_spaces().is_done()
        {
            scanner.eat_ignoring_case("or");
            alternatives = alternatives.join(Operator::Or, terms.take().unwrap_or_default())?;
        }
        let negations = scanner.take(|it| it == '-' || is_ignored(it)).matches('-').count();
        let start = scanner;
        let words = match scanner.advance() {
            None => break,
            Some('"') => (scanner.take(|it| it != '"'), scanner.advance()).0,
            Some(_) => (scanner.take(|it| !is_ignored(it) && !":\"".contains(it)), scanner.since(start)).1,
        };
        let term = (0..negations).try_fold(of_text(config, &plain(words), true, env)?, |term, _| term.negated())?;
        terms = Some(terms.unwrap_or_default().join(Operator::And, term)?);
    }
    Ok(alternatives.join(Operator::Or, terms.unwrap_or_default())?.query)
}
