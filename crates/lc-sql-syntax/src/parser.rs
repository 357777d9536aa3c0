//! Recursive descent over the tokens. This file has the steps that all rules share.
//!
//! A *phrase* is tokens in lower case with spaces between them, such as `"if not exists"`.

mod access;
mod alter;
mod call;
mod code;
mod ddl;
mod dml;
mod expr;
mod grouping;
mod partitioning;
mod plpgsql;
mod query;
mod regions;
mod statement;
mod table;
mod type_name;

use std::mem;

use lc_sql_types::keyword::Usage;
use lc_sql_types::{Error, Result, SqlState};

use crate::ast::{AsOf, Ident, Name, Pos};
use crate::budget::{Budget, Reserve};
use crate::lexer::{self, Kind, NEAR_BYTES_MAX, Token, Tokens};
use crate::{DEPTH_MAX, Script, syntax_error, unsupported};
pub use plpgsql::{parse_plpgsql, parse_sql_function};

pub(crate) struct Parser<'a> {
    source: &'a str,
    tokens: Tokens<'a>,
    budget: Budget<'a>,
    at: usize,
    /// The level of the subtree that is being parsed, and that of its lowest leaf so far.
    depth: usize,
    deepest: usize,
    depth_max: usize,
    /// The entries of the grouping sets that were built.
    expanded: usize,
    truncated: Vec<(String, String)>,
    /// These two describe the current statement.
    tables: Vec<String>,
    ctes: Vec<String>,
    as_of: Option<(AsOf, Pos)>,
    /// The table of a `SELECT … INTO`, and whether it is temporary.
    into: Option<(Name, bool)>,
    code: plpgsql::Progress,
}

impl<'a> Parser<'a> {
    /// Applies a rule that must consume the whole text.
    pub(crate) fn run<T>(
        source: &str,
        depth_max: usize,
        reserve: &mut Reserve,
        rule: impl FnOnce(&mut Parser) -> Result<T>,
    ) -> Result<T> {
        let mut budget = Budget::new(reserve);
        // The text is copied twice: in lower case, and into the tree's names and strings.
        budget.add_scratch(source.len())?;
        budget.add_tree(source.len())?;
        let lower = source.to_ascii_lowercase();
        let mut parser = Parser {
            source,
            tokens: lexer::tokenize(source, &lower, &mut budget)?,
            budget,
            at: 0,
            depth: 0,
            deepest: 0,
            depth_max,
            expanded: 0,
            truncated: Vec::new(),
            tables: Vec::new(),
            ctes: Vec::new(),
            as_of: None,
            into: None,
            code: plpgsql::Progress::default(),
        };
        let tree = rule(&mut parser)?;
        if parser.kind() == Kind::End { Ok(tree) } else { Err(parser.unexpected()) }
    }

    pub(crate) fn script(&mut self) -> Result<Script> {
        let (mut statements, mut tables) = (Vec::new(), Vec::new());
        while self.kind() != Kind::End {
            if !self.eat(";") {
                let start = self.peek(0).offset as usize;
                let statement = self.statement()?;
                let statement = self.place_as_of(statement)?;
                statements.push((self.place_into(statement)?, start..self.consumed_bytes()));
                if let Some((crate::ast::Statement::Do(body), _)) = statements.last() {
                    self.tables.extend(
                        parse_plpgsql(body, "", &[("found", 0)], 1, &mut |bytes| self.budget.add_scratch(bytes))
                            .into_iter()
                            .flat_map(|code| code.tables),
                    );
                }
                tables.push(mem::take(&mut self.tables));
                if !self.at_end() {
                    return Err(self.unexpected());
                }
            }
        }
        let (ctes, truncated) = (mem::take(&mut self.ctes), mem::take(&mut self.truncated));
        Ok(Script { statements, tables, ctes, truncated, tree_bytes: self.budget.tree_bytes })
    }

    fn consumed_bytes(&self) -> usize {
        self.tokens.list[..self.at].last().map_or(0, |token| token.offset as usize + token.text.len())
    }

    fn peek(&self, ahead: usize) -> &Token<'a> {
        &self.tokens.list[(self.at + ahead).min(self.tokens.list.len() - 1)]
    }

    fn text(&self) -> &'a str {
        self.peek(0).text
    }

    fn kind(&self) -> Kind {
        self.peek(0).kind
    }

    fn pos(&self) -> Pos {
        self.peek(0).pos
    }

    fn at_end(&self) -> bool {
        matches!(self.text(), ";" | "")
    }

    fn advance(&mut self) -> &'a str {
        let text = self.text();
        self.at += 1;
        text
    }

    /// Skips a token that the caller has recognized.
    fn skip(&mut self) -> &mut Self {
        self.at += 1;
        self
    }

    /// The number of tokens in the phrase, if it comes next.
    #[inline]
    fn matching(&self, mut phrase: &str) -> Option<usize> {
        if self.text().as_bytes().first() != phrase.as_bytes().first() {
            return None;
        }
        let mut count = 0;
        loop {
            phrase = phrase.strip_prefix(self.peek(count).text)?;
            count += 1;
            if phrase.is_empty() {
                return Some(count);
            }
            phrase = phrase.strip_prefix(' ')?;
        }
    }

    fn sees(&self, phrase: &str) -> bool {
        self.matching(phrase).is_some()
    }

    fn eat(&mut self, phrase: &str) -> bool {
        self.matching(phrase).map(|count| self.at += count).is_some()
    }

    fn eat_any(&mut self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.eat(phrase))
    }

    /// Consumes the phrase, or fails at its first token that is missing.
    fn expect(&mut self, phrase: &str) -> Result<&mut Self> {
        if self.eat(phrase) || phrase.split(' ').all(|word| self.eat(word)) { Ok(self) } else { Err(self.unexpected()) }
    }

    /// Consumes the first phrase that matches.
    fn choose<T: Copy>(&mut self, choices: &[(&str, T)]) -> Option<T> {
        choices.iter().find(|(phrase, _)| self.eat(phrase)).map(|&(_, value)| value)
    }

    fn one_of<T: Copy>(&mut self, choices: &[(&str, T)]) -> Result<T> {
        self.choose(choices).ok_or_else(|| {
            let shared =
                |phrase: &str| phrase.split(' ').zip(0..).take_while(|&(word, i)| self.peek(i).text == word).count();
            self.at += choices.iter().map(|(phrase, _)| shared(phrase)).max().unwrap_or(0);
            self.unexpected()
        })
    }

    fn unexpected(&self) -> Error {
        let token = self.peek(0);
        match lexer::prefix(&self.source[token.offset as usize..], token.text.len().min(NEAR_BYTES_MAX)) {
            "" => syntax_error("syntax error at end of input", token.pos),
            near => syntax_error(format!("syntax error at or near \"{near}\""), token.pos),
        }
    }

    /// Fails if one of the phrases comes next: PostgreSQL accepts them here, after the words in `context`.
    fn refuse(&self, context: &str, phrases: &[&str]) -> Result<()> {
        let Some(phrase) = phrases.iter().find(|phrase| self.sees(phrase)) else { return Ok(()) };
        let feature = format!("{context} {}", phrase.trim_end_matches(" (").to_ascii_uppercase());
        let error = unsupported(feature.trim_start(), self.pos());
        Err(match *phrase {
            "inherits" | "inherit" => error.with_hint("Use a partitioned table, or a view with UNION ALL."),
            "rule" => error.with_hint("Use a trigger."),
            "foreign data wrapper" | "foreign table" | "server" => error.with_hint("Load the rows with COPY."),
            _ => error,
        })
    }

    /// Parses a subtree. Every cycle of rules passes through here.
    fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let siblings = mem::replace(&mut self.deepest, self.depth);
        self.depth += 1;
        self.deepen()?;
        let tree = rule(self);
        self.depth -= 1;
        self.deepest = self.deepest.max(siblings);
        tree
    }

    /// Accounts for a new node above the current subtree. Loops build such chains, but all later passes recurse.
    fn deepen(&mut self) -> Result<()> {
        self.deepest += 1;
        if self.deepest > self.depth_max {
            let message = format!("statement is nested more than {DEPTH_MAX} levels deep");
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message));
        }
        Ok(())
    }

    /// An optional clause that begins with the phrase.
    fn after<T>(&mut self, phrase: &str, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        self.eat(phrase).then(|| rule(self)).transpose()
    }

    /// `None` for the phrase, otherwise the result of the rule.
    fn unless<T>(&mut self, phrase: &str, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        (!self.eat(phrase)).then(|| rule(self)).transpose()
    }

    fn list<T>(&mut self, mut rule: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![rule(self)?];
        while self.eat(",") {
            items.push(rule(self)?);
        }
        Ok(items)
    }

    fn list_after<T>(&mut self, phrase: &str, rule: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.eat(phrase) { self.list(rule) } else { Ok(Vec::new()) }
    }

    /// An optional `ORDER BY`, `GROUP BY` or `PARTITION BY`.
    fn list_by<T>(&mut self, word: &str, rule: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.eat(word) { self.expect("by")?.list(rule) } else { Ok(Vec::new()) }
    }

    fn parens<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let inner = rule(self.expect("(")?)?;
        self.expect(")")?;
        Ok(inner)
    }

    /// A list in parentheses.
    fn tuple<T>(&mut self, rule: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.parens(|p| p.list(rule))
    }

    fn optional_tuple<T>(&mut self, rule: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.sees("(") { self.tuple(rule) } else { Ok(Vec::new()) }
    }

    /// A name that may be any keyword.
    fn label(&mut self) -> Result<String> {
        let mut name = match self.kind() {
            Kind::Word(_) => self.advance().to_owned(),
            Kind::QuotedName(index) => mem::take(&mut self.skip().tokens.strings[index as usize]),
            _ => return Err(self.unexpected()),
        };
        let kept = lexer::truncate(&name).len();
        if kept < name.len() {
            self.truncated.push((name.clone(), name[..kept].to_owned()));
            name.truncate(kept);
        }
        Ok(name)
    }

    fn sees_identifier(&self) -> bool {
        matches!(self.kind(), Kind::Word(Usage::Anywhere | Usage::Column) | Kind::QuotedName(_))
    }

    fn identifier(&mut self) -> Result<String> {
        if self.sees_identifier() { self.label() } else { Err(self.unexpected()) }
    }

    fn ident(&mut self) -> Result<Ident> {
        Ok(Ident { pos: self.pos(), name: self.identifier()? })
    }

    /// The first part of a dotted name, and those that follow. A final `.*` is left to the caller.
    fn dotted(&mut self, first: fn(&mut Self) -> Result<String>) -> Result<Vec<String>> {
        let mut parts = vec![first(self)?];
        while self.sees(".") && self.peek(1).text != "*" {
            parts.push(self.skip().label()?);
        }
        Ok(parts)
    }

    fn name(&mut self) -> Result<Name> {
        let pos = self.pos();
        name_from(self.dotted(Self::identifier)?, pos)
    }

    fn table_name(&mut self) -> Result<Name> {
        self.name().inspect(|table| self.tables.push(table.name.clone()))
    }

    /// A table's name, with or without its partitions.
    fn relation(&mut self) -> Result<Name> {
        if self.eat("only") {
            let name = if self.sees("(") { self.parens(Self::table_name) } else { self.table_name() }?;
            return Ok(Name { is_only: true, ..name });
        }
        let name = self.table_name()?;
        self.eat("*");
        Ok(name)
    }

    fn sees_string(&self) -> bool {
        matches!(self.kind(), Kind::String(_))
    }

    fn string(&mut self) -> Result<String> {
        let Kind::String(index) = self.kind() else { return Err(self.unexpected()) };
        Ok(mem::take(&mut self.skip().tokens.strings[index as usize]))
    }

    fn sees_number(&self) -> bool {
        self.kind() == Kind::Number || matches!(self.text(), "+" | "-")
    }

    fn signed_number(&mut self) -> Result<String> {
        let sign = self.choose(&[("-", "-"), ("+", "")]).unwrap_or("");
        if self.kind() == Kind::Number { Ok(format!("{sign}{}", self.advance())) } else { Err(self.unexpected()) }
    }

    fn unsigned(&mut self) -> Result<i32> {
        let number = self.text().parse().map_err(|_| self.unexpected())?;
        self.skip();
        Ok(number)
    }

    fn signed(&mut self) -> Result<i32> {
        Ok(self.choose(&[("-", -1), ("+", 1)]).unwrap_or(1) * self.unsigned()?)
    }
}

pub(crate) fn name_from(mut parts: Vec<String>, pos: Pos) -> Result<Name> {
    if parts.len() > 3 {
        return Err(syntax_error(format!("improper qualified name (too many dotted names): {}", parts.join(".")), pos));
    }
    Ok(Name { name: parts.pop().unwrap_or_default(), schema: parts.pop(), database: parts.pop(), pos, is_only: false })
}

fn builtin(name: &str, pos: Pos) -> Name {
    Name { pos, ..Name::new(Some("pg_catalog"), name) }
}
