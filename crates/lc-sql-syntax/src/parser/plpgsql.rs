//! PL/pgSQL: blocks, declarations, and the SQL inside them. `instructions.rs` has the other statements.
//!
//! As in PostgreSQL, an expression is a query without `SELECT`, and reaches to the word that must follow it.

mod instructions;
mod loops;

use std::mem;

use lc_sql_types::{Result, SqlState};

use super::{Parser, builtin};
use crate::ast::plpgsql::{
    Action, Block, Code, Conflict, Declared, Handler, Instruction, Part, Scope, Source, Sql, Target, Variable,
    VariableName,
};
use crate::ast::{Pos, Query, QueryBody, Statement, TypeName, VariableType};
use crate::budget::Reserve;
use crate::lexer::{Kind, Token};
use crate::{DEPTH_MAX, error_at, syntax_error};

/// The state of the parser within a function's body.
#[derive(Default)]
pub(super) struct Progress {
    code: Code,
    scope: Scope,
    /// The number of variables that the caller has declared.
    given: usize,
    /// The enclosing blocks and loops: their labels, and whether they are loops.
    enclosing: Vec<(Option<String>, bool)>,
    /// An offset in the text, and the number of line breaks before it.
    line: (usize, u32),
}

/// Parses the body of a function or of `DO`. `names` are those of the first `count` variables; the function's name
/// qualifies them.
pub fn parse_plpgsql(
    text: &str,
    function: &str,
    names: &[(&str, Variable)],
    count: usize,
    reserve: &mut Reserve,
) -> Result<Code> {
    Parser::run(text, DEPTH_MAX, reserve, |p| {
        p.begin_code(function, names, count);
        while p.eat("#") {
            let conflicts = [
                ("error", Conflict::Error),
                ("use_variable", Conflict::UseVariable),
                ("use_column", Conflict::UseColumn),
            ];
            p.code.code.conflict = p.expect("variable_conflict")?.one_of(&conflicts)?;
        }
        let (line, label) = (p.line(), p.block_label()?);
        let action = p.block(label.as_ref())?;
        p.eat(";");
        Ok(p.end_code(vec![Instruction { line, label, action }]))
    })
}

/// Like [`parse_plpgsql`], for a function in SQL. Each statement becomes an [`Action::Run`].
pub fn parse_sql_function(
    text: &str,
    function: &str,
    names: &[(&str, Variable)],
    count: usize,
    reserve: &mut Reserve,
) -> Result<Code> {
    Parser::run(text, crate::PRINTED_DEPTH_MAX, reserve, |p| {
        p.begin_code(function, names, count);
        p.code.code.conflict = Conflict::UseColumn;
        let mut body = Vec::new();
        while p.kind() != Kind::End {
            if !p.eat(";") {
                let action = Action::Run(Source::Static(p.embedded_statement(&[";"])?), None);
                body.push(Instruction { line: body.len() as u32 + 1, label: None, action });
            }
        }
        Ok(p.end_code(body))
    })
}

fn built_in_type(name: &str) -> VariableType {
    VariableType::Named(TypeName { name: builtin(name, Pos(0)), modifiers: Vec::new(), array: false })
}

impl Parser<'_> {
    fn begin_code(&mut self, function: &str, names: &[(&str, Variable)], count: usize) {
        self.code.given = count;
        names.iter().for_each(|&(name, variable)| self.add_name(name.to_owned(), function, variable));
    }

    fn end_code(&mut self, body: Vec<Instruction>) -> Code {
        Code { body, tables: mem::take(&mut self.tables), ..mem::take(&mut self.code.code) }
    }

    fn line(&mut self) -> u32 {
        let ((from, breaks), offset) = (self.code.line, self.peek(0).offset as usize);
        let passed = self.source.as_bytes().get(from..offset).unwrap_or_default();
        self.code.line = (offset, breaks + passed.iter().map(|byte| u32::from(*byte == b'\n')).sum::<u32>());
        self.code.line.1 + 1
    }

    fn add_name(&mut self, name: String, label: &str, variable: Variable) {
        let Progress { code, scope, .. } = &mut self.code;
        let outer = scope.replace(code.names.len());
        code.names.push(VariableName { name, label: label.to_owned(), variable, outer });
    }

    /// A variable that the statement declares by itself, such as that of a loop.
    fn declare_variable(&mut self, name: String, label: Option<&String>, ty: VariableType) -> Variable {
        let variable = self.code.given + self.code.code.variables.len();
        let declared = Declared {
            ty,
            scope: self.code.scope,
            is_constant: false,
            not_null: false,
            cursor: None,
            is_forward_only: false,
        };
        self.code.code.variables.push(declared);
        self.add_name(name, label.map_or("", |label| label), variable);
        variable
    }

    fn declared(&mut self, variable: Variable) -> Option<&mut Declared> {
        self.code.code.variables.get_mut(variable.checked_sub(self.code.given)?)
    }

    fn find_variable(&self, label: Option<&str>, name: &str) -> Option<Variable> {
        let numbered = name.strip_prefix('$').and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
        let found = self
            .code
            .code
            .visible(self.code.scope)
            .find(|it| it.name == name && label.is_none_or(|label| it.label == label));
        found.map(|it| it.variable).or(numbered.filter(|variable| *variable < self.code.given))
    }

    /// The variable that the next token names.
    fn peek_variable(&self) -> Option<Variable> {
        match self.kind() {
            Kind::QuotedName(index) => self.find_variable(None, &self.tokens.strings[index as usize]),
            _ => self.find_variable(None, crate::lexer::truncate(self.text())),
        }
    }

    /// A name, or `$1`.
    pub(super) fn variable_word(&mut self) -> Result<String> {
        if self.kind() == Kind::Parameter { Ok(self.advance().to_owned()) } else { self.label() }
    }

    fn variable(&mut self) -> Result<Variable> {
        let (pos, name) = (self.pos(), self.variable_word()?);
        self.find_variable(None, &name).ok_or_else(|| syntax_error(format!("\"{name}\" is not a known variable"), pos))
    }

    fn variable_target(&mut self) -> Result<Target> {
        let (pos, parts) = (self.pos(), self.dotted(Self::variable_word)?);
        let qualified = parts.get(1).and_then(|name| self.find_variable(Some(&parts[0]), name));
        let Some((variable, used)) = self
            .find_variable(None, &parts[0])
            .map(|it| (it, 1))
            .filter(|_| qualified.is_none())
            .or(qualified.map(|it| (it, 2)))
        else {
            return Err(syntax_error(format!("\"{}\" is not a known variable", parts.join(".")), pos));
        };
        if self.declared(variable).is_some_and(|it| it.is_constant) {
            let message = format!("variable \"{}\" is declared CONSTANT", parts[used - 1]);
            return Err(error_at(SqlState::ERROR_IN_ASSIGNMENT, message, pos));
        }
        let mut path: Vec<_> = parts.into_iter().skip(used).map(Part::Field).collect();
        while matches!(self.text(), "[" | ".") {
            self.deepen()?;
            if self.advance() == "." {
                path.push(Part::Field(self.label()?));
                continue;
            }
            let subscript = self.expression(&["]"])?;
            self.expect("]")?;
            match path.last_mut() {
                Some(Part::Element(subscripts)) => subscripts.push(subscript),
                _ => path.push(Part::Element(vec![subscript])),
            }
        }
        Ok(Target { variable, path })
    }

    /// The position of the first of these tokens outside parentheses, or else of the statement's end.
    fn find_token(&self, from: usize, wanted: &[&str]) -> usize {
        let mut depth = 0_usize;
        let is_found = |token: &Token| {
            let is_found = depth == 0 && wanted.contains(&token.text) || matches!(token.text, ";" | "");
            match token.text {
                "(" | "[" => depth += 1,
                ")" | "]" => depth = depth.saturating_sub(1),
                _ => {}
            }
            is_found
        };
        let last = self.tokens.list.len() - 1;
        self.tokens.list[from.min(last)..].iter().position(is_found).map_or(last, |ahead| from.min(last) + ahead)
    }

    /// Applies a rule to the tokens before the one at `end`, as if the text ended there.
    fn sql_before(&mut self, end: usize, rule: fn(&mut Self) -> Result<Statement>) -> Result<Sql> {
        let (start, fence) = (self.peek(0).offset as usize, self.tokens.list[end]);
        self.tokens.list[end] = Token { kind: Kind::End, text: "", ..fence };
        // The depth of the SQL does not add to that of the blocks around it.
        let levels = (mem::take(&mut self.depth), mem::take(&mut self.deepest));
        let statement = rule(self);
        (self.tokens.list[end], (self.depth, self.deepest)) = (fence, levels);
        let statement = statement.and_then(|it| self.place_as_of(it)).and_then(|it| self.place_into(it))?;
        if self.at != end {
            return Err(self.unexpected());
        }
        let (text, code) =
            (self.source[start.min(fence.offset as usize)..fence.offset as usize].trim_end(), &mut self.code.code);
        code.may_change_schema |= matches!(statement, Statement::Ddl(_) | Statement::Access(_) | Statement::Do(_));
        code.sql_count += 1;
        Ok(Sql {
            id: code.sql_count - 1,
            statement: Box::new(statement),
            text: text.to_owned(),
            scope: self.code.scope,
        })
    }

    fn embedded_statement(&mut self, terminators: &[&str]) -> Result<Sql> {
        self.sql_before(self.find_token(self.at, terminators), Self::statement)
    }

    fn expression(&mut self, terminators: &[&str]) -> Result<Sql> {
        let end = self.find_token(self.at, terminators);
        if end <= self.at {
            return Err(syntax_error("missing expression", self.pos()));
        }
        self.sql_before(end, |p| {
            let query =
                p.nested(|p| p.select().and_then(|it| p.query_tail(Box::new(Query::new(QueryBody::Select(it))))));
            query.map(Statement::Query)
        })
    }

    fn block_label(&mut self) -> Result<Option<String>> {
        self.after("<<", |p| p.label().and_then(|label| p.expect(">>").map(|_| label)))
    }

    /// Parses a block or loop, after which its variables are out of scope.
    fn enclosed<T>(
        &mut self,
        label: Option<&String>,
        is_loop: bool,
        rule: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let scope = self.code.scope;
        self.code.enclosing.push((label.cloned(), is_loop));
        let inner = rule(self)?;
        self.code.enclosing.pop();
        self.code.scope = scope;
        let pos = self.pos();
        if !self.at_end() && Some(&self.label()?) != label {
            return Err(syntax_error("end label differs from block's label", pos));
        }
        Ok(inner)
    }

    fn block(&mut self, label: Option<&String>) -> Result<Action> {
        self.enclosed(label, false, |p| {
            let (mut variables, has_declarations, first) = (Vec::new(), p.sees("declare"), p.code.code.names.len());
            while has_declarations && !p.sees("begin") {
                if !p.eat("declare") {
                    variables.extend(p.declaration(label, first)?);
                    p.expect(";")?;
                }
            }
            let (body, mut handlers, mut state) = (p.expect("begin")?.instructions()?, Vec::new(), 0);
            if p.eat("exception") {
                [state, _] = ["sqlstate", "sqlerrm"]
                    .map(|name| p.declare_variable(name.to_owned(), None, built_in_type("text")));
                while handlers.is_empty() || p.sees("when") {
                    handlers.push(p.expect("when")?.handler()?);
                }
            }
            p.expect("end").map(|_| Action::Block(Block { variables, body, handlers, state }))
        })
    }

    /// `None` for an alias. The block's names begin at `first`.
    fn declaration(&mut self, label: Option<&String>, first: usize) -> Result<Option<(Variable, Option<Sql>)>> {
        let (pos, name) = (self.pos(), self.label()?);
        let in_scope = std::iter::successors(self.code.scope, |at| self.code.code.names[*at].outer);
        let hidden = in_scope.filter(|at| self.code.code.names[*at].name == name).max();
        if hidden.is_some() {
            self.code.code.shadowing.get_or_insert_with(|| name.clone());
        }
        let is_forward_only = self.sees("no");
        if hidden.is_some_and(|at| at >= first) {
            return Err(syntax_error(format!("duplicate declaration of \"{name}\""), pos));
        } else if self.eat("alias for") {
            let variable = self.variable()?;
            self.add_name(name, label.map_or("", |label| label), variable);
            return Ok(None);
        } else if self.eat_any(&["cursor", "scroll cursor", "no scroll cursor"]) {
            let scope = self.code.scope;
            let parameters = self.optional_tuple(|p| {
                let (name, ty) = (p.label()?, p.variable_type()?);
                Ok(p.declare_variable(name, None, ty))
            })?;
            self.one_of(&[("for", ()), ("is", ())])?;
            let query = Source::Static(self.embedded_statement(&[])?);
            self.code.scope = scope;
            let variable = self.declare_variable(name, label, built_in_type("refcursor"));
            self.declared(variable)
                .into_iter()
                .zip([(parameters, query)])
                .for_each(|(it, cursor)| (it.cursor, it.is_forward_only) = (Some(cursor), is_forward_only));
            return Ok(Some((variable, None)));
        }
        let (is_constant, ty) = (self.eat("constant"), self.variable_type()?);
        self.refuse("for a variable,", &["collate"])?;
        let not_null = self.eat("not null");
        let initial = self.eat_any(&["default", ":=", "="]).then(|| self.expression(&[])).transpose()?;
        if not_null && initial.is_none() {
            let message = format!("variable \"{name}\" must have a default value, since it's declared NOT NULL");
            return Err(error_at(SqlState::NULL_VALUE_NOT_ALLOWED, message, pos));
        }
        let variable = self.declare_variable(name, label, ty);
        self.declared(variable).into_iter().for_each(|it| (it.is_constant, it.not_null) = (is_constant, not_null));
        Ok(Some((variable, initial)))
    }

    fn handler(&mut self) -> Result<Handler> {
        let mut states = Vec::new();
        while states.is_empty() || self.eat("or") {
            match self.unless("others", Self::condition_states)? {
                Some((named, _)) => states.extend(named.into_iter().map(Some)),
                None => states.push(None),
            }
        }
        Ok(Handler { states, body: self.expect("then")?.instructions()? })
    }

    /// `SQLSTATE '22012'` or `division_by_zero`, and that text. A few names stand for several states.
    fn condition_states(&mut self) -> Result<(Vec<SqlState>, String)> {
        let pos = self.pos();
        if let Some(code) = self.after("sqlstate", Self::string)? {
            let state = SqlState::from_code(&code).ok_or_else(|| syntax_error("invalid SQLSTATE code", pos))?;
            return Ok((vec![state], code));
        }
        let name = self.label()?;
        match Vec::from_iter(SqlState::named(&name)) {
            none if none.is_empty() => Err(error_at(
                SqlState::UNDEFINED_OBJECT,
                format!("unrecognized exception condition \"{name}\""),
                Pos(0),
            )),
            states => Ok((states, name)),
        }
    }
}

impl Code {
    /// The names in a scope, innermost first.
    pub fn visible(&self, scope: Scope) -> impl Iterator<Item = &VariableName> {
        std::iter::successors(scope.map(|at| &self.names[at]), |name| name.outer.map(|at| &self.names[at]))
    }
}
