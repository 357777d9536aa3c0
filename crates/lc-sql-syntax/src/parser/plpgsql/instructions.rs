//! The statements of PL/pgSQL, other than blocks and loops.

use lc_sql_types::Result;

use super::built_in_type;
use crate::ast::plpgsql::{Action, Instruction, Into, Raise, Source, Sql};
use crate::ast::{Expr, ExprKind, QueryBody, SelectItem, Statement};
use crate::lexer::Kind;
use crate::parser::Parser;
use crate::syntax_error;

const LEVELS: [&str; 5] = ["debug", "log", "info", "notice", "warning"];
const RAISE_OPTIONS: [&str; 9] =
    ["errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema"];
const CURRENT_ITEMS: [&str; 2] = ["row_count", "pg_context"];
#[rustfmt::skip]
const STACKED_ITEMS: [&str; 10] = [
    "returned_sqlstate", "message_text", "pg_exception_detail", "pg_exception_hint", "pg_exception_context",
    "column_name", "constraint_name", "pg_datatype_name", "table_name", "schema_name",
];

impl Parser<'_> {
    pub(super) fn instructions(&mut self) -> Result<Vec<Instruction>> {
        let mut all = Vec::new();
        while !matches!(self.text(), "end" | "exception" | "when" | "else" | "elsif" | "elseif" | "") {
            let label = self.block_label()?;
            let (line, action) = (self.line(), self.nested(|p| p.instruction(label.as_ref()))?);
            all.push(Instruction { line, label, action });
            self.expect(";")?;
        }
        Ok(all)
    }

    fn instruction(&mut self, label: Option<&String>) -> Result<Action> {
        let is_assignment = matches!(self.peek(1).text, ":=" | "=" | "[" | ".") && self.kind() != Kind::Number;
        Ok(match self.text() {
            "declare" | "begin" => self.block(label)?,
            "loop" | "while" | "for" | "foreach" if !is_assignment => self.repetition(label)?,
            _ if label.is_some() => return Err(self.unexpected()),
            _ if is_assignment && (self.peek_variable().is_some() || self.peek(1).text != "[") => {
                let target = self.variable_target()?;
                self.one_of(&[(":=", ()), ("=", ())])?;
                Action::Assign(target, self.expression(&[])?)
            }
            "if" => self.skip().if_statement()?,
            "case" => self.skip().case_statement()?,
            "exit" | "continue" => self.exit()?,
            "return" if self.eat("return next") => Action::ReturnNext(self.optional_expression()?),
            "return" if self.eat("return query") => Action::ReturnQuery(self.row_source(&[])?),
            "return" => Action::Return(self.skip().optional_expression()?),
            "raise" => Action::Raise(self.skip().raise()?),
            "assert" => Action::Assert(self.skip().expression(&[","])?, self.after(",", |p| p.expression(&[]))?),
            "perform" => {
                self.tokens.list[self.at].text = "select";
                Action::Perform(self.embedded_statement(&[])?)
            }
            "execute" => self.execute()?,
            "get" => self.skip().diagnostics()?,
            "open" | "fetch" | "move" | "close" => self.cursor_statement()?,
            "null" => self.expect("null").map(|_| Action::Null)?,
            "commit" | "rollback" => {
                self.skip().eat_any(&["and chain", "and no chain"]);
                Action::EndTransaction
            }
            _ => self.sql_statement()?,
        })
    }

    fn optional_expression(&mut self) -> Result<Option<Sql>> {
        (!self.at_end()).then(|| self.expression(&[])).transpose()
    }

    fn if_statement(&mut self) -> Result<Action> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.eat_any(&["elsif", "elseif"]) {
            branches.push((self.expression(&["then"])?, self.expect("then")?.instructions()?));
        }
        let otherwise = self.after("else", Self::instructions)?.unwrap_or_default();
        self.expect("end if").map(|_| Action::If(branches, otherwise))
    }

    fn case_statement(&mut self) -> Result<Action> {
        let (scope, name) = (self.code.scope, format!("case operand {}", self.code.code.variables.len()));
        let operand = (!self.sees("when")).then(|| self.expression(&["when"])).transpose()?;
        let operand = operand.map(|sql| (self.declare_variable(name.clone(), None, built_in_type("any")), sql));
        let mut branches = Vec::new();
        while branches.is_empty() || self.sees("when") {
            let mut condition = self.expect("when")?.expression(&["then"])?;
            if let (Some(_), Statement::Query(query)) = (&operand, &mut *condition.statement)
                && let QueryBody::Select(select) = &mut query.body
            {
                let (operand, list) = (Expr::new(ExprKind::Column(vec![name.clone()])), select.items.drain(..));
                let test = ExprKind::InList {
                    operand: Box::new(operand),
                    list: list.map(|it| it.expr).collect(),
                    negated: false,
                };
                select.items.push(SelectItem { expr: Expr::new(test), alias: None });
            }
            branches.push((condition, self.expect("then")?.instructions()?));
        }
        let otherwise = self.after("else", Self::instructions)?;
        self.code.scope = scope;
        self.expect("end case").map(|_| Action::Case { operand, branches, otherwise })
    }

    fn raise(&mut self) -> Result<Raise> {
        let (pos, mut raise) = (self.pos(), Raise::default());
        if self.at_end() {
            return Ok(raise);
        } else if !self.eat("exception") {
            raise.level = self.choose(&LEVELS.map(|level| (level, level)));
        }
        if self.sees_string() {
            let format = self.string()?;
            while self.eat(",") {
                raise.arguments.push(self.expression(&[",", "using"])?);
            }
            let places = format.replace("%%", "").matches('%').count();
            if places != raise.arguments.len() {
                let amount = if places > raise.arguments.len() { "few" } else { "many" };
                return Err(syntax_error(format!("too {amount} parameters specified for RAISE"), pos));
            }
            raise.format = Some(format);
        } else if !self.sees("using") {
            raise.state = self.condition_states().map(|(states, text)| Some((states[0], text)))?;
        }
        raise.options = self.list_after("using", |p| {
            let name = p.one_of(&RAISE_OPTIONS.map(|name| (name, name)))?;
            p.one_of(&[("=", ()), (":=", ())])?;
            Ok((name, p.expression(&[","])?))
        })?;
        Ok(raise)
    }

    fn diagnostics(&mut self) -> Result<Action> {
        let known = if !self.eat("current") && self.eat("stacked") { &STACKED_ITEMS[..] } else { &CURRENT_ITEMS[..] };
        let known = Vec::from_iter(known.iter().map(|name| (*name, *name)));
        let items = self.expect("diagnostics")?.list(|p| {
            let target = p.variable_target()?;
            p.one_of(&[("=", ()), (":=", ())])?;
            Ok((target, p.one_of(&known)?))
        });
        items.map(Action::Diagnostics)
    }

    fn targets_of_row(&mut self) -> Result<Into> {
        Ok(Into { is_strict: self.eat("strict"), targets: self.list(Self::variable_target)? })
    }

    /// A statement, or `EXECUTE` with its arguments.
    pub(super) fn row_source(&mut self, terminators: &[&str]) -> Result<Source> {
        if !self.eat("execute") {
            return self.embedded_statement(terminators).map(Source::Static);
        }
        self.code.code.may_change_schema = true;
        let text = self.expression(&[terminators, &["using"]].concat())?;
        Ok(Source::Dynamic(text, self.dynamic_arguments(terminators)?))
    }

    fn dynamic_arguments(&mut self, terminators: &[&str]) -> Result<Vec<Sql>> {
        let terminators = [terminators, &[","]].concat();
        Ok(self.after("using", |p| p.list(|p| p.expression(&terminators)))?.unwrap_or_default())
    }

    fn execute(&mut self) -> Result<Action> {
        let (mut source, into) = (self.row_source(&["into"])?, self.after("into", Self::targets_of_row)?);
        if let Source::Dynamic(_, arguments) = &mut source {
            arguments.extend(self.dynamic_arguments(&[])?);
        }
        Ok(Action::Run(source, into))
    }

    /// `INTO` can stand almost anywhere. Its tokens are moved to the front, where the statement's parser does not see them.
    fn sql_statement(&mut self) -> Result<Action> {
        let (start, end) = (self.at, self.find_token(self.at, &[]));
        let is_clause = |at: &usize| {
            self.tokens.list[*at].text == "into"
                && !matches!(self.tokens.list[at - 1].text, "insert" | "merge" | "as" | ".")
        };
        let Some(first) = (start + 1..end).find(is_clause).filter(|_| !self.sees("restore")) else {
            return Ok(Action::Run(Source::Static(self.embedded_statement(&[])?), None));
        };
        self.at = first + 1;
        let (into, length) = (self.targets_of_row()?, self.at.min(end) - first);
        self.tokens.list[start..first + length].rotate_right(length);
        self.at = start + length;
        Ok(Action::Run(Source::Static(self.sql_before(end, Self::statement)?), Some(into)))
    }
}
