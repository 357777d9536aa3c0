//! The definitions of functions, aggregates, triggers and policies, and the statements that run stored code.

use lc_sql_types::{Result, SqlState, Volatility};

use super::{Parser, name_from};
use crate::ast::{
    AlterAction, CreateAggregate, CreateFunction, CreateTrigger, Ddl, Event, ExprKind, FunctionBody, FunctionOption,
    ObjectKind, Parameter, ParameterMode, Policy, Pos, Privilege, Query, QueryBody, Returns, RoutineName, Select,
    SelectItem, Set, Statement, Timing, VariableType,
};
use crate::lexer::Kind;
use crate::{error_at, syntax_error, unsupported};

const MODES: [(&str, ParameterMode); 5] = [
    ("in out", ParameterMode::InOut),
    ("in", ParameterMode::In),
    ("out", ParameterMode::Out),
    ("inout", ParameterMode::InOut),
    ("variadic", ParameterMode::Variadic),
];

fn invalid(message: &str) -> lc_sql_types::Error {
    error_at(SqlState::INVALID_FUNCTION_DEFINITION, message, Pos(0))
}

impl Parser<'_> {
    pub(super) fn code_statement(&mut self) -> Result<Statement> {
        Ok(match self.advance() {
            "listen" => Statement::Listen(self.identifier()?),
            "notify" => Statement::Notify {
                channel: self.identifier()?,
                payload: self.after(",", Self::string)?.unwrap_or_default(),
            },
            "call" => match self.function()?.kind {
                ExprKind::Call(call) => Statement::Call(call),
                _ => return Err(self.unexpected()),
            },
            _ => {
                let (first, body) = (self.after("language", Self::option_value)?, self.string()?);
                match first.or(self.after("language", Self::option_value)?).filter(|name| name != "plpgsql") {
                    Some(name) => return Err(unsupported(&format!("DO in language \"{name}\""), Pos(0))),
                    None => Statement::Do(body),
                }
            }
        })
    }

    pub(super) fn routine_name(&mut self) -> Result<RoutineName> {
        Ok(RoutineName {
            name: self.function_name()?,
            parameters: self.sees("(").then(|| self.parameters()).transpose()?,
        })
    }

    fn function_name(&mut self) -> Result<crate::ast::Name> {
        let pos = self.pos();
        name_from(self.dotted(Self::label)?, pos)
    }

    fn parameters(&mut self) -> Result<Vec<Parameter>> {
        if self.eat_any(&["( )", "( * )"]) { Ok(Vec::new()) } else { self.tuple(Self::routine_parameter) }
    }

    fn routine_parameter(&mut self) -> Result<Parameter> {
        const IN_TYPES: [&str; 7] = [
            "double precision",
            "character varying",
            "char varying",
            "bit varying",
            "time with",
            "timestamp with",
            "national",
        ];
        let (mut mode, next) = (self.choose(&MODES), self.peek(1));
        let is_type = !matches!(next.kind, Kind::Word(_) | Kind::QuotedName(_))
            || matches!(next.text, "default" | "array" | "without")
            || IN_TYPES.iter().any(|phrase| self.sees(phrase))
            || self.sees("interval") && matches!(next.text, "year" | "month" | "day" | "hour" | "minute" | "second");
        let name = if is_type { String::new() } else { self.label()? };
        mode = mode.or_else(|| self.choose(&MODES));
        let ty = self.variable_type()?;
        let default = self.eat_any(&["default", "="]).then(|| self.expr()).transpose()?;
        Ok(Parameter { name, mode: mode.unwrap_or(ParameterMode::In), ty, default })
    }

    pub(super) fn variable_type(&mut self) -> Result<VariableType> {
        let dots = (0..).take_while(|part| self.peek(2 * part + 1).text == ".").count();
        if self.peek(2 * dots + 1).text == "%" && self.peek(2 * dots + 2).text == "type" {
            let parts = self.dotted(Self::variable_word)?;
            return self.expect("% type").map(|_| VariableType::Of(parts));
        }
        let ty = self.type_name()?;
        self.eat("% rowtype");
        Ok(VariableType::Named(ty))
    }

    pub(super) fn create_function(&mut self, or_replace: bool) -> Result<Ddl> {
        let (is_procedure, name) = (self.advance() == "procedure", self.function_name()?);
        let (mut parameters, mut returns) = (self.parameters()?, Returns::default());
        if !is_procedure && self.eat("returns table") {
            let columns = self.tuple(Self::routine_parameter)?;
            if parameters.iter().any(|it| it.mode.is_output()) {
                return Err(syntax_error("OUT and INOUT arguments aren't allowed in TABLE functions", Pos(0)));
            }
            parameters.extend(columns.into_iter().map(|it| Parameter { mode: ParameterMode::Table, ..it }));
            returns.is_set = true;
        } else if !is_procedure && !self.sees("returns null") && self.eat("returns") {
            returns = Returns { is_set: self.eat("setof"), ty: Some(self.variable_type()?) };
        }
        let (mut language, mut body, mut options) = (None, None, Vec::new());
        while !self.at_end() {
            self.refuse("CREATE FUNCTION ...", &["window", "transform", "support"])?;
            let earlier = match self.text() {
                "language" => language.replace(self.skip().option_value()?.to_ascii_lowercase()).is_some(),
                "as" | "return" | "begin" => body.replace(self.function_body()?).is_some(),
                _ => self.function_option().map(|option| options.push(option)).map(|()| false)?,
            };
            if earlier {
                return Err(syntax_error("conflicting or redundant options", Pos(0)));
            }
        }
        let body = body.ok_or_else(|| invalid("no function body specified"))?;
        let function = CreateFunction { name, or_replace, is_procedure, parameters, returns, language, body, options };
        Ok(Ddl::CreateFunction(Box::new(function)))
    }

    fn function_body(&mut self) -> Result<FunctionBody> {
        if self.eat("as") {
            let text = self.string()?;
            return self.refuse("a function in a library, after", &[","]).map(|()| FunctionBody::Text(text));
        }
        let (is_atomic, pos) = (self.eat("begin atomic"), self.pos());
        let query = if self.eat("return") {
            let items = vec![SelectItem { expr: self.expr()?, alias: None }];
            Some(Box::new(Query::new(QueryBody::Select(Box::new(Select { items, ..Select::default() })))))
        } else if let Statement::Query(query) = self.preparable()? {
            Some(query)
        } else {
            None
        };
        let refusal = || unsupported("BEGIN ATOMIC with anything but one query", pos).with_hint("Use AS $$ ... $$.");
        query.filter(|_| !is_atomic || self.eat("; end")).map(FunctionBody::Query).ok_or_else(refusal)
    }

    fn function_option(&mut self) -> Result<FunctionOption> {
        let volatilities =
            [("immutable", Volatility::Immutable), ("stable", Volatility::Stable), ("volatile", Volatility::Volatile)];
        let strictness = [("strict", true), ("returns null on null input", true), ("called on null input", false)];
        self.eat("external");
        Ok(if let Some(volatility) = self.choose(&volatilities) {
            FunctionOption::Volatility(volatility)
        } else if let Some(is_strict) = self.choose(&strictness) {
            FunctionOption::Strict(is_strict)
        } else if let Some(name) = self.choose(&[("cost", "COST"), ("rows", "ROWS")]) {
            FunctionOption::Hint(name, self.signed_number()?)
        } else if self.eat("parallel") {
            let value = self.one_of(&[("safe", "SAFE"), ("restricted", "RESTRICTED"), ("unsafe", "UNSAFE")])?;
            FunctionOption::Hint("PARALLEL", value.to_owned())
        } else if let Some(value) = self.choose(&[("leakproof", "on"), ("not leakproof", "off")]) {
            FunctionOption::Hint("LEAKPROOF", value.to_owned())
        } else if self.eat("reset") {
            let reset = |name| FunctionOption::Set(Set { name, values: Vec::new(), local: true });
            self.unless("all", Self::setting_name)?.map_or(FunctionOption::ResetAll, reset)
        } else if self.eat("set") {
            let dots = (0..).take_while(|part| self.peek(2 * part + 1).text == ".").count();
            if self.peek(2 * dots + 1).text != "from" {
                return self.setting(true).map(FunctionOption::Set);
            }
            let name = self.setting_name()?;
            self.expect("from current").map(|_| FunctionOption::SetFromCurrent(name))?
        } else {
            FunctionOption::SecurityDefiner(self.one_of(&[("security definer", true), ("security invoker", false)])?)
        })
    }

    pub(super) fn alter_routine(&mut self, kind: ObjectKind) -> Result<Ddl> {
        let name = self.routine_name()?;
        let action = if self.eat("rename to") {
            AlterAction::Rename(self.identifier()?)
        } else if self.eat("set schema") {
            AlterAction::SetSchema(self.identifier()?)
        } else if self.eat("owner to") {
            AlterAction::Owner(self.role()?)
        } else {
            let mut options = vec![self.function_option()?];
            while !self.at_end() && !self.eat("restrict") {
                options.push(self.function_option()?);
            }
            AlterAction::Function(options)
        };
        Ok(Ddl::AlterRoutine { kind, name, action })
    }

    /// The options for parallel and moving aggregates only make them faster, and are ignored.
    pub(super) fn create_aggregate(&mut self, or_replace: bool) -> Result<Ddl> {
        let name = self.function_name()?;
        let mut parameters = if self.peek(2).text == "=" { Vec::new() } else { self.parameters()? };
        let (mut transition, mut state, mut finish, mut initial) = (None, None, None, None);
        self.parens(|p| {
            p.list(|p| {
                p.refuse("the aggregate option", &["finalfunc_extra", "hypothetical"])?;
                match (&*p.label()?, p.expect("=")?) {
                    ("sfunc", p) => transition = Some(p.function_name()?),
                    ("stype", p) => state = Some(p.type_name()?),
                    ("finalfunc", p) => finish = Some(p.function_name()?),
                    ("initcond", p) => initial = Some(p.option_value()?),
                    ("basetype", p) => parameters.push(p.routine_parameter()?),
                    (_, p) => p.at += (0..).take_while(|ahead| !matches!(p.peek(*ahead).text, "," | ")" | "")).count(),
                }
                Ok(())
            })
        })?;
        let (transition, state) =
            transition.zip(state).ok_or_else(|| invalid("aggregate sfunc and stype must be specified"))?;
        Ok(Ddl::CreateAggregate(Box::new(CreateAggregate {
            name,
            or_replace,
            parameters,
            transition,
            state,
            finish,
            initial,
        })))
    }

    pub(super) fn create_trigger(&mut self, or_replace: bool) -> Result<Ddl> {
        let (is_constraint, name) = (self.eat("constraint"), self.expect("trigger")?.identifier()?);
        let timings = [("after", Timing::After), ("before", Timing::Before), ("instead of", Timing::InsteadOf)];
        let timing = self.one_of(&timings[..if is_constraint { 1 } else { 3 }])?;
        let (mut events, mut columns) = (Vec::new(), Vec::new());
        while events.is_empty() || self.eat("or") {
            let all = [Event::Insert, Event::Delete, Event::Update, Event::Truncate];
            let event =
                self.one_of(&[("insert", all[0]), ("delete", all[1]), ("update", all[2]), ("truncate", all[3])])?;
            if events.contains(&event) {
                return Err(syntax_error("duplicate trigger events specified", self.pos()));
            } else if event == Event::Update {
                columns = self.list_after("of", Self::identifier)?;
            }
            events.push(event);
        }
        events.sort_unstable();
        let table = self.expect("on")?.name()?;
        self.refuse("CREATE CONSTRAINT TRIGGER ...", &["from"])?;
        let (deferral, mut transitions) = (is_constraint.then(|| self.deferral()).transpose()?, [None, None]);
        if !is_constraint && self.eat("referencing") {
            while let Some(at) = self.choose(&[("old table", 0), ("new table", 1)]) {
                self.eat("as");
                transitions[at] = Some(self.identifier()?);
            }
        }
        let has_level = self.eat_any(&["for each", "for"]);
        let for_each_row = has_level && self.one_of(&[("row", true), ("statement", false)])?;
        let condition = self.after("when", |p| p.parens(Self::expr))?;
        self.expect("execute")?.one_of(&[("function", ()), ("procedure", ())])?;
        let (function, [old_table, new_table]) = (self.function_name()?, transitions);
        let argument = |p: &mut Self| if p.sees_string() || p.sees_number() { p.option_value() } else { p.label() };
        let arguments = self.unless("( )", |p| p.parens(|p| p.list(argument)))?.unwrap_or_default();
        Ok(Ddl::CreateTrigger(Box::new(CreateTrigger {
            name,
            or_replace,
            timing,
            events,
            columns,
            table,
            deferral,
            old_table,
            new_table,
            for_each_row,
            condition,
            function,
            arguments,
        })))
    }

    pub(super) fn policy(&mut self, is_new: bool) -> Result<Box<Policy>> {
        let (name, table) = (self.identifier()?, self.expect("on")?.name()?);
        let is_restrictive =
            is_new && self.eat("as") && self.one_of(&[("permissive", false), ("restrictive", true)])?;
        let commands = [
            ("all", None),
            ("select", Some(Privilege::Select)),
            ("insert", Some(Privilege::Insert)),
            ("update", Some(Privilege::Update)),
            ("delete", Some(Privilege::Delete)),
        ];
        let command = if is_new && self.eat("for") { self.one_of(&commands)? } else { None };
        let (roles, using) = (self.list_after("to", Self::grantee)?, self.after("using", |p| p.parens(Self::expr))?);
        let check = self.after("with check", |p| p.parens(Self::expr))?;
        Ok(Box::new(Policy { name, table, is_restrictive, command, roles, using, check }))
    }
}
