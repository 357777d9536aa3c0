//! Function calls with their windows, and the expressions that begin with a keyword.

use lc_sql_types::keyword::Usage;
use lc_sql_types::{Result, SqlState};

use super::{Parser, builtin};
use crate::ast::{
    Call, Expr, ExprKind, Frame, FrameBound, FrameExclusion, FrameUnit, Literal, Name, Pos, TypeName, Window,
};
use crate::lexer::Kind;
use crate::{error_at, syntax_error, unsupported};

const CLOCK_FUNCTIONS: [&str; 4] = ["current_time", "current_timestamp", "localtime", "localtimestamp"];
const VALUE_FUNCTIONS: [&str; 7] =
    ["current_catalog", "current_date", "current_role", "current_schema", "current_user", "session_user", "user"];

pub(super) fn builtin_call(name: &str, args: Vec<Expr>, pos: Pos) -> ExprKind {
    ExprKind::Call(Box::new(Call { name: builtin(name, pos), args, ..Call::default() }))
}

impl Parser<'_> {
    pub(super) fn special_form(&mut self) -> Result<Option<ExprKind>> {
        let Kind::Word(Usage::Reserved | Usage::Column | Usage::Function) = self.kind() else { return Ok(None) };
        let (word, pos, called) = (self.text(), self.pos(), self.peek(1).text == "(");
        if let Some(name) = CLOCK_FUNCTIONS.into_iter().find(|&name| name == word) {
            let precision = self.skip().precision_modifier()?.map(i32::unsigned_abs);
            return Ok(Some(ExprKind::ValueFunction { name, precision }));
        }
        if let Some(name) = VALUE_FUNCTIONS.into_iter().find(|&name| name == word && !self.sees("current_schema (")) {
            self.skip();
            return Ok(Some(ExprKind::ValueFunction { name, precision: None }));
        }
        Ok(Some(match word {
            "true" | "false" => ExprKind::Literal(Literal::Bool(self.advance() == "true")),
            _ if self.eat("null") => ExprKind::Literal(Literal::Null),
            _ if self.eat("default") => ExprKind::Default,
            "case" => self.skip().case()?,
            "array" if called => ExprKind::ArrayQuery(self.skip().parens(Self::query)?),
            "array" => self.skip().array()?.kind,
            "cast" => self.skip().parens(|p| {
                Ok(ExprKind::Cast { operand: Box::new(p.expr()?), ty: Box::new(p.expect("as")?.type_name()?) })
            })?,
            "collation" => return self.refuse("", &["collation for"]).map(|()| None),
            _ if !called => return Ok(None),
            "exists" => ExprKind::Exists(self.skip().parens(Self::query)?),
            "coalesce" => ExprKind::Coalesce(self.skip().tuple(Self::expr)?),
            "greatest" => ExprKind::Greatest(self.skip().tuple(Self::expr)?),
            "least" => ExprKind::Least(self.skip().tuple(Self::expr)?),
            "nullif" => {
                self.skip().parens(|p| Ok(ExprKind::NullIf(p.expr()?.into(), p.expect(",")?.expr()?.into())))?
            }
            "grouping" => builtin_call(word, self.skip().tuple(Self::expr)?, pos),
            "extract" => builtin_call(word, self.skip().parens(Self::extract_args)?, pos),
            "position" => builtin_call(word, self.skip().parens(Self::position_args)?, pos),
            "substring" => self.skip().parens(|p| p.substring(pos))?,
            "overlay" => builtin_call(word, self.skip().parens(Self::overlay_args)?, pos),
            "trim" => self.skip().parens(|p| p.trim(pos))?,
            "normalize" => builtin_call(word, self.skip().parens(Self::normalize_args)?, pos),
            "treat" => return Err(unsupported("TREAT", pos)),
            _ if word.starts_with("xml") => {
                let error = unsupported(&word.to_ascii_uppercase(), pos);
                return Err(error.with_hint("Store XML as text, and process it in the application."));
            }
            _ => return Ok(None),
        }))
    }

    fn normalize_args(&mut self) -> Result<Vec<Expr>> {
        let text = self.expr()?;
        let form = self.after(",", |p| p.normal_form().ok_or_else(|| p.unexpected()))?;
        Ok([text].into_iter().chain(form).collect())
    }

    /// The name of one of Unicode's normal forms, as a string.
    pub(super) fn normal_form(&mut self) -> Option<Expr> {
        let (pos, form) =
            (self.pos(), self.choose(&[("nfc", "NFC"), ("nfd", "NFD"), ("nfkc", "NFKC"), ("nfkd", "NFKD")])?);
        Some(Expr { kind: ExprKind::Literal(Literal::String(form.to_owned())), pos })
    }

    fn case(&mut self) -> Result<ExprKind> {
        let operand = if self.sees("when") { None } else { Some(Box::new(self.expr()?)) };
        let mut branches = Vec::new();
        while branches.is_empty() || self.sees("when") {
            branches.push((self.expect("when")?.expr()?, self.expect("then")?.expr()?));
        }
        let otherwise = self.after("else", Self::expr)?.map(Box::new);
        self.expect("end")?;
        Ok(ExprKind::Case { operand, branches, otherwise })
    }

    fn array(&mut self) -> Result<Expr> {
        let pos = self.pos();
        let elements = match self.expect("[")?.text() {
            "]" => Vec::new(),
            "[" => self.list(|p| p.nested(Self::array))?,
            _ => self.list(Self::expr)?,
        };
        self.expect("]")?;
        Ok(Expr { kind: ExprKind::Array(elements), pos })
    }

    fn extract_args(&mut self) -> Result<Vec<Expr>> {
        let pos = self.pos();
        let field = if self.sees_string() { self.string()? } else { self.identifier()? };
        Ok(vec![Expr { kind: ExprKind::Literal(Literal::String(field)), pos }, self.expect("from")?.expr()?])
    }

    fn position_args(&mut self) -> Result<Vec<Expr>> {
        let needle = self.restricted_expr()?;
        Ok(vec![self.expect("in")?.restricted_expr()?, needle])
    }

    fn substring(&mut self, pos: Pos) -> Result<ExprKind> {
        let mut args = vec![self.expr()?];
        if self.eat("from") {
            args.push(self.expr()?);
            args.extend(self.after("for", Self::expr)?);
        } else if let Some(length) = self.after("for", Self::expr)? {
            args.extend(match self.after("from", Self::expr)? {
                Some(start) => [start, length],
                None => {
                    let ty = Box::new(TypeName { name: builtin("int4", length.pos), modifiers: vec![], array: false });
                    let length = Expr { pos: length.pos, kind: ExprKind::Cast { operand: Box::new(length), ty } };
                    [Expr::new(ExprKind::Literal(Literal::Integer(1))), length]
                }
            });
        } else if self.eat("similar") {
            args.extend([self.expr()?, self.expect("escape")?.expr()?]);
        } else {
            args.extend(self.list_after(",", Self::expr)?);
            let name = Name { pos, ..Name::new(None, "substring") };
            return Ok(ExprKind::Call(Box::new(Call { name, args, ..Call::default() })));
        }
        Ok(builtin_call("substring", args, pos))
    }

    fn overlay_args(&mut self) -> Result<Vec<Expr>> {
        let mut args = self.list(Self::expr)?;
        if args.len() == 1 && self.eat("placing") {
            args.extend([self.expr()?, self.expect("from")?.expr()?]);
            args.extend(self.after("for", Self::expr)?);
        }
        Ok(args)
    }

    fn trim(&mut self, pos: Pos) -> Result<ExprKind> {
        let name = self.choose(&[("leading", "ltrim"), ("trailing", "rtrim"), ("both", "btrim")]).unwrap_or("btrim");
        let from = self.eat("from");
        let mut args = self.list(Self::expr)?;
        if !from && args.len() == 1 {
            args.splice(..0, self.list_after("from", Self::expr)?);
        }
        Ok(builtin_call(name, args, pos))
    }

    /// What follows a function's name.
    pub(super) fn call(&mut self, name: Name) -> Result<ExprKind> {
        self.tables.push([&name.name, "()"].concat());
        let mut call = Box::new(Call { name, star: self.expect("(")?.eat("*"), ..Call::default() });
        if !call.star && !self.sees(")") {
            call.distinct = !self.eat("all") && self.eat("distinct");
            while call.args.is_empty() || (!call.variadic && self.eat(",")) {
                self.argument(&mut call)?;
            }
            call.order_by = self.list_by("order", Self::sort_key)?;
        }
        if self.expect(")")?.sees("within") {
            if call.distinct || call.variadic || !call.order_by.is_empty() {
                return Err(syntax_error("cannot use DISTINCT, VARIADIC or ORDER BY with WITHIN GROUP", self.pos()));
            }
            call.order_by = self.expect("within group")?.parens(|p| p.expect("order by")?.list(Self::sort_key))?;
            call.within_group = true;
        }
        call.filter = self.after("filter", |p| p.parens(|p| p.expect("where")?.expr()))?;
        call.over = self.after("over", |p| match p.text() {
            "(" => p.window(),
            _ => Ok(Window { pos: p.pos(), base: Some(p.identifier()?), bare: true, ..Window::default() }),
        })?;
        Ok(ExprKind::Call(call))
    }

    fn argument(&mut self, call: &mut Call) -> Result<()> {
        call.variadic = self.eat("variadic");
        let pos = self.pos();
        if call.args.len() == 100 {
            let message = "cannot pass more than 100 arguments to a function";
            return Err(error_at(SqlState::TOO_MANY_ARGUMENTS, message, call.name.pos));
        }
        if matches!(self.peek(1).text, "=>" | ":=") {
            let name = self.label()?;
            if call.arg_names.contains(&name) {
                return Err(syntax_error(format!("argument name \"{name}\" used more than once"), pos));
            }
            call.arg_names.push(name);
            self.skip();
        } else if !call.arg_names.is_empty() {
            return Err(syntax_error("positional argument cannot follow named argument", pos));
        }
        call.args.push(self.expr()?);
        Ok(())
    }

    pub(super) fn window(&mut self) -> Result<Window> {
        let pos = self.pos();
        let units = [("rows", FrameUnit::Rows), ("range", FrameUnit::Range), ("groups", FrameUnit::Groups)];
        self.parens(|p| {
            let named = p.sees_identifier() && !matches!(p.text(), "partition" | "rows" | "range" | "groups");
            Ok(Window {
                base: named.then(|| p.identifier()).transpose()?,
                bare: false,
                partition_by: p.list_by("partition", Self::expr)?,
                order_by: p.list_by("order", Self::sort_key)?,
                frame: p.choose(&units).map(|unit| p.frame(unit)).transpose()?,
                pos,
            })
        })
    }

    fn frame(&mut self, unit: FrameUnit) -> Result<Box<Frame>> {
        use FrameBound::{CurrentRow, Following, Preceding, UnboundedFollowing, UnboundedPreceding};
        let between = self.eat("between");
        let (start_pos, start) = (self.pos(), self.frame_bound()?);
        let (end_pos, end) =
            if between { (self.expect("and")?.pos(), self.frame_bound()?) } else { (start_pos, CurrentRow) };
        let invalid = |message, pos| Err(error_at(SqlState::WINDOWING_ERROR, message, pos));
        match (&start, &end) {
            (UnboundedFollowing, _) => return invalid("frame start cannot be UNBOUNDED FOLLOWING", start_pos),
            (_, UnboundedPreceding) => return invalid("frame end cannot be UNBOUNDED PRECEDING", end_pos),
            (CurrentRow, Preceding(_)) | (Following(_), Preceding(_) | CurrentRow) => {
                return invalid("frame cannot end before it starts", end_pos);
            }
            _ => {}
        }
        let exclusions = [
            ("current row", FrameExclusion::CurrentRow),
            ("group", FrameExclusion::Group),
            ("ties", FrameExclusion::Ties),
            ("no others", FrameExclusion::NoOthers),
        ];
        let exclusion = self.after("exclude", |p| p.one_of(&exclusions))?.unwrap_or(FrameExclusion::NoOthers);
        Ok(Box::new(Frame { unit, start, end, exclusion }))
    }

    fn frame_bound(&mut self) -> Result<FrameBound> {
        if self.eat("current row") {
            return Ok(FrameBound::CurrentRow);
        }
        let offset = self.unless("unbounded", Self::expr)?;
        if self.eat("preceding") {
            return Ok(offset.map_or(FrameBound::UnboundedPreceding, FrameBound::Preceding));
        }
        self.expect("following")?;
        Ok(offset.map_or(FrameBound::UnboundedFollowing, FrameBound::Following))
    }
}
