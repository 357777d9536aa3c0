//! `lquery`, which matches a whole path, and `ltxtquery`, which looks for its labels in any place.

use std::fmt;

use super::{LABELS_MAX, check_label, is_label_character};
use crate::scanner::Scanner;
use crate::value::check_depth;
use crate::{Environment, Error, Result, Type};

/// A label with its modifiers: `%` compares words, `@` ignores case, and `*` matches a prefix.
pub(crate) struct Word<'a> {
    text: &'a str,
    modifiers: &'a str,
}

/// One step of an `lquery`.
struct Level<'a> {
    /// Empty for `*`.
    words: Vec<Word<'a>>,
    is_negated: bool,
    /// The least and the most labels, if they are written.
    repeats: Option<(usize, usize)>,
}

pub(crate) struct PathPattern<'a>(Vec<Level<'a>>);

pub(crate) enum WordQuery<'a> {
    Word(Word<'a>),
    Not(Box<WordQuery<'a>>),
    /// `&` or `|`.
    List(char, Vec<WordQuery<'a>>),
}

fn syntax_error(ty: Type) -> Error {
    error!(SYNTAX_ERROR, "{ty} syntax error")
}

impl<'a> Word<'a> {
    fn parse(scanner: &mut Scanner<'a>, ty: Type) -> Result<Word<'a>> {
        let word = Word { text: scanner.take(is_label_character), modifiers: scanner.take(|it| "%@*".contains(it)) };
        check_label(word.text, ty).map(|()| word)
    }

    fn matches(&self, label: &str) -> bool {
        let fold = |text: &str| if self.modifiers.contains('@') { text.to_lowercase() } else { text.to_owned() };
        let (own, label) = (fold(self.text), fold(label));
        let fits = |own: &str, part: &str| part == own || self.modifiers.contains('*') && part.starts_with(own);
        match self.modifiers.contains('%') {
            true => own.split('_').filter(|it| !it.is_empty()).all(|own| label.split('_').any(|part| fits(own, part))),
            false => fits(&own, &label),
        }
    }
}

impl fmt::Display for Word<'_> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}{}", self.text, String::from_iter("%@*".chars().filter(|it| self.modifiers.contains(*it))))
    }
}

impl<'a> Level<'a> {
    fn parse(text: &'a str) -> Result<Level<'a>> {
        let (mut scanner, mut words) = (Scanner(text), Vec::new());
        let is_negated = scanner.eat("!");
        if is_negated || !scanner.eat("*") {
            while words.is_empty() || scanner.eat("|") {
                words.push(Word::parse(&mut scanner, Type::LQUERY)?);
            }
        }
        if scanner.is_done() {
            return Ok(Level { words, is_negated, repeats: None });
        }
        let inner = scanner.0.strip_prefix('{').and_then(|it| it.strip_suffix('}')).filter(|it| !it.is_empty());
        let inner = inner.ok_or_else(|| syntax_error(Type::LQUERY))?;
        let limit = |digits: &str, default| match digits.parse() {
            _ if digits.is_empty() => Ok(default),
            Ok(LABELS_MAX..) => bail!(PROGRAM_LIMIT_EXCEEDED, "lquery limit must be below {LABELS_MAX}"),
            parsed => parsed.map_err(|_| syntax_error(Type::LQUERY)),
        };
        let (low, high) = inner.split_once(',').unwrap_or((inner, inner));
        let repeats = Some((limit(low, 0)?, limit(high, LABELS_MAX)?)).filter(|(low, high)| low <= high);
        Ok(Level { words, is_negated, repeats: Some(repeats.ok_or_else(|| syntax_error(Type::LQUERY))?) })
    }

    fn repeats(&self) -> (usize, usize) {
        self.repeats.unwrap_or(if self.words.is_empty() { (0, LABELS_MAX) } else { (1, 1) })
    }
}

impl<'a> PathPattern<'a> {
    pub fn parse(text: &'a str) -> Result<PathPattern<'a>> {
        if text.matches(['.', '|']).count() >= LABELS_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "number of lquery items exceeds the maximum allowed ({LABELS_MAX})");
        }
        text.split('.').map(Level::parse).collect::<Result<_>>().map(PathPattern)
    }

    /// The path with which all matches begin.
    pub fn prefix(&self) -> String {
        let literal = |level: &Level<'a>| match level.words[..] {
            [Word { text, modifiers: "" }] if !level.is_negated && level.repeats.is_none() => Some(text),
            _ => None,
        };
        Vec::from_iter(self.0.iter().map_while(literal)).join(".")
    }

    /// Keeps track of all numbers of labels that the levels so far can have matched, so it never backtracks.
    pub fn matches(&self, labels: &[&str], env: &dyn Environment) -> Result<bool> {
        let mut reached = Vec::from_iter((0..=labels.len()).map(|count| count == 0));
        for level in &self.0 {
            env.check_interrupt()?;
            let ((low, high), mut earliest, mut latest) = (level.repeats(), 0, None);
            let fits = |label: &str| {
                level.words.is_empty() || level.words.iter().any(|it| it.matches(label)) != level.is_negated
            };
            let reach = |end: usize| {
                if end > 0 && !fits(labels[end - 1]) {
                    earliest = end;
                }
                latest = end.checked_sub(low).filter(|start| reached[*start]).or(latest);
                latest.is_some_and(|start| start >= earliest && end - start <= high)
            };
            reached = (0..=labels.len()).map(reach).collect();
        }
        Ok(reached[labels.len()])
    }
}

impl fmt::Display for PathPattern<'_> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        for (at, Level { words, is_negated, repeats }) in self.0.iter().enumerate() {
            let text = if words.is_empty() {
                "*".to_owned()
            } else {
                Vec::from_iter(words.iter().map(Word::to_string)).join("|")
            };
            write!(f, "{}{}{text}", if at > 0 { "." } else { "" }, if *is_negated { "!" } else { "" })?;
            let shown = |limit, default| if limit == default { String::new() } else { usize::to_string(&limit) };
            match repeats.filter(|it| !words.is_empty() || *it != (0, LABELS_MAX)) {
                Some((low, high)) if low == high => write!(f, "{{{low}}}")?,
                Some((low, high)) => write!(f, "{{{},{}}}", shown(low, 0), shown(high, LABELS_MAX))?,
                None => {}
            }
        }
        Ok(())
    }
}

impl<'a> WordQuery<'a> {
    pub fn parse(text: &'a str) -> Result<WordQuery<'a>> {
        let mut scanner = Scanner(text);
        let query = WordQuery::list(&mut scanner, '|', 0)?;
        if scanner.is_done() { Ok(query) } else { Err(syntax_error(Type::LTXTQUERY)) }
    }

    fn list(scanner: &mut Scanner<'a>, operator: char, depth: usize) -> Result<WordQuery<'a>> {
        let mut terms = Vec::new();
        while terms.is_empty() || scanner.skip_spaces().eat(operator.encode_utf8(&mut [0])) {
            terms.push(if operator == '|' {
                WordQuery::list(scanner, '&', depth)
            } else {
                WordQuery::term(scanner, depth)
            }?);
        }
        Ok(if terms.len() == 1 { terms.remove(0) } else { WordQuery::List(operator, terms) })
    }

    fn term(scanner: &mut Scanner<'a>, depth: usize) -> Result<WordQuery<'a>> {
        check_depth(depth)?;
        if scanner.skip_spaces().eat("!") {
            return Ok(WordQuery::Not(WordQuery::term(scanner, depth + 2)?.into()));
        } else if !scanner.eat("(") {
            return Word::parse(scanner, Type::LTXTQUERY).map(WordQuery::Word);
        }
        let inner = WordQuery::list(scanner, '|', depth + 1)?;
        if scanner.eat(")") { Ok(inner) } else { Err(syntax_error(Type::LTXTQUERY)) }
    }

    pub fn matches(&self, labels: &[&str]) -> bool {
        match self {
            WordQuery::Word(word) => labels.iter().any(|label| word.matches(label)),
            WordQuery::Not(inner) => !inner.matches(labels),
            WordQuery::List('&', terms) => terms.iter().all(|term| term.matches(labels)),
            WordQuery::List(_, terms) => terms.iter().any(|term| term.matches(labels)),
        }
    }
}

impl fmt::Display for WordQuery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            WordQuery::Word(word) => word.fmt(f),
            WordQuery::Not(inner) if matches!(**inner, WordQuery::Word(_)) => write!(f, "!{inner}"),
            WordQuery::Not(inner) => write!(f, "!( {inner} )"),
            WordQuery::List(operator, terms) => terms.iter().enumerate().try_for_each(|(at, term)| {
                (at > 0).then(|| write!(f, " {operator} ")).transpose()?;
                if matches!(term, WordQuery::List('|', _)) { write!(f, "( {term} )") } else { term.fmt(f) }
            }),
        }
    }
}
