//! `SELECT`, `VALUES`, set operations and the `FROM` clause.

use lc_sql_types::Result;
use lc_sql_types::keyword::{NEED_AS, Usage};

use super::call::builtin_call;
use super::regions::AS_OF;
use super::{Parser, name_from};
use crate::ast::{
    Alias, Call, Cte, Distinct, Expr, ExprKind, FromFunction, FromItem, Join, JoinCondition, JoinKind, Literal,
    LockStrength, LockWait, Locking, Name, OrderBy, Pos, Query, QueryBody, Select, SelectItem, SetOperator, TableRef,
    With,
};
use crate::lexer::Kind;
use crate::syntax_error;

impl Parser<'_> {
    pub(crate) fn query(&mut self) -> Result<Box<Query>> {
        self.nested(|p| {
            let (pos, with) = (p.pos(), p.after("with", Self::with)?);
            p.query_after(with, pos)
        })
    }

    pub(super) fn query_after(&mut self, with: Option<With>, pos: Pos) -> Result<Box<Query>> {
        let mut query = self
            .set_operations(&[("union", SetOperator::Union), ("except", SetOperator::Except)], |p| {
                p.set_operations(&[("intersect", SetOperator::Intersect)], Self::simple_query)
            })?;
        if let Some(with) = with {
            set_once(&mut query.with, with, "WITH", pos)?;
        }
        self.query_tail(query)
    }

    pub(super) fn query_tail(&mut self, mut query: Box<Query>) -> Result<Box<Query>> {
        if self.sees("order") {
            if !query.order_by.is_empty() {
                return Err(syntax_error("multiple ORDER BY clauses not allowed", self.peek(2).pos));
            }
            query.order_by = self.list_by("order", Self::sort_key)?;
        }
        let locks_first = self.sees("for");
        self.locking(&mut query)?;
        self.limits(&mut query)?;
        if !locks_first {
            self.locking(&mut query)?;
        }
        Ok(query)
    }

    pub(super) fn with(&mut self) -> Result<With> {
        let recursive = !matches!(self.peek(1).text, "as" | "(") && self.eat("recursive");
        let ctes = self.list(|p| {
            let (name, columns) = (p.ident()?, p.optional_tuple(Self::identifier)?);
            let materialized = p.expect("as")?.choose(&[("materialized", true), ("not materialized", false)]);
            let statement = p.parens(Self::preparable)?;
            p.refuse("WITH ...", &["search", "cycle"])?;
            p.ctes.push(name.name.clone());
            Ok(Cte { name, columns, materialized, statement })
        })?;
        Ok(With { recursive, ctes })
    }

    fn set_operations(
        &mut self,
        operators: &[(&str, SetOperator)],
        operand: fn(&mut Self) -> Result<Box<Query>>,
    ) -> Result<Box<Query>> {
        let mut left = operand(self)?;
        while let Some(op) = self.choose(operators) {
            self.deepen()?;
            let all = !self.eat("distinct") && self.eat("all");
            left = Box::new(Query::new(QueryBody::SetOperation { op, all, left, right: self.nested(operand)? }));
        }
        Ok(left)
    }

    fn simple_query(&mut self) -> Result<Box<Query>> {
        let body = match self.text() {
            "select" => QueryBody::Select(self.skip().select()?),
            "values" => QueryBody::Values(self.skip().list(|p| p.tuple(Self::expr))?),
            "table" => QueryBody::Select(Box::new(Select {
                items: vec![SelectItem { expr: Expr::new(ExprKind::Star(Vec::new())), alias: None }],
                from: vec![FromItem::Table(TableRef { name: self.skip().relation()?, alias: None })],
                ..Select::default()
            })),
            _ => return self.parens(Self::query),
        };
        Ok(Box::new(Query::new(body)))
    }

    pub(super) fn select(&mut self) -> Result<Box<Select>> {
        let mut select = Box::<Select>::default();
        if !self.eat("all") && self.eat("distinct") {
            select.distinct = self.after("on", |p| p.tuple(Self::expr))?.map_or(Distinct::Rows, Distinct::On);
        }
        let clause =
            self.kind() == Kind::Word(Usage::Reserved) && NEED_AS.contains(&self.text()) && !self.sees("array");
        if select.distinct != Distinct::No || !(clause || self.at_end() || self.sees(")")) {
            select.items = self.list(Self::select_item)?;
        }
        self.select_into()?;
        select.from = self.sources("from")?;
        self.select_as_of()?;
        select.filter = self.after("where", Self::expr)?;
        if self.eat("group") {
            self.expect("by")?.group_by(&mut select)?;
        }
        select.having = self.after("having", Self::expr)?;
        select.windows = self.list_after("window", |p| Ok((p.identifier()?, p.expect("as")?.window()?)))?;
        Ok(select)
    }

    pub(super) fn select_item(&mut self) -> Result<SelectItem> {
        let pos = self.pos();
        let Some(expr) = self.unless("*", Self::expr)? else {
            return Ok(SelectItem { expr: Expr { kind: ExprKind::Star(Vec::new()), pos }, alias: None });
        };
        let named = self.eat("as")
            || (matches!(self.kind(), Kind::Word(_) | Kind::QuotedName(_)) && !NEED_AS.contains(&self.text()));
        Ok(SelectItem { expr, alias: named.then(|| self.label()).transpose()? })
    }

    pub(super) fn sort_key(&mut self) -> Result<OrderBy> {
        let expr = self.expr()?;
        let (descending, nulls_first) = self.direction(&[("using <", false), ("using >", true)]);
        self.refuse("ORDER BY with this operator in", &["using"])?;
        Ok(OrderBy { expr, descending, nulls_first })
    }

    /// Whether the order is descending, and whether nulls come first.
    pub(super) fn direction(&mut self, synonyms: &[(&str, bool)]) -> (bool, bool) {
        let descending = self.choose(&[("asc", false), ("desc", true)]).or_else(|| self.choose(synonyms)) == Some(true);
        (descending, self.choose(&[("nulls first", true), ("nulls last", false)]).unwrap_or(descending))
    }

    fn limits(&mut self, query: &mut Query) -> Result<()> {
        let offset_first = self.sees("offset");
        self.offset(query)?;
        let (keyword, pos) = (self.pos(), self.peek(1).pos);
        let constant = |literal| Expr { kind: ExprKind::Literal(literal), pos };
        if let Some(count) = self.after("limit", |p| p.unless("all", Self::expr))? {
            if self.sees(",") {
                return Err(syntax_error("LIMIT #,# syntax is not supported", keyword));
            }
            set_once(&mut query.limit, count.unwrap_or_else(|| constant(Literal::Null)), "LIMIT", pos)?;
        } else if self.eat("fetch") {
            self.one_of(&[("first", ()), ("next", ())])?;
            let count = match self.text() {
                "row" | "rows" => constant(Literal::Integer(1)),
                "+" | "-" => self.restricted_expr()?,
                _ => self.primary()?,
            };
            self.one_of(&[("row", ()), ("rows", ())])?;
            set_once(&mut query.limit, count, "LIMIT", pos)?;
            query.with_ties = self.one_of(&[("only", false), ("with ties", true)])?;
            if query.with_ties && query.order_by.is_empty() {
                return Err(syntax_error("WITH TIES cannot be specified without ORDER BY clause", Pos(0)));
            }
        }
        if offset_first { Ok(()) } else { self.offset(query) }
    }

    fn offset(&mut self, query: &mut Query) -> Result<()> {
        let Some(offset) = self.after("offset", Self::expr)? else { return Ok(()) };
        self.eat_any(&["row", "rows"]);
        let pos = offset.start();
        set_once(&mut query.offset, offset, "OFFSET", pos)
    }

    fn locking(&mut self, query: &mut Query) -> Result<()> {
        while self.eat("for") && !self.eat("read only") {
            let strength = self.one_of(&[
                ("update", LockStrength::Update),
                ("no key update", LockStrength::NoKeyUpdate),
                ("share", LockStrength::Share),
                ("key share", LockStrength::KeyShare),
            ])?;
            let of = self.list_after("of", |p| match p.peek(1).text {
                "." => Err(syntax_error("a locking clause must specify unqualified relation names", p.pos())),
                _ => p.ident(),
            })?;
            let wait = self.choose(&[("nowait", LockWait::NoWait), ("skip locked", LockWait::SkipLocked)]);
            query.locking.push(Locking { strength, of, wait: wait.unwrap_or(LockWait::Block) });
        }
        Ok(())
    }

    /// An optional `FROM` or `USING`. Each comma becomes a join, and so counts as a level.
    pub(super) fn sources(&mut self, keyword: &str) -> Result<Vec<FromItem>> {
        self.list_after(keyword, |p| p.deepen().and_then(|()| p.joins()))
    }

    pub(super) fn joins(&mut self) -> Result<FromItem> {
        self.nested(|p| {
            let mut left = p.source()?;
            while matches!(p.text(), "join" | "inner" | "left" | "right" | "full" | "cross" | "natural") {
                p.deepen()?;
                left = FromItem::Join(p.join(left)?);
            }
            Ok(left)
        })
    }

    fn join(&mut self, left: FromItem) -> Result<Box<Join>> {
        let cross = self.eat("cross");
        let natural = !cross && self.eat("natural");
        let outer = [("left", JoinKind::Left), ("right", JoinKind::Right), ("full", JoinKind::Full)];
        let mut kind = JoinKind::Inner;
        if !cross
            && !self.eat("inner")
            && let Some(side) = self.choose(&outer)
        {
            kind = side;
            self.eat("outer");
        }
        self.expect("join")?;
        let right = if cross || natural { self.nested(Self::source)? } else { self.joins()? };
        let condition = if cross {
            JoinCondition::Cross
        } else if natural {
            JoinCondition::Natural
        } else if let Some(columns) = self.after("using", |p| p.tuple(Self::identifier))? {
            if !self.sees(AS_OF) {
                self.refuse("JOIN ... USING ...", &["as"])?;
            }
            JoinCondition::Using(columns)
        } else {
            JoinCondition::On(self.expect("on")?.expr()?)
        };
        Ok(Box::new(Join { kind, left, right, condition, alias: None }))
    }

    fn source(&mut self) -> Result<FromItem> {
        let lateral = self.eat("lateral");
        let pos = self.pos();
        if self.kind() == Kind::OpenQuery {
            let query = self.parens(Self::query)?;
            let alias = self.alias()?.ok_or_else(|| syntax_error("subquery in FROM must have an alias", pos))?;
            return Ok(FromItem::Subquery { query, lateral, alias });
        }
        if !lateral && self.eat("(") {
            return match self.joins()? {
                FromItem::Join(mut join) if join.alias.is_none() => {
                    join.alias = self.expect(")")?.alias()?;
                    Ok(FromItem::Join(join))
                }
                _ => Err(self.unexpected()),
            };
        }
        if self.eat("rows from") {
            let calls = self.tuple(Self::function)?;
            return self.function_source(calls, lateral);
        }
        if lateral || (self.sees_function() && !self.sees("only")) {
            let call = self.function()?;
            return self.function_source(vec![call], lateral);
        }
        let table = TableRef { name: self.relation()?, alias: self.alias()? };
        self.refuse("", &["tablesample"])?;
        Ok(FromItem::Table(table))
    }

    /// Tells a function from a table or column.
    pub(super) fn sees_function(&self) -> bool {
        let dots = (0..).take_while(|part| self.peek(2 * part + 1).text == ".").count();
        !self.sees_identifier() || self.peek(2 * dots + 1).text == "("
    }

    /// A call, or a form that looks like one.
    pub(super) fn function(&mut self) -> Result<Expr> {
        let pos = self.pos();
        if matches!(self.text(), "null" | "true" | "false" | "default" | "case" | "array" | "exists") {
            return Err(self.unexpected());
        }
        let kind = match self.special_form()? {
            Some(kind) => kind,
            None if self.kind() == Kind::Word(Usage::Reserved) => return Err(self.unexpected()),
            None => self.dotted(Self::label).and_then(|parts| self.call(name_from(parts, pos)?))?,
        };
        Ok(Expr { kind, pos })
    }

    fn function_source(&mut self, calls: Vec<Expr>, lateral: bool) -> Result<FromItem> {
        let calls: Vec<_> = calls.into_iter().flat_map(split_unnest).collect();
        let ordinality = self.eat("with ordinality");
        let unnamed = self.sees("as (").then(|| self.skip()).map(|_| calls[0].column_name().to_owned());
        let mut function = FromFunction { calls, lateral, ordinality, alias: None, column_types: Vec::new() };
        if let Some(name) = if unnamed.is_some() { unnamed } else { self.alias_name()? } {
            let columns;
            (columns, function.column_types) = match self.peek(2).text {
                "," | ")" => (self.optional_tuple(Self::identifier)?, Vec::new()),
                _ => self.optional_tuple(|p| Ok((p.identifier()?, p.type_name()?)))?.into_iter().unzip(),
            };
            function.alias = Some(Alias { name, columns });
        }
        Ok(FromItem::Function(Box::new(function)))
    }

    pub(super) fn alias_name(&mut self) -> Result<Option<String>> {
        (!self.sees(AS_OF) && (self.eat("as") || self.sees_identifier())).then(|| self.identifier()).transpose()
    }

    fn alias(&mut self) -> Result<Option<Alias>> {
        let Some(name) = self.alias_name()? else { return Ok(None) };
        Ok(Some(Alias { name, columns: self.optional_tuple(Self::identifier)? }))
    }
}

fn set_once<T>(slot: &mut Option<T>, value: T, clause: &str, pos: Pos) -> Result<()> {
    slot.replace(value).map_or(Ok(()), |_| Err(syntax_error(format!("multiple {clause} clauses not allowed"), pos)))
}

/// `unnest(a, b)` in `FROM` stands for `unnest(a), unnest(b)`.
fn split_unnest(mut expr: Expr) -> Vec<Expr> {
    let pos = expr.pos;
    if let ExprKind::Call(call) = &mut expr.kind
        && call.args.len() > 1
    {
        let args = std::mem::take(&mut call.args);
        if **call == (Call { name: Name::new(None, "unnest"), ..Call::default() }) {
            return args.into_iter().map(|arg| Expr { kind: builtin_call("unnest", vec![arg], pos), pos }).collect();
        }
        call.args = args;
    }
    vec![expr]
}
