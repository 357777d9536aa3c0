//! Operators and conditional expressions.

use lc_sql_syntax::ast::{Call, Expr, ExprKind, Literal, Name, Quantifier, Query, Subscript, TypeName, split_operator};
use lc_sql_syntax::quote_ident;
use lc_sql_types::{Result, Type, Value, resolve_operator};

use super::query::Output;
use super::{Form, Printer, Term, UNRESOLVED, list, names, parenthesized_if, shared_type, when};
use crate::bind::resolve_declared;
use crate::schema::Declared;

impl Printer<'_> {
    pub(super) fn exprs(&mut self, exprs: &[Expr]) -> Result<Vec<Term>> {
        exprs.iter().map(|expr| self.expr(expr)).collect()
    }

    pub(super) fn expr(&mut self, expr: &Expr) -> Result<Term> {
        self.cx.check_interrupts()?;
        match &expr.kind {
            ExprKind::Literal(literal) => self.literal(literal),
            ExprKind::Column(parts) => self.column(parts),
            ExprKind::Star(parts) => self.whole_row(parts),
            ExprKind::Call(call) => self.call(call),
            ExprKind::Cast { operand, ty } => self.written_cast(operand, ty),
            ExprKind::Case { operand, branches, otherwise } => {
                self.indented(4, |p| p.case(operand.as_deref(), branches, otherwise.as_deref()))
            }
            ExprKind::InList { operand, list, negated } => self.in_list(operand, list, *negated),
            ExprKind::Subscript { operand, subscripts } => self.subscript(operand, subscripts),
            ExprKind::Exists(query)
            | ExprKind::Subquery(query)
            | ExprKind::ArrayQuery(query)
            | ExprKind::QuantifiedQuery { query, .. } => self.subquery(&expr.kind, query),
            _ => {
                let operands = expr.children().into_iter().map(|child| self.expr(child)).collect::<Result<_>>()?;
                self.combine(expr, operands)
            }
        }
    }

    /// The forms that need nothing but their printed operands.
    fn combine(&mut self, expr: &Expr, mut terms: Vec<Term>) -> Result<Term> {
        let test = |text| self.compound(text, Type::BOOL, Form::Operator(0));
        Ok(match &expr.kind {
            ExprKind::Unary { op, .. } | ExprKind::Binary { op, .. } => self.operator(split_operator(op).1, terms),
            ExprKind::And(_) => self.connect(Form::And, terms),
            ExprKind::Or(_) => self.connect(Form::Or, terms),
            ExprKind::Not(_) => self.negate(&terms[0]),
            ExprKind::Is { test: what, negated, .. } => {
                test(format!("{} IS {}{what}", self.operand(&terms[0]), when(*negated, "NOT ")))
            }
            ExprKind::IsDistinct { negated, .. } => {
                let (sides, _) = self.operands("=", terms);
                let distinct =
                    test(format!("{} IS DISTINCT FROM {}", self.operand(&sides[0]), self.operand(&sides[1])));
                if *negated { self.negate(&distinct) } else { distinct }
            }
            ExprKind::Between { negated, symmetric: false, .. } => self.between(&terms, *negated)?,
            ExprKind::Between { negated, .. } => {
                let ascending = self.between(&terms, *negated)?;
                terms.swap(1, 2);
                let both = vec![ascending, self.between(&terms, *negated)?];
                self.connect(if *negated { Form::And } else { Form::Or }, both)
            }
            ExprKind::Quantified { op, quantifier, .. } => {
                self.quantified(terms.remove(0), split_operator(op).1, *quantifier, terms.remove(0))
            }
            ExprKind::Array(_) => self.array(shared_type(&terms), terms),
            ExprKind::Row(_) => Term::new(format!("ROW({})", list(&terms)), Type::RECORD, Form::Closed),
            ExprKind::Coalesce(_) | ExprKind::Greatest(_) | ExprKind::Least(_) => {
                let (name, ty) = (expr.column_name().to_uppercase(), shared_type(&terms));
                Term::new(format!("{name}({})", list(&self.coerce_all(terms, ty))), ty, Form::Closed)
            }
            ExprKind::NullIf(..) => {
                let (args, _) = self.operands("=", terms);
                Term::new(format!("NULLIF({})", list(&args)), args[0].ty, Form::Closed)
            }
            ExprKind::Collate { collation, .. } => {
                let term = self.settle(terms.remove(0), Type::TEXT);
                let name =
                    crate::system::names::collation_name(self.cx, crate::bind::find_collation(self.cx, collation)?);
                self.compound(format!("{} COLLATE {name}", self.operand(&term)), term.ty, Form::Open)
            }
            ExprKind::Field { field, .. } => {
                let field = field.as_deref().map_or("*".into(), quote_ident);
                Term::new(format!("({}).{field}", terms[0].text), UNRESOLVED, Form::Closed)
            }
            ExprKind::ValueFunction { name, .. } => {
                let call = Call { name: Name::new(None, name), ..Call::default() };
                Term::new(expr.to_string(), self.overload(&call, &[]).map_or(UNRESOLVED, |(_, ty)| ty), Form::Closed)
            }
            _ => Term::new(expr.to_string(), UNRESOLVED, Form::Closed),
        })
    }

    fn literal(&self, literal: &Literal) -> Result<Term> {
        let text = literal.to_string();
        Ok(match literal {
            Literal::Null => Term::new(text, Type::UNKNOWN, Form::Untyped(None)),
            Literal::String(string) => Term::new(text, Type::UNKNOWN, Form::Untyped(Some(string.clone()))),
            Literal::Bool(_) => Term::new(text, Type::BOOL, Form::Constant),
            Literal::Integer(_) | Literal::Numeric(_) => {
                self.constant(Some(&text), Value::number_literal(&text)?.1, -1)
            }
        })
    }

    fn written_cast(&mut self, operand: &Expr, ty: &TypeName) -> Result<Term> {
        let Declared { ty, typmod, domain } = resolve_declared(self.cx, ty)?;
        if let Some(domain) = domain {
            let term = self.expr(operand).map(|term| self.settle(term, ty))?;
            let operand = parenthesized_if(!self.pretty || !term.is_closed(), &term.text);
            return Ok(Term::new(format!("{operand}::{}", names::type_name(self.cx, domain, None)), ty, Form::Closed));
        }
        if let (ExprKind::Array(elements), true) = (&operand.kind, ty.is_array()) {
            let elements = self.exprs(elements)?.into_iter().map(|term| self.cast(term, ty.base(), typmod)).collect();
            return Ok(self.array(ty.base(), elements));
        }
        self.expr(operand).map(|term| self.cast(term, ty, typmod))
    }

    fn array(&self, element: Type, terms: Vec<Term>) -> Term {
        let ty = if element == UNRESOLVED { element } else { element.array() };
        let label =
            if terms.is_empty() { format!("::{}", names::type_name(self.cx, ty, Some(-1))) } else { String::new() };
        Term::new(format!("ARRAY[{}]{label}", list(&self.coerce_all(terms, element))), ty, Form::Closed)
    }

    /// The types of an operator's operands and of its result.
    fn signature(&self, op: &str, types: &[Type]) -> (Vec<Type>, Type) {
        match resolve_operator(op, types, self.cx) {
            Ok(resolved) if !types.contains(&UNRESOLVED) => {
                // PostgreSQL has an operator for each pair of widths, and for each pair of date types.
                let mixes = |family: &[Type]| types.iter().chain(&resolved.args).all(|ty| family.contains(ty));
                let is_exact = (mixes(&[Type::INT2, Type::INT4, Type::INT8]) && !"%&|#".contains(op))
                    || mixes(&[Type::FLOAT4, Type::FLOAT8])
                    || (mixes(&[Type::DATE, Type::TIMESTAMP, Type::TIMESTAMPTZ]) && op != "-");
                (if is_exact { types.to_vec() } else { resolved.args }, resolved.result)
            }
            _ => (vec![UNRESOLVED; types.len()], UNRESOLVED),
        }
    }

    fn operands(&self, op: &str, terms: Vec<Term>) -> (Vec<Term>, Type) {
        let (types, result) = self.signature(op, &Vec::from_iter(terms.iter().map(|term| term.ty)));
        (terms.into_iter().zip(types).map(|(term, ty)| self.coerce(term, ty)).collect(), result)
    }

    fn operator(&self, op: &str, terms: Vec<Term>) -> Term {
        let (terms, ty) = self.operands(op, terms);
        let op = &*names::operator_name(self.cx, op, &Vec::from_iter(terms.iter().map(|term| term.ty)));
        let [left, right] = &terms[..] else {
            return self.compound(format!("{op} {}", self.operand(&terms[0])), ty, Form::Operator(0));
        };
        let rank = match op {
            "+" | "-" => 1,
            "*" | "/" | "%" => 2,
            _ => 0,
        };
        let side = |term: &Term, least| match term.form {
            Form::Operator(inner) if rank > 0 && inner >= least => term.text.clone(),
            _ => self.operand(term),
        };
        self.compound(format!("{} {op} {}", side(left, rank), side(right, rank + 1)), ty, Form::Operator(rank))
    }

    fn connect(&self, form: Form, terms: Vec<Term>) -> Term {
        let texts = self.coerce_all(terms, Type::BOOL).into_iter().map(|term| match (&term.form, &form) {
            (Form::Open, _) | (Form::Or, Form::And) => self.operand(&term),
            _ => term.text,
        });
        self.compound(Vec::from_iter(texts).join(if form == Form::And { " AND " } else { " OR " }), Type::BOOL, form)
    }

    fn negate(&self, term: &Term) -> Term {
        let operand = if matches!(term.form, Form::Operator(_)) { term.text.clone() } else { self.operand(term) };
        self.compound(format!("NOT {operand}"), Type::BOOL, Form::And)
    }

    fn compare(&mut self, left: &Term, op: &str, right: &Term) -> Result<Term> {
        let sides = vec![self.repeat(left)?, self.repeat(right)?];
        Ok(self.operator(op, sides))
    }

    fn between(&mut self, terms: &[Term], negated: bool) -> Result<Term> {
        let (low, high, form) = if negated { ("<", ">", Form::Or) } else { (">=", "<=", Form::And) };
        let tests = vec![self.compare(&terms[0], low, &terms[1])?, self.compare(&terms[0], high, &terms[2])?];
        Ok(self.connect(form, tests))
    }

    fn quantified(&self, left: Term, op: &str, quantifier: Quantifier, array: Term) -> Term {
        let (types, _) = self.signature(op, &[left.ty, array.ty.element().unwrap_or(array.ty)]);
        let (left, array) = (self.coerce(left, types[0]), self.coerce(array, types[1].array()));
        let op = names::operator_name(self.cx, op, &types);
        self.compound(
            format!("{} {op} {quantifier} ({})", self.operand(&left), self.operand(&array)),
            Type::BOOL,
            Form::Open,
        )
    }

    /// Several items without columns form an array. Each other item gets a comparison of its own.
    fn in_list(&mut self, operand: &Expr, items: &[Expr], negated: bool) -> Result<Term> {
        let (op, quantifier, form) =
            if negated { ("<>", Quantifier::All, Form::And) } else { ("=", Quantifier::Any, Form::Or) };
        let left = self.expr(operand)?;
        let mut items = Vec::from_iter(self.exprs(items)?.into_iter().zip(items.iter().map(has_column)));
        let fixed = Vec::from_iter(items.iter().filter(|(_, varies)| !varies).map(|(term, _)| term.clone()));
        let (ty, mut tests) = (shared_type([&left].into_iter().chain(&fixed)), Vec::new());
        if fixed.len() > 1 && !ty.is_pseudo() && !ty.is_array() {
            items.retain(|&(_, varies)| varies);
            tests.push(self.quantified(left.clone(), op, quantifier, self.array(ty, fixed)));
        }
        for (item, _) in &items {
            tests.push(self.compare(&left, op, item)?);
        }
        Ok(if tests.len() == 1 { tests.remove(0) } else { self.connect(form, tests) })
    }

    fn case(&mut self, operand: Option<&Expr>, branches: &[(Expr, Expr)], otherwise: Option<&Expr>) -> Result<Term> {
        let operand = operand.map(|operand| self.expr(operand)).transpose()?.map(|term| self.settle(term, Type::TEXT));
        let results = branches.iter().map(|(_, result)| self.expr(result)).collect::<Result<Vec<_>>>()?;
        let otherwise = self.expr(otherwise.unwrap_or(&Expr::new(ExprKind::Literal(Literal::Null))))?;
        let ty = shared_type([&otherwise].into_iter().chain(&results));
        let mut text = format!("{}CASE {}", self.line(-4), list(operand.as_slice()));
        for ((condition, _), result) in branches.iter().zip(self.coerce_all(results, ty)) {
            let condition = self.expr(condition)?;
            let wanted = operand.as_ref().map_or(Type::BOOL, |it| self.signature("=", &[it.ty, condition.ty]).0[1]);
            text += &format!("{}WHEN {} THEN {}", self.line(0), self.settle(condition, wanted).text, result.text);
        }
        text += &format!("{}ELSE {}{}END", self.line(0), self.coerce(otherwise, ty).text, self.line(-4));
        Ok(Term::new(text, ty, Form::Closed))
    }

    fn subscript(&mut self, operand: &Expr, subscripts: &[Subscript]) -> Result<Term> {
        let container = self.expr(operand)?;
        let mut text = parenthesized_if(!matches!(container.form, Form::Column(_)), &container.text);
        let (mut ty, key) = container.ty.element().map_or((container.ty, Type::TEXT), |element| (element, Type::INT4));
        let mut bound = |expr: Option<&Expr>| {
            expr.map_or(Ok(String::new()), |expr| self.expr(expr).map(|term| self.settle(term, key).text))
        };
        for subscript in subscripts {
            text += &match subscript {
                Subscript::Index(index) => format!("[{}]", bound(Some(index))?),
                Subscript::Slice(low, high) => {
                    ty = container.ty;
                    format!("[{}:{}]", bound(low.as_ref())?, bound(high.as_ref())?)
                }
            };
        }
        Ok(Term::new(text, ty, Form::Closed))
    }

    fn subquery(&mut self, kind: &ExprKind, query: &Query) -> Result<Term> {
        let (query, columns) = self.query(query, Output::default())?;
        let ty = columns.first().map_or(UNRESOLVED, |(_, term)| term.ty);
        let (text, ty) = match kind {
            ExprKind::Exists(_) => (format!("(EXISTS ({query}))"), Type::BOOL),
            ExprKind::ArrayQuery(_) => (format!("ARRAY({query})"), if ty == UNRESOLVED { ty } else { ty.array() }),
            ExprKind::QuantifiedQuery { op, quantifier, left, .. } => {
                let op = split_operator(op).1;
                let left = match &left.kind {
                    ExprKind::Row(fields) if fields.len() > 1 => format!("({})", list(&self.exprs(fields)?)),
                    _ => {
                        let left = self.expr(left)?;
                        let (types, _) = self.signature(op, &[left.ty, ty]);
                        self.operand(&self.coerce(left, types[0]))
                    }
                };
                let test =
                    if op == "=" && *quantifier == Quantifier::Any { "IN" } else { &format!("{op} {quantifier}") };
                (format!("({left} {test} ({query}))"), Type::BOOL)
            }
            _ => (format!("({query})"), ty),
        };
        Ok(Term::new(text, ty, Form::Operator(0)))
    }
}

pub(super) fn has_column(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Column(_)) || expr.children().into_iter().any(has_column)
}
