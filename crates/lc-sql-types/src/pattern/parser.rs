//! Parses a regular expression in the advanced, extended, basic or literal syntax.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::char_set::{CharSet, Class};
use super::escape::{Escape, bracket, escape, invalid_escape};
use super::options::{Flavor, Options};
use super::syntax::{Constraint, Count, Kind, Lookaround, Node, Preference, Syntax};
use super::{invalid, too_complex};
use crate::Result;
use crate::scanner::Scanner;

const PATTERN_BYTES_MAX: usize = 64 << 10;
/// Everything that walks the tree recurses once for each level of parentheses.
const NESTING_MAX: usize = 250;

pub(super) fn parse(pattern: &str, mut options: Options) -> Result<Syntax> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(too_complex());
    }
    let mut rest = Scanner(pattern);
    options.read_prefixes(&mut rest)?;
    let mut parser = Parser {
        rest,
        options,
        sets: BTreeMap::new(),
        groups: Vec::new(),
        lookarounds: Vec::new(),
        depth: 0,
        is_in_lookaround: false,
    };
    let root = parser.choice()?;
    let mut sets: Vec<_> = parser.sets.into_iter().collect();
    sets.sort_by_key(|(_, index)| *index);
    sets.iter_mut().for_each(|(set, _)| set.is_ascii = options.is_ascii);
    Ok(Syntax {
        root,
        sets: sets.into_iter().map(|(set, _)| set).collect(),
        groups: parser.groups.into_iter().flatten().collect(),
        lookarounds: parser.lookarounds,
        options,
    })
}

struct Parser<'a> {
    rest: Scanner<'a>,
    options: Options,
    /// Each distinct set, with its index.
    sets: BTreeMap<CharSet, u32>,
    /// `None` for a group that is still open.
    groups: Vec<Option<Rc<Node>>>,
    lookarounds: Vec<Lookaround>,
    depth: usize,
    is_in_lookaround: bool,
}

/// Something that a sequence consists of, before its quantifier is read.
enum Atom {
    Node(Node),
    /// It takes no quantifier.
    Constraint(Constraint),
    BackReference(usize),
}

impl Parser<'_> {
    fn choice(&mut self) -> Result<Node> {
        let mut branches = vec![self.sequence()?];
        while self.rest.eat("|") {
            branches.push(self.sequence()?);
        }
        Ok(if branches.len() == 1 { branches.remove(0) } else { Node::choice(branches) })
    }

    fn sequence(&mut self) -> Result<Node> {
        let mut items = Vec::new();
        while !self.at_sequence_end() {
            let atom = match self.options.flavor {
                Flavor::Advanced | Flavor::Extended => self.extended_atom()?,
                Flavor::Basic => self.basic_atom(&items)?,
                Flavor::Literal => self.next_character()?,
            };
            items.push(self.quantified(atom)?);
        }
        Ok(Node::sequence(items))
    }

    fn at_sequence_end(&mut self) -> bool {
        self.skip_ignored();
        let rest = self.rest.0;
        match self.options.flavor {
            _ if rest.is_empty() => true,
            Flavor::Advanced | Flavor::Extended => rest.starts_with('|') || (self.depth > 0 && rest.starts_with(')')),
            Flavor::Basic => self.depth > 0 && rest.starts_with("\\)"),
            Flavor::Literal => false,
        }
    }

    /// Skips the white space and comments of the expanded syntax.
    fn skip_spaces(&mut self) {
        while self.options.is_expanded {
            self.rest.take(|next| Class::Space.contains(next));
            if !self.rest.eat("#") {
                break;
            }
            self.rest.take(|next| next != '\n');
        }
    }

    fn skip_ignored(&mut self) {
        self.skip_spaces();
        while self.eat_advanced("(?#") {
            self.rest.take(|next| next != ')');
            self.rest.advance();
            self.skip_spaces();
        }
    }

    fn eat_advanced(&mut self, prefix: &str) -> bool {
        self.options.flavor == Flavor::Advanced && self.rest.eat(prefix)
    }

    fn extended_atom(&mut self) -> Result<Atom> {
        if self.quantifier()?.is_some() {
            return Err(invalid("quantifier operand invalid"));
        } else if self.eat_advanced(")") {
            return Err(invalid("parentheses () not balanced"));
        } else if self.eat_advanced("(?") {
            return self.special_group();
        } else if self.rest.eat("(") {
            return self.group();
        } else if !self.eat_advanced("\\") {
            return self.common_atom();
        }
        Ok(match escape(&mut self.rest, self.groups.len())? {
            Escape::Character(code) => self.character(code),
            Escape::Class(class, wants_members) => {
                let mut set = CharSet::default();
                set.add_class(class, wants_members);
                self.set(set.finish(false))
            }
            Escape::Constraint(constraint) => Atom::Constraint(constraint),
            Escape::BackReference(group) => Atom::BackReference(group),
        })
    }

    /// In the basic syntax, `^`, `$` and `*` are special only in some places.
    fn basic_atom(&mut self, before: &[Node]) -> Result<Atom> {
        let is_caret =
            |node: &Node| matches!(node.kind, Kind::Constraint(constraint) if constraint == self.anchors().0);
        let is_plain_star = self.rest.0.starts_with('*') && before.iter().all(is_caret);
        if is_plain_star || (self.rest.0.starts_with('^') && !before.is_empty()) {
            return self.next_character();
        } else if self.quantifier()?.is_some() {
            return Err(invalid("quantifier operand invalid"));
        } else if self.rest.eat("$") {
            let is_last = self.at_sequence_end();
            return Ok(if is_last { Atom::Constraint(self.anchors().1) } else { self.character('$'.into()) });
        }
        let mut after = self.rest;
        let Some(special @ ('(' | ')' | '<' | '>' | '1'..='9')) = after.eat("\\").then(|| after.advance()).flatten()
        else {
            return self.common_atom();
        };
        self.rest = after;
        match special {
            '(' => self.group(),
            ')' => Err(invalid("parentheses () not balanced")),
            '<' => Ok(Atom::Constraint(Constraint::WordStart)),
            '>' => Ok(Atom::Constraint(Constraint::WordEnd)),
            digit => Ok(Atom::BackReference(digit as usize - '0' as usize)),
        }
    }

    fn common_atom(&mut self) -> Result<Atom> {
        let (start, end) = self.anchors();
        let constraints =
            [("^", start), ("$", end), ("[[:<:]]", Constraint::WordStart), ("[[:>:]]", Constraint::WordEnd)];
        if let Some((_, constraint)) = constraints.into_iter().find(|(text, _)| self.rest.eat(text)) {
            Ok(Atom::Constraint(constraint))
        } else if self.rest.eat("[") {
            bracket(&mut self.rest, self.options, self.groups.len()).map(|set| self.set(set))
        } else if self.rest.eat(".") {
            let mut excluded = CharSet::default();
            if self.options.stays_in_line {
                excluded.add_range('\n'.into(), '\n'.into(), Options::default());
            }
            Ok(self.set(excluded.finish(true)))
        } else {
            self.rest.eat("\\");
            self.next_character()
        }
    }

    /// What `^` and `$` mean.
    fn anchors(&self) -> (Constraint, Constraint) {
        match self.options.anchors_lines {
            true => (Constraint::LineStart, Constraint::LineEnd),
            false => (Constraint::TextStart, Constraint::TextEnd),
        }
    }

    fn next_character(&mut self) -> Result<Atom> {
        self.rest.advance().map(|next| self.character(next.into())).ok_or_else(invalid_escape)
    }

    fn character(&mut self, code: u32) -> Atom {
        let mut set = CharSet::default();
        set.add_range(code, code, self.options);
        self.set(set.finish(false))
    }

    fn set(&mut self, set: CharSet) -> Atom {
        let next = self.sets.len() as u32;
        Atom::Node(Node::leaf(Kind::Set(*self.sets.entry(set).or_insert(next))))
    }

    /// Reads what follows `(`. Parentheses in a lookaround do not capture.
    fn group(&mut self) -> Result<Atom> {
        if self.is_in_lookaround {
            return self.parenthesized().map(Atom::Node);
        }
        self.groups.push(None);
        let number = self.groups.len();
        let body = Rc::new(self.parenthesized()?);
        self.groups[number - 1] = Some(body.clone());
        Ok(Atom::Node(Node::group(number, body)))
    }

    /// Reads what follows `(?`.
    fn special_group(&mut self) -> Result<Atom> {
        if self.rest.eat(":") {
            return self.parenthesized().map(Atom::Node);
        }
        let is_ahead = !self.rest.eat("<");
        let Some(sign @ ('=' | '!')) = self.rest.advance() else { return Err(invalid("quantifier operand invalid")) };
        let was_in_lookaround = std::mem::replace(&mut self.is_in_lookaround, true);
        let body = self.parenthesized()?;
        self.is_in_lookaround = was_in_lookaround;
        let index = u16::try_from(self.lookarounds.len()).map_err(|_| too_complex())?;
        self.lookarounds.push(Lookaround { is_ahead, body });
        Ok(Atom::Constraint(Constraint::Lookaround { index, must_match: sign == '=' }))
    }

    fn parenthesized(&mut self) -> Result<Node> {
        if self.depth == NESTING_MAX {
            return Err(too_complex());
        }
        self.depth += 1;
        let body = self.choice()?;
        self.depth -= 1;
        let is_closed = self.rest.eat(")") || self.rest.eat("\\)");
        if is_closed { Ok(body) } else { Err(invalid("parentheses () not balanced")) }
    }

    fn quantified(&mut self, atom: Atom) -> Result<Node> {
        let quantifier = if matches!(atom, Atom::Constraint(_)) { None } else { self.quantifier()? };
        let (count, preference) = quantifier.unwrap_or((Count::ONCE, None));
        Ok(match atom {
            Atom::Constraint(constraint) => Node::leaf(Kind::Constraint(constraint)),
            Atom::BackReference(group)
                if self.is_in_lookaround || self.groups.get(group - 1).is_none_or(Option::is_none) =>
            {
                return Err(invalid("invalid backreference number"));
            }
            _ if count.max == Some(0) => Node::sequence(Vec::new()),
            Atom::BackReference(group) => Node::back_reference(group, count, preference),
            Atom::Node(node) if count == Count::ONCE && preference.is_none() => node,
            Atom::Node(node) => Node::repeat(node, count, preference),
        })
    }

    /// Reads a quantifier if one comes next. `{m}` has no preference of its own.
    fn quantifier(&mut self) -> Result<Option<(Count, Option<Preference>)>> {
        self.skip_ignored();
        let flavor = self.options.flavor;
        let (count, has_preference) = match flavor {
            Flavor::Literal => return Ok(None),
            _ if self.rest.eat("*") => (Count { min: 0, max: None }, true),
            Flavor::Basic if self.rest.eat("\\{") => self.bounds("\\}")?,
            Flavor::Basic => return Ok(None),
            _ if self.rest.eat("+") => (Count { min: 1, max: None }, true),
            _ if self.rest.eat("?") => (Count { min: 0, max: Some(1) }, true),
            _ if self.eat_brace_before_digit() => self.bounds("}")?,
            _ => return Ok(None),
        };
        let preference = if self.eat_advanced("?") { Preference::Shortest } else { Preference::Longest };
        Ok(Some((count, has_preference.then_some(preference))))
    }

    fn eat_brace_before_digit(&mut self) -> bool {
        let start = self.rest;
        if self.rest.eat("{") && self.peek_digit().is_some() {
            return true;
        }
        self.rest = start;
        false
    }

    /// The count between braces, and whether it has a comma.
    fn bounds(&mut self, end: &str) -> Result<(Count, bool)> {
        let min = self.number()?.unwrap_or(0);
        let has_comma = self.rest.eat(",");
        let max = if has_comma { self.number()? } else { Some(min) };
        if self.rest.is_done() {
            return Err(invalid("braces {} not balanced"));
        } else if max.is_some_and(|max| max < min) || !self.rest.eat(end) {
            return Err(invalid("invalid repetition count(s)"));
        }
        Ok((Count { min, max }, has_comma))
    }

    fn number(&mut self) -> Result<Option<u8>> {
        let mut number = None;
        while let Some(digit) = self.peek_digit() {
            self.rest.advance();
            let longer = u8::try_from(u32::from(number.unwrap_or(0)) * 10 + digit);
            number = Some(longer.map_err(|_| invalid("invalid repetition count(s)"))?);
        }
        Ok(number)
    }

    fn peek_digit(&mut self) -> Option<u32> {
        self.skip_spaces();
        self.rest.peek()?.to_digit(10)
    }
}
