//! Prints expressions and queries as text that parses to the same tree. The schema stores this text.

use std::fmt::{self, Display, Formatter};

use crate::ast::{
    Alias, Call, Cte, Distinct, Expr, ExprKind, Frame, FrameBound, FrameExclusion, FrameUnit, FromFunction, FromItem,
    IsTest, Join, JoinCondition, JoinKind, Literal, LockStrength, LockWait, Locking, Name, OrderBy, Quantifier, Query,
    QueryBody, Select, SelectItem, SetOperator, Statement, Subscript, TypeName, Window,
};
use crate::quote_ident;

/// Items with a separator between them and text around them. Without items it prints nothing.
struct Joined<I> {
    before: &'static str,
    items: I,
    separator: &'static str,
    after: &'static str,
}

impl<I: IntoIterator<Item: Display> + Clone> Display for Joined<I> {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let mut items = self.items.clone().into_iter();
        let Some(first) = items.next() else { return Ok(()) };
        write!(f, "{}{first}", self.before)?;
        items.try_for_each(|item| write!(f, "{}{item}", self.separator))?;
        f.write_str(self.after)
    }
}

fn around<I>(before: &'static str, items: I, after: &'static str) -> Joined<I> {
    Joined { before, items, separator: ", ", after }
}

fn clause<I>(before: &'static str, items: I) -> Joined<I> {
    around(before, items, "")
}

fn list<I>(items: I) -> Joined<I> {
    clause("", items)
}

fn joined<I>(items: I, separator: &'static str) -> Joined<I> {
    Joined { separator, ..list(items) }
}

fn when(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}

/// Also quotes the unreserved words that begin a clause in some place where a name can stand.
fn quoted(name: &str) -> impl Display + Clone {
    match name {
        "cube" | "groups" | "operator" | "partition" | "range" | "rollup" | "rows" | "unbounded" => {
            format!("\"{name}\"").into()
        }
        _ => quote_ident(name),
    }
}

fn names<'a>(names: impl IntoIterator<Item = &'a String, IntoIter: Clone>) -> impl Iterator<Item: Display> + Clone {
    names.into_iter().map(|name| quoted(name))
}

/// An operand, in parentheses unless it is a single term.
fn term(expr: &Expr) -> impl Display {
    let bare = match &expr.kind {
        ExprKind::Literal(Literal::Integer(value)) => *value >= 0,
        ExprKind::Literal(Literal::Numeric(text)) => !text.starts_with('-'),
        ExprKind::Literal(_)
        | ExprKind::Column(_)
        | ExprKind::Call(_)
        | ExprKind::Cast { .. }
        | ExprKind::Subquery(_) => true,
        _ => false,
    };
    around(when(!bare, "("), [expr], when(!bare, ")"))
}

macro_rules! keywords {
    ($($ty:ident { $($variant:ident => $text:literal),* })*) => {$(
        impl Display for $ty {
            fn fmt(&self, f: &mut Formatter) -> fmt::Result {
                f.write_str(match self { $($ty::$variant => $text),* })
            }
        }
    )*};
}

keywords! {
    IsTest { Null => "NULL", True => "TRUE", False => "FALSE", Unknown => "UNKNOWN" }
    Quantifier { Any => "ANY", All => "ALL" }
    FrameUnit { Rows => "ROWS", Range => "RANGE", Groups => "GROUPS" }
    FrameExclusion { NoOthers => "NO OTHERS", CurrentRow => "CURRENT ROW", Group => "GROUP", Ties => "TIES" }
    SetOperator { Union => "UNION", Intersect => "INTERSECT", Except => "EXCEPT" }
    JoinKind { Inner => "JOIN", Left => "LEFT JOIN", Right => "RIGHT JOIN", Full => "FULL JOIN" }
    LockStrength { KeyShare => "KEY SHARE", Share => "SHARE", NoKeyUpdate => "NO KEY UPDATE", Update => "UPDATE" }
    LockWait { Block => "", SkipLocked => " SKIP LOCKED", NoWait => " NOWAIT" }
}

impl Display for Name {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        joined(names(self.database.iter().chain(&self.schema).chain([&self.name])), ".").fmt(f)
    }
}

impl Display for TypeName {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        write!(f, "{}{}{}", self.name, around("(", &self.modifiers, ")"), when(self.array, "[]"))
    }
}

impl Display for Literal {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        match self {
            Literal::Null => f.write_str("NULL"),
            Literal::Bool(value) => value.fmt(f),
            Literal::Integer(value) => value.fmt(f),
            Literal::Numeric(text) => f.write_str(text),
            Literal::String(text) => write!(f, "'{}'", text.replace('\'', "''")),
        }
    }
}

impl Display for Expr {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        use ExprKind as E;
        let not = |negated: &bool| when(*negated, "NOT ");
        match &self.kind {
            E::Literal(literal) => literal.fmt(f),
            E::Parameter(number) => write!(f, "${number}"),
            E::Column(parts) => joined(names(parts), ".").fmt(f),
            E::Star(parts) => write!(f, "{}*", Joined { after: ".", ..joined(names(parts), ".") }),
            E::Default => f.write_str("DEFAULT"),
            E::ValueFunction { name, precision } => {
                write!(f, "{}{}", name.to_ascii_uppercase(), around("(", precision, ")"))
            }
            E::Unary { op, operand } if matches!(op.as_str(), "-" | "+" | "~") => write!(f, "{op} {}", term(operand)),
            E::Unary { op, operand } => write!(f, "OPERATOR({}) {}", qualified(op), term(operand)),
            E::Binary { op, left, right } => write!(f, "{} {} {}", term(left), symbol(op), term(right)),
            E::And(terms) => joined(terms.iter().map(term), " AND ").fmt(f),
            E::Or(terms) => joined(terms.iter().map(term), " OR ").fmt(f),
            E::Not(operand) => write!(f, "NOT {}", term(operand)),
            E::Is { operand, test, negated } => write!(f, "{} IS {}{test}", term(operand), not(negated)),
            E::IsDistinct { left, right, negated } => {
                write!(f, "{} IS {}DISTINCT FROM {}", term(left), not(negated), term(right))
            }
            E::Between { operand, low, high, negated, symmetric } => {
                let symmetric = when(*symmetric, "SYMMETRIC ");
                write!(f, "{} {}BETWEEN {symmetric}{} AND {}", term(operand), not(negated), term(low), term(high))
            }
            E::InList { operand, list: items, negated } => {
                write!(f, "{} {}IN ({})", term(operand), not(negated), list(items))
            }
            E::Quantified { op, quantifier, left, array } => {
                write!(f, "{} {} {quantifier} ({array})", term(left), symbol(op))
            }
            E::QuantifiedQuery { op, quantifier, left, query } => {
                write!(f, "{} {} {quantifier} ({query})", term(left), symbol(op))
            }
            E::Exists(query) => write!(f, "EXISTS ({query})"),
            E::Subquery(query) => write!(f, "({query})"),
            E::ArrayQuery(query) => write!(f, "ARRAY({query})"),
            E::Array(elements) => write!(f, "ARRAY[{}]", list(elements)),
            E::Row(fields) => write!(f, "ROW({})", list(fields)),
            E::Case { operand, branches, otherwise } => {
                write!(f, "CASE{}", clause(" ", operand))?;
                branches.iter().try_for_each(|(condition, result)| write!(f, " WHEN {condition} THEN {result}"))?;
                write!(f, "{} END", clause(" ELSE ", otherwise))
            }
            E::Coalesce(args) => write!(f, "COALESCE({})", list(args)),
            E::Greatest(args) => write!(f, "GREATEST({})", list(args)),
            E::Least(args) => write!(f, "LEAST({})", list(args)),
            E::NullIf(left, right) => write!(f, "NULLIF({left}, {right})"),
            E::Cast { operand, ty } => write!(f, "CAST({operand} AS {ty})"),
            E::Collate { operand, collation } => write!(f, "{} COLLATE {collation}", term(operand)),
            E::Call(call) => call.fmt(f),
            E::Subscript { operand, subscripts } => write!(f, "({operand}){}", joined(subscripts, "")),
            E::Field { operand, field } => {
                write!(f, "({operand}).{}{}", list(names(field)), when(field.is_none(), "*"))
            }
        }
    }
}

impl Display for Subscript {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        match self {
            Subscript::Index(index) => write!(f, "[{index}]"),
            Subscript::Slice(low, high) => write!(f, "[{}:{}]", list(low), list(high)),
        }
    }
}

impl Display for Call {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let Call { name, args, arg_names, star, distinct, variadic, order_by, within_group, filter, over } = self;
        write!(f, "{name}({}{}", when(*star, "*"), when(*distinct, "DISTINCT "))?;
        for (i, arg) in args.iter().enumerate() {
            let name = (i + arg_names.len()).checked_sub(args.len()).map(|named| &arg_names[named]);
            let variadic = when(*variadic && i + 1 == args.len(), "VARIADIC ");
            write!(f, "{}{variadic}{}{arg}", when(i > 0, ", "), around("", names(name), " => "))?;
        }
        let order = clause(if *within_group { ") WITHIN GROUP (ORDER BY " } else { " ORDER BY " }, order_by);
        write!(f, "{order}){}{}", around(" FILTER (WHERE ", filter, ")"), clause(" OVER ", over))
    }
}

impl Display for OrderBy {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let nulls = if self.nulls_first { " NULLS FIRST" } else { " NULLS LAST" };
        write!(f, "{}{}{}", self.expr, when(self.descending, " DESC"), when(self.nulls_first != self.descending, nulls))
    }
}

impl Display for Window {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let base = list(names(&self.base));
        let (partition, order) = (clause(" PARTITION BY ", &self.partition_by), clause(" ORDER BY ", &self.order_by));
        if self.bare { base.fmt(f) } else { write!(f, "({base}{partition}{order}{})", clause(" ", &self.frame)) }
    }
}

impl Display for Frame {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let exclusion = (self.exclusion != FrameExclusion::NoOthers).then_some(self.exclusion);
        write!(f, "{} BETWEEN {} AND {}{}", self.unit, self.start, self.end, clause(" EXCLUDE ", exclusion))
    }
}

impl Display for FrameBound {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        match self {
            FrameBound::UnboundedPreceding => f.write_str("UNBOUNDED PRECEDING"),
            FrameBound::Preceding(offset) => write!(f, "{offset} PRECEDING"),
            FrameBound::CurrentRow => f.write_str("CURRENT ROW"),
            FrameBound::Following(offset) => write!(f, "{offset} FOLLOWING"),
            FrameBound::UnboundedFollowing => f.write_str("UNBOUNDED FOLLOWING"),
        }
    }
}

impl Display for Query {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        // No stored query has a system time.
        let Query { with, body, order_by, limit, with_ties, offset, locking, as_of: _ } = self;
        if let Some(with) = with {
            write!(f, "WITH {}{} ", when(with.recursive, "RECURSIVE "), list(&with.ctes))?;
        }
        match body {
            QueryBody::Select(select) => select.fmt(f),
            QueryBody::Values(rows) => clause("VALUES ", rows.iter().map(|row| around("(", row, ")"))).fmt(f),
            QueryBody::SetOperation { op, all, left, right } => {
                write!(f, "({left}) {op}{} ({right})", when(*all, " ALL"))
            }
        }?;
        let limit =
            if *with_ties { around(" FETCH FIRST (", limit, ") ROWS WITH TIES") } else { clause(" LIMIT ", limit) };
        write!(f, "{}{}{limit}", clause(" ORDER BY ", order_by), clause(" OFFSET ", offset))?;
        locking.iter().try_for_each(|locking| write!(f, " {locking}"))
    }
}

impl Display for Locking {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        write!(
            f,
            "FOR {}{}{}",
            self.strength,
            clause(" OF ", names(self.of.iter().map(|table| &table.name))),
            self.wait
        )
    }
}

impl Display for Cte {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let materialized = self.materialized.map_or("", |yes| if yes { "MATERIALIZED " } else { "NOT MATERIALIZED " });
        write!(f, "{}{} AS {materialized}", quoted(&self.name.name), around("(", names(&self.columns), ")"))?;
        match &self.statement {
            Statement::Query(query) => write!(f, "({query})"),
            // No stored query may change rows. This text does not parse, so it cannot be taken for another query.
            _ => f.write_str("(...)"),
        }
    }
}

impl Display for Select {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let Select { distinct, items, from, filter, group_by, grouping_sets, having, windows } = self;
        write!(f, "SELECT{}", when(*distinct != Distinct::No, " DISTINCT"))?;
        if let Distinct::On(keys) = distinct {
            write!(f, " ON ({})", list(keys))?;
        }
        write!(f, "{}{}{}", clause(" ", items), clause(" FROM ", from), clause(" WHERE ", filter))?;
        match grouping_sets {
            Some(sets) => {
                let sets = sets.iter().map(|set| format!("({})", list(set.iter().map(|&key| &group_by[key]))));
                write!(f, " GROUP BY GROUPING SETS ({})", list(sets))
            }
            None => clause(" GROUP BY ", group_by).fmt(f),
        }?;
        let windows = windows.iter().map(|(name, window)| format!("{} AS {window}", quoted(name)));
        write!(f, "{}{}", clause(" HAVING ", having), clause(" WINDOW ", windows))
    }
}

impl Display for SelectItem {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        write!(f, "{}{}", self.expr, clause(" AS ", names(&self.alias)))
    }
}

impl Display for Alias {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        write!(f, "{}{}", quoted(&self.name), around("(", names(&self.columns), ")"))
    }
}

impl Display for FromItem {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        match self {
            FromItem::Table(table) => write!(
                f,
                "{}{}{}",
                if table.name.is_only { "ONLY " } else { "" },
                table.name,
                clause(" AS ", &table.alias)
            ),
            FromItem::Subquery { query, lateral, alias } => {
                write!(f, "{}({query}) AS {alias}", when(*lateral, "LATERAL "))
            }
            FromItem::Function(function) => function.fmt(f),
            FromItem::Join(join) => write!(f, "({join}){}", clause(" AS ", &join.alias)),
        }
    }
}

impl Display for FromFunction {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let FromFunction { calls, lateral, ordinality, alias, column_types } = self;
        let calls = if calls.len() == 1 { list(calls) } else { around("ROWS FROM (", calls, ")") };
        write!(f, "{}{calls}{}", when(*lateral, "LATERAL "), when(*ordinality, " WITH ORDINALITY"))?;
        match alias {
            Some(alias) if !column_types.is_empty() => {
                let columns = names(&alias.columns).zip(column_types).map(|(name, ty)| format!("{name} {ty}"));
                write!(f, " AS {}({})", quoted(&alias.name), list(columns))
            }
            _ => clause(" AS ", alias).fmt(f),
        }
    }
}

impl Display for Join {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        let Join { kind, left, right, .. } = self;
        match &self.condition {
            JoinCondition::Cross => write!(f, "{left} CROSS JOIN {right}"),
            JoinCondition::Natural => write!(f, "{left} NATURAL {kind} {right}"),
            JoinCondition::On(condition) => write!(f, "{left} {kind} {right} ON {condition}"),
            JoinCondition::Using(columns) => write!(f, "{left} {kind} {right} USING ({})", list(names(columns))),
        }
    }
}

/// An operator with its schema, if the text has named one.
fn qualified(op: &str) -> String {
    match crate::ast::split_operator(op) {
        (Some(schema), symbol) => format!("{}.{symbol}", quoted(schema)),
        (None, symbol) => symbol.to_owned(),
    }
}

/// An operator between its operands.
fn symbol(op: &str) -> String {
    if op.contains('.') { format!("OPERATOR({})", qualified(op)) } else { op.to_owned() }
}
