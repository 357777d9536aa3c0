//! Calls of functions, aggregates and window functions.

use lc_sql_syntax::ast::{Call, ExprKind, Literal, Window};
use lc_sql_syntax::quote_ident;
use lc_sql_types::{Result, Type};

use super::{Form, Printer, Term, UNRESOLVED, list, parenthesized_if, when};
use crate::callable::{Callable, rank_in_path};

impl Printer<'_> {
    /// The types of a function's arguments and of its result.
    pub(super) fn overload(&self, call: &Call, args: &[Term]) -> Option<(Vec<Type>, Type)> {
        let types = Vec::from_iter(args.iter().map(|term| term.ty));
        if types.contains(&UNRESOLVED) {
            return None;
        }
        Callable::resolve(self.cx, call, types, true).ok().map(|resolved| (resolved.args, resolved.result))
    }

    pub(super) fn call(&mut self, call: &Call) -> Result<Term> {
        let (name, args) = (&call.name.name, self.exprs(&call.args)?);
        let is_positional = call.arg_names.is_empty() && !call.variadic && !call.within_group;
        let (types, ty) = self
            .overload(call, &args)
            .filter(|_| is_positional)
            .unwrap_or_else(|| (vec![UNRESOLVED; args.len()], UNRESOLVED));
        if is_positional && call.name.schema.as_deref() == Some("pg_catalog") {
            let args = Vec::from_iter(args.iter().zip(&types).map(|(arg, &ty)| self.settle(arg.clone(), ty)));
            if let Some(text) = self.standard_syntax(call, &args) {
                return Ok(Term::new(text, ty, Form::Call));
            }
        }
        let mut args = Vec::from_iter(args.into_iter().zip(types).map(|(arg, ty)| self.coerce(arg, ty)));
        if let Some(text) = self.portable_form(name, &args) {
            return Ok(Term::new(text, ty, Form::Call));
        }
        for (arg, name) in args.iter_mut().rev().zip(call.arg_names.iter().rev()) {
            arg.text = format!("{} => {}", quote_ident(name), arg.text);
        }
        if let Some(last) = args.last_mut() {
            last.text.insert_str(0, when(call.variadic, "VARIADIC "));
        }
        let schema = self.qualifier(call).map_or(String::new(), |name| format!("{}.", quote_ident(name)));
        let mut text = format!(
            "{schema}{}({}{}{}",
            quote_ident(name),
            when(call.star, "*"),
            when(call.distinct, "DISTINCT "),
            list(&args)
        );
        if !call.order_by.is_empty() {
            text += if call.within_group { ") WITHIN GROUP (" } else { " " };
            // With DISTINCT, each key must repeat an argument, including its cast.
            let mut keys = call.order_by.clone();
            for key in keys.iter_mut().filter(|_| call.distinct) {
                if let Some(position) = call.args.iter().position(|arg| *arg == key.expr)
                    && args[position].form != Form::Constant
                {
                    key.expr.kind = ExprKind::Literal(Literal::Integer(position as i64 + 1));
                }
            }
            let outputs = args.into_iter().filter(|_| call.distinct).map(|arg| (String::new(), arg));
            text += &self.order_by(&keys, &Vec::from_iter(outputs))?;
        }
        text += ")";
        if let Some(filter) = &call.filter {
            text += &format!(" FILTER (WHERE {})", self.expr(filter)?.text);
        }
        if let Some(window) = &call.over {
            text += &format!(" OVER {}", self.window(window)?);
        }
        Ok(Term::new(text, ty, Form::Call))
    }

    /// The function's namespace, unless the search path finds the name only there.
    fn qualifier<'c>(&self, call: &'c Call) -> Option<&'c str> {
        let (written, name, schema) = (call.name.schema.as_deref()?, &call.name.name, &self.cx.schema);
        let Some(namespace) = schema.find_namespace(written) else {
            return (written == "information_schema").then_some(written);
        };
        let built_in = Callable::named(name).filter_map(|it| it.0.namespace(self.cx));
        let all = built_in.chain(schema.functions_named(name).map(|it| it.namespace));
        let first = all.filter_map(|oid| Some((rank_in_path(self.cx, oid)?, oid))).min();
        (first.map(|it| it.1) != Some(namespace.oid)).then_some(written)
    }

    /// The functions about regions, in terms that PostgreSQL has too. They are for `pg_dump`, which asks for text that
    /// works anywhere by emptying the search path.
    fn portable_form(&self, name: &str, args: &[Term]) -> Option<String> {
        match (name, args) {
            _ if !self.cx.session.search_path().is_empty() => None,
            ("gateway_region", []) => Some("current_setting('lightcone.gateway_region'::text, true)".to_owned()),
            ("default_to_database_primary_region", [region]) => {
                let own = self.cx.schema.regions()?;
                let names = Vec::from_iter(own.regions.iter().map(|it| &*it.name)).join("|");
                let [pattern, primary] = [format!("^({names})$"), own.primary.clone()].map(Literal::String);
                Some(format!("COALESCE(\"substring\"({}, {pattern}::text), {primary}::text)", region.text))
            }
            _ => None,
        }
    }

    /// Restores the forms that the parser has turned into qualified calls.
    fn standard_syntax(&self, call: &Call, args: &[Term]) -> Option<String> {
        let texts = Vec::from_iter(args.iter().map(|arg| &*arg.text));
        Some(match (&*call.name.name, &texts[..]) {
            ("extract", [_, source]) => match &call.args[0].kind {
                ExprKind::Literal(Literal::String(field)) => format!("EXTRACT({} FROM {source})", quote_ident(field)),
                _ => return None,
            },
            ("timezone", [_, _]) => format!("({} AT TIME ZONE {})", self.operand(&args[1]), self.operand(&args[0])),
            ("position", [text, needle]) => format!("POSITION(({needle}) IN ({text}))"),
            ("substring", [text, start]) if args[1].ty == Type::INT4 => format!("SUBSTRING({text} FROM {start})"),
            ("substring", [text, start, length]) => format!("SUBSTRING({text} FROM {start} FOR {length})"),
            ("overlay", [text, new, start]) => format!("OVERLAY({text} PLACING {new} FROM {start})"),
            ("overlay", [text, new, start, length]) => {
                format!("OVERLAY({text} PLACING {new} FROM {start} FOR {length})")
            }
            ("overlaps", [a, b, c, d]) => format!("(({a}, {b}) OVERLAPS ({c}, {d}))"),
            ("grouping", _) => format!("GROUPING({})", list(args)),
            ("btrim", [text, set @ ..]) => [&["TRIM(BOTH"], set, &["FROM", text]].concat().join(" ") + ")",
            ("ltrim", [text, set @ ..]) => [&["TRIM(LEADING"], set, &["FROM", text]].concat().join(" ") + ")",
            ("rtrim", [text, set @ ..]) => [&["TRIM(TRAILING"], set, &["FROM", text]].concat().join(" ") + ")",
            _ => return None,
        })
    }

    pub(super) fn window(&mut self, window: &Window) -> Result<String> {
        let mut parts = Vec::from_iter(window.base.iter().map(|base| quote_ident(base).into_owned()));
        if !window.partition_by.is_empty() {
            parts.push(format!("PARTITION BY {}", self.keys(&window.partition_by, &[])?.join(", ")));
        }
        if !window.order_by.is_empty() {
            parts.push(self.order_by(&window.order_by, &[])?);
        }
        parts.extend(window.frame.iter().map(|frame| frame.to_string()));
        Ok(parenthesized_if(!window.bare, &parts.join(" ")))
    }
}
