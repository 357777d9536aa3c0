//! Expressions, by precedence climbing.

use lc_sql_types::keyword::Usage;
use lc_sql_types::{Result, SqlState};

use super::call::builtin_call;
use super::{Parser, builtin, name_from};
use crate::ast::{Expr, ExprKind, IsTest, Literal, Pos, Quantifier, Subscript, TypeName};
use crate::lexer::Kind;
use crate::{error_at, syntax_error};

/// From the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    None,
    Or,
    And,
    Not,
    Is,
    Comparison,
    /// `BETWEEN`, `IN`, `LIKE`, `ILIKE` and `SIMILAR TO`.
    Pattern,
    Other,
    Sum,
    Product,
    Power,
    TimeZone,
    Collate,
    Sign,
    Cast,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operators {
    All,
    /// Where a keyword ends the expression, as in `DEFAULT 1 NOT NULL` or `BETWEEN 1 AND 2`.
    Symbols,
}

impl Parser<'_> {
    pub(crate) fn expr(&mut self) -> Result<Expr> {
        self.expr_above(Precedence::None, Operators::All)
    }

    pub(super) fn restricted_expr(&mut self) -> Result<Expr> {
        self.expr_above(Precedence::None, Operators::Symbols)
    }

    fn expr_above(&mut self, floor: Precedence, operators: Operators) -> Result<Expr> {
        self.nested(|p| {
            let mut left = p.prefixed(operators)?;
            loop {
                let precedence = p.precedence(operators);
                match (precedence, &mut left.kind) {
                    _ if precedence <= floor => return Ok(left),
                    (Precedence::And, ExprKind::And(list)) | (Precedence::Or, ExprKind::Or(list)) => {
                        list.push(p.skip().expr_above(precedence, operators)?);
                    }
                    _ => left = Expr { pos: p.pos(), kind: p.infix(Box::new(left), precedence, operators)? },
                }
            }
        })
    }

    /// The precedence of the infix or postfix operator that comes next.
    fn precedence(&self, operators: Operators) -> Precedence {
        let next = self.peek(1).text;
        match self.text() {
            "," | ")" => Precedence::None,
            "=" | "<" | ">" | "<=" | ">=" | "<>" | "!=" => Precedence::Comparison,
            "+" | "-" => Precedence::Sum,
            "*" | "/" | "%" => Precedence::Product,
            "^" => Precedence::Power,
            "::" => Precedence::Cast,
            _ if self.kind() == Kind::Operator => Precedence::Other,
            "operator" if next == "(" => Precedence::Other,
            "is" => Precedence::Is,
            _ if operators == Operators::Symbols => Precedence::None,
            "or" => Precedence::Or,
            "and" => Precedence::And,
            "isnull" | "notnull" => Precedence::Is,
            "between" | "in" | "like" | "ilike" => Precedence::Pattern,
            "similar" if next == "to" => Precedence::Pattern,
            "not" if matches!(next, "between" | "in" | "like" | "ilike" | "similar") => Precedence::Pattern,
            "at" if next == "time" => Precedence::TimeZone,
            "collate" => Precedence::Collate,
            _ => Precedence::None,
        }
    }

    fn prefixed(&mut self, operators: Operators) -> Result<Expr> {
        let pos = self.pos();
        if operators == Operators::All && self.eat("not") {
            return Ok(Expr { kind: ExprKind::Not(Box::new(self.expr_above(Precedence::Not, operators)?)), pos });
        }
        let floor = match self.precedence(Operators::Symbols) {
            Precedence::Sum => Precedence::Sign,
            Precedence::Other => Precedence::Other,
            _ => return self.primary(),
        };
        let op = self.operator()?;
        let operand = self.expr_above(floor, operators)?;
        let negated = |text: &str| text.strip_prefix('-').map_or_else(|| number(&format!("-{text}")), number);
        let kind = match &operand.kind {
            ExprKind::Literal(Literal::Integer(value)) if op == "-" => negated(&value.to_string()),
            ExprKind::Literal(Literal::Numeric(text)) if op == "-" => negated(text),
            _ => ExprKind::Unary { op, operand: Box::new(operand) },
        };
        Ok(Expr { kind, pos })
    }

    /// See [`split_operator`](crate::ast::split_operator).
    pub(super) fn operator(&mut self) -> Result<String> {
        let (qualified, mut prefix) = (self.eat("operator ("), String::new());
        if qualified && self.sees_identifier() {
            prefix = self.identifier()? + ".";
            self.expect(".")?;
        }
        if self.kind() != Kind::Operator {
            return Err(self.unexpected());
        }
        let op = self.advance();
        if qualified {
            self.expect(")")?;
        }
        let op = if op == "!=" { "<>" } else { op };
        Ok(if prefix == "pg_catalog." { op.to_owned() } else { prefix + op })
    }

    /// A right operand. `a < b < c` and `a LIKE b LIKE c` are errors.
    fn right(&mut self, precedence: Precedence, operators: Operators) -> Result<Expr> {
        let right = self.expr_above(precedence, operators)?;
        if (Precedence::Is..=Precedence::Pattern).contains(&precedence) && self.precedence(operators) == precedence {
            return Err(self.unexpected());
        }
        Ok(right)
    }

    fn infix(&mut self, left: Box<Expr>, precedence: Precedence, operators: Operators) -> Result<ExprKind> {
        self.deepen()?;
        let pos = self.pos();
        Ok(match precedence {
            Precedence::Or => ExprKind::Or(vec![*left, self.skip().right(precedence, operators)?]),
            Precedence::And => ExprKind::And(vec![*left, self.skip().right(precedence, operators)?]),
            Precedence::Is => self.null_or_truth_test(left, operators)?,
            Precedence::Pattern => self.pattern(left)?,
            Precedence::Cast => ExprKind::Cast { operand: left, ty: Box::new(self.skip().type_name()?) },
            Precedence::Collate => ExprKind::Collate { operand: left, collation: Box::new(self.skip().name()?) },
            Precedence::TimeZone => {
                builtin_call("timezone", vec![self.expect("at time zone")?.right(precedence, operators)?, *left], pos)
            }
            _ => match (self.operator()?, self.quantifier()) {
                (op, Some(quantifier)) => self.quantified(left, op, quantifier)?,
                (op, None) => ExprKind::Binary { op, left, right: Box::new(self.right(precedence, operators)?) },
            },
        })
    }

    fn quantifier(&mut self) -> Option<Quantifier> {
        self.choose(&[("any", Quantifier::Any), ("some", Quantifier::Any), ("all", Quantifier::All)])
    }

    fn quantified(&mut self, left: Box<Expr>, op: String, quantifier: Quantifier) -> Result<ExprKind> {
        Ok(match self.kind() {
            Kind::OpenQuery => ExprKind::QuantifiedQuery { op, quantifier, left, query: self.parens(Self::query)? },
            _ => ExprKind::Quantified { op, quantifier, left, array: Box::new(self.parens(Self::expr)?) },
        })
    }

    fn null_or_truth_test(&mut self, operand: Box<Expr>, operators: Operators) -> Result<ExprKind> {
        if let Some(negated) = self.choose(&[("isnull", false), ("notnull", true)]) {
            return Ok(ExprKind::Is { operand, test: IsTest::Null, negated });
        }
        let negated = self.skip().eat("not");
        if self.sees("distinct") || operators == Operators::Symbols {
            let right = Box::new(self.expect("distinct from")?.right(Precedence::Is, operators)?);
            return Ok(ExprKind::IsDistinct { left: operand, right, negated });
        }
        self.refuse("IS", &["document"])?;
        let (pos, form) = (self.pos(), self.normal_form());
        if form.is_some() || self.sees("normalized") {
            self.expect("normalized")?;
            let call = builtin_call("is_normalized", [*operand].into_iter().chain(form).collect(), pos);
            return Ok(if negated { ExprKind::Not(Box::new(Expr { kind: call, pos })) } else { call });
        }
        let tests =
            [("null", IsTest::Null), ("true", IsTest::True), ("false", IsTest::False), ("unknown", IsTest::Unknown)];
        Ok(ExprKind::Is { operand, test: self.one_of(&tests)?, negated })
    }

    fn pattern(&mut self, operand: Box<Expr>) -> Result<ExprKind> {
        let pos = self.pos();
        let right = |p: &mut Self| p.right(Precedence::Pattern, Operators::All);
        let negated = self.eat("not");
        if self.eat("between") {
            let symmetric = !self.eat("asymmetric") && self.eat("symmetric");
            let (low, high) = (Box::new(self.restricted_expr()?), Box::new(right(self.expect("and")?)?));
            return Ok(ExprKind::Between { operand, low, high, negated, symmetric });
        }
        if self.eat("in") {
            if self.kind() != Kind::OpenQuery {
                return Ok(ExprKind::InList { operand, list: self.tuple(Self::expr)?, negated });
            }
            let kind = self.quantified(operand, "=".to_owned(), Quantifier::Any)?;
            self.deepen()?;
            return Ok(if negated { ExprKind::Not(Box::new(Expr { kind, pos })) } else { kind });
        }
        let similar = self.sees("similar");
        let op = self.one_of(&[("like", "~~"), ("ilike", "~~*"), ("similar to", "~")])?;
        let op = if negated { format!("!{op}") } else { op.to_owned() };
        if !similar && let Some(quantifier) = self.quantifier() {
            return self.quantified(operand, op, quantifier);
        }
        let mut pattern = right(self)?;
        let escape = self.after("escape", right)?;
        if similar || escape.is_some() {
            let function = if similar { "similar_to_escape" } else { "like_escape" };
            pattern = Expr { kind: builtin_call(function, [pattern].into_iter().chain(escape).collect(), pos), pos };
        }
        Ok(ExprKind::Binary { op, left: operand, right: Box::new(pattern) })
    }

    /// An expression without operators outside of parentheses.
    pub(super) fn primary(&mut self) -> Result<Expr> {
        let pos = self.pos();
        let kind = match self.kind() {
            Kind::Number => number(self.advance()),
            Kind::String(_) if self.text().starts_with(['b', 'x']) => {
                let operand = Box::new(Expr { kind: ExprKind::Literal(Literal::String(self.string()?)), pos });
                ExprKind::Cast {
                    operand,
                    ty: Box::new(crate::ast::TypeName {
                        name: super::builtin("bit", pos),
                        modifiers: Vec::new(),
                        array: false,
                    }),
                }
            }
            Kind::String(_) => ExprKind::Literal(Literal::String(self.string()?)),
            Kind::Parameter => {
                let text = self.advance();
                let missing = |_| error_at(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter {text}"), pos);
                return self.indirection(Expr { kind: ExprKind::Parameter(text[1..].parse().map_err(missing)?), pos });
            }
            Kind::OpenQuery => {
                let kind = ExprKind::Subquery(self.parens(Self::query)?);
                return self.indirection(Expr { kind, pos });
            }
            Kind::Punctuation => {
                let mut list = self.tuple(Self::expr)?;
                return if list.len() == 1 { self.indirection(list.remove(0)) } else { self.row(list, pos) };
            }
            Kind::Word(_) if self.sees("row (") => return self.row_fields().and_then(|list| self.row(list, pos)),
            Kind::Word(_) if self.sees_typed_literal() => return self.typed_literal(),
            _ => match self.special_form()? {
                Some(kind) => kind,
                None => return self.named(),
            },
        };
        Ok(Expr { kind, pos })
    }

    fn row_fields(&mut self) -> Result<Vec<Expr>> {
        if self.eat("row") && self.eat("( )") { Ok(Vec::new()) } else { self.tuple(Self::expr) }
    }

    fn row(&mut self, mut fields: Vec<Expr>, pos: Pos) -> Result<Expr> {
        let (operator, second) = (self.pos(), self.peek(1).pos);
        let Some(others) = self.after("overlaps", Self::row_fields)? else {
            return Ok(Expr { kind: ExprKind::Row(fields), pos });
        };
        for (side, count, pos) in [("left", fields.len(), pos), ("right", others.len(), second)] {
            if count != 2 {
                return Err(syntax_error(
                    format!("wrong number of parameters on {side} side of OVERLAPS expression"),
                    pos,
                ));
            }
        }
        fields.extend(others);
        Ok(Expr { kind: builtin_call("overlaps", fields, operator), pos: operator })
    }

    /// A column, a call, or a literal after the name of its type.
    fn named(&mut self) -> Result<Expr> {
        let Kind::Word(usage) = self.kind() else { return self.column_or_call(true) };
        match usage {
            Usage::Reserved => Err(self.unexpected()),
            Usage::Function if self.peek(1).text != "(" => Err(self.skip().unexpected()),
            _ => self.column_or_call(usage != Usage::Column || self.peek(1).text == "."),
        }
    }

    fn column_or_call(&mut self, callable: bool) -> Result<Expr> {
        let pos = self.pos();
        let parts = self.dotted(Self::label)?;
        if callable && self.sees("(") {
            Ok(Expr { kind: self.call(name_from(parts, pos)?)?, pos })
        } else if callable && self.sees_string() {
            let national = parts == ["n"] && self.pos().0 == pos.0 + 1;
            let name = if national { builtin("bpchar", pos) } else { name_from(parts, pos)? };
            let operand = Box::new(self.primary()?);
            let ty = Box::new(TypeName { name, modifiers: Vec::new(), array: false });
            Ok(Expr { kind: ExprKind::Cast { operand, ty }, pos })
        } else if self.eat(". *") {
            Ok(Expr { kind: ExprKind::Star(parts), pos })
        } else {
            self.indirection(Expr { kind: ExprKind::Column(parts), pos })
        }
    }

    fn indirection(&mut self, mut expr: Expr) -> Result<Expr> {
        while matches!(self.text(), "[" | ".") {
            self.deepen()?;
            let (pos, operand) = (expr.pos, Box::new(expr));
            let kind = match self.after(".", |p| p.unless("*", Self::label))? {
                Some(field) => ExprKind::Field { operand, field },
                None => ExprKind::Subscript { operand, subscripts: self.subscripts()? },
            };
            expr = Expr { kind, pos };
        }
        Ok(expr)
    }

    pub(super) fn subscripts(&mut self) -> Result<Vec<Subscript>> {
        let mut subscripts = Vec::new();
        while self.eat("[") {
            subscripts.push(match self.unless(":", Self::expr)? {
                Some(index) if !self.eat(":") => Subscript::Index(index),
                low => Subscript::Slice(low, (!self.sees("]")).then(|| self.expr()).transpose()?),
            });
            self.expect("]")?;
        }
        Ok(subscripts)
    }
}

fn number(text: &str) -> ExprKind {
    ExprKind::Literal(text.parse().map_or_else(|_| Literal::Numeric(text.to_owned()), Literal::Integer))
}
