//! Type names, casts, and the types of literals and parameters.

use std::mem;

use lc_sql_syntax::ast;
use lc_sql_types::{
    Cast, Coercion, Collation, Environment, Result, Type, TypeKind, Value, bail, can_cast, common_type, error,
};

use super::Binder;
use super::collation::check_explicit;
use super::system_values::SystemValue;
use crate::context::Context;
use crate::expr::{Derivation, Expr, Op};
use crate::schema::{Declared, PG_CATALOG};

const NO_SUCH_TYPES: &str = "Lightcone has neither PostGIS nor pgvector. Use point, real[] or bytea instead.";

/// The protocol counts parameters in 16 bits.
const PARAMETERS_MAX: usize = 65535;

/// The type of the values of a named type, and its modifier.
pub(crate) fn resolve_type(cx: &Context, written: &ast::TypeName) -> Result<(Type, i32)> {
    resolve_declared(cx, written).map(|declared| (declared.ty, declared.typmod))
}

pub(crate) fn resolve_declared(cx: &Context, written: &ast::TypeName) -> Result<Declared> {
    let ast::Name { schema, name, pos, .. } = &written.name;
    check_qualifiers(cx, &written.name)?;
    let exists = |ty: &Type| {
        ty.extension().is_none_or(|it| cx.schema.extension(it).is_some_and(|it| it.namespace == PG_CATALOG))
    };
    let built_in = if is_built_in(&written.name) { Type::from_name(name).filter(exists) } else { None };
    let find = |name| cx.schema.find_type(cx.session.search_path(), schema.as_deref(), name);
    let found = built_in.or_else(|| find(name)).or_else(|| find(name.strip_prefix('_')?).map(Type::array));
    let absent = crate::catalog::absent_types::absent_type(name);
    let standard = || absent?.domain_base().filter(|_| schema.as_deref() == Some("information_schema"));
    match found.or_else(standard) {
        Some(ty) if !written.array || ty.array().oid() != 0 => {
            let typmod = ty.base().typmod(&written.modifiers).map_err(|error| error.at(pos.0))?;
            let declared = cx.schema.declared(if written.array { ty.array() } else { ty }, typmod);
            declared.ok_or_else(|| error!(FEATURE_NOT_SUPPORTED, "an array of a domain over an array is not supported"))
        }
        _ if absent.is_some_and(|it| it.domain_base().is_none()) => {
            Err(error!(FEATURE_NOT_SUPPORTED, "type \"{name}\" is not supported")
                .with_hint("Use text, jsonb or an array instead.")
                .at(pos.0))
        }
        _ => {
            let mut error = error!(UNDEFINED_OBJECT, "type \"{name}\" does not exist").at(pos.0);
            error.hint = ["geometry", "geography", "vector"].contains(&name.as_str()).then(|| NO_SUCH_TYPES.into());
            Err(error)
        }
    }
}

/// True if the name can refer to an object in `pg_catalog`.
pub(super) fn is_built_in(name: &ast::Name) -> bool {
    matches!(name.schema.as_deref(), None | Some("pg_catalog"))
}

pub(super) fn check_database(cx: &Context, name: &ast::Name) -> Result<()> {
    if name.database.as_ref().is_some_and(|database| *database != cx.session.database.name) {
        return Err(
            error!(FEATURE_NOT_SUPPORTED, "cross-database references are not implemented: {name}").at(name.pos.0)
        );
    }
    Ok(())
}

pub(super) fn check_qualifiers(cx: &Context, name: &ast::Name) -> Result<()> {
    check_database(cx, name)?;
    match name.schema.as_deref() {
        None | Some("pg_catalog" | "information_schema" | "pg_temp") => Ok(()),
        Some(schema) if cx.schema.find_namespace(schema).is_some() => Ok(()),
        Some(schema) => Err(error!(INVALID_SCHEMA_NAME, "schema \"{schema}\" does not exist").at(name.pos.0)),
    }
}

fn apply_typmod(expr: Expr, typmod: i32, explicit: bool) -> Expr {
    let ty = expr.ty;
    let checked = match Cast::find(ty, ty) {
        // The modifier of that operation is what it applies, so it must stay.
        Some(cast) if typmod < 0 && matches!(expr.op, Op::Typmod { .. }) => {
            Expr::new(Op::Cast { cast, explicit }, vec![expr], ty)
        }
        _ if typmod < 0 || typmod == expr.typmod => expr,
        _ => Expr::new(Op::Typmod { explicit }, vec![expr], ty),
    };
    checked.with_typmod(typmod)
}

/// Makes values fit the constraints of a domain or a composite type. Only with `explicit` are long strings cut.
pub(super) fn conforming(expr: Expr, declared: Declared, explicit: bool) -> Expr {
    match declared.has_constraints() {
        true => Expr::new(Op::Conform { declared, explicit }, vec![expr], declared.ty).with_typmod(declared.typmod),
        false => expr,
    }
}

/// Makes a row that is filled from text fit the type of its base row, which is the argument at `base_at`.
pub(super) fn populated(row: Expr, base_at: usize) -> Expr {
    let declared = if let Op::Conform { declared, .. } = row.args[base_at].op { declared } else { row.ty.into() };
    conforming(row, declared, false)
}

/// Applies [`populated`] if this calls hstore's `populate_record` or `#=`.
pub(super) fn checked_population(call: Expr) -> Expr {
    let populates = matches!(&call.op, Op::Call(it) if matches!(it.function.signature.name, "populate_record" | "#="));
    if populates { populated(call, 0) } else { call }
}

impl Binder<'_, '_> {
    pub(super) fn parameter(&mut self, number: u32, pos: u32) -> Result<Expr> {
        if self.names.is_some() && (1..=self.parameters.len()).contains(&(number as usize)) {
            return self.variable_in_slot(number as usize - 1);
        }
        let limit = if self.accepts_more_parameters { PARAMETERS_MAX } else { self.parameters.len() };
        let Some(index) = (number as usize).checked_sub(1).filter(|index| *index < limit) else {
            return Err(error!(UNDEFINED_PARAMETER, "there is no parameter ${number}").at(pos));
        };
        self.parameters.resize(self.parameters.len().max(index + 1), Type::UNKNOWN);
        if self.parameters[index] == Type::UNKNOWN {
            self.untyped.insert((pos, index));
        }
        Ok(Expr::new(Op::Parameter(index), vec![], self.parameters[index]))
    }

    /// Converts by any cast. The caller has checked that the context allows it.
    pub(super) fn convert(&mut self, expr: Expr, to: Type) -> Result<Expr> {
        self.convert_with(expr, to, -1, false)
    }

    pub(super) fn convert_all(&mut self, exprs: Vec<Expr>, types: &[Type]) -> Result<Vec<Expr>> {
        exprs.into_iter().zip(types).map(|(expr, ty)| self.convert(expr, *ty)).collect()
    }

    fn convert_with(&mut self, expr: Expr, to: Type, typmod: i32, explicit: bool) -> Result<Expr> {
        match (&expr.op, expr.ty) {
            (_, from) if from == to || to == Type::ANYARRAY && from.is_array() => Ok(expr),
            (Op::Row(_), Type::RECORD) if to.kind() == TypeKind::Composite => self.row_as(expr, to, explicit),
            (Op::Constant(Value::Null), Type::UNKNOWN) => Ok(Expr { ty: to, ..expr }),
            (Op::Constant(Value::Text(text)), Type::UNKNOWN) => {
                let literal = self.literal_as(text, to, typmod, expr.pos)?;
                let is_collated = expr.collation != Derivation::Default && Collation::applies_to(to);
                Ok(if is_collated { literal.with_collation(expr.collation) } else { literal })
            }
            (&Op::Parameter(index), Type::UNKNOWN) => {
                let known = mem::replace(&mut self.parameters[index], to);
                if known != Type::UNKNOWN && known != to {
                    let error = error!(AMBIGUOUS_PARAMETER, "inconsistent types deduced for parameter ${}", index + 1);
                    return Err(error.with_detail(format!("{known} versus {to}")).at(expr.pos));
                }
                self.untyped.remove(&(expr.pos, index));
                Ok(Expr { ty: to, ..expr })
            }
            _ if to == Type::POINT && self.system_value(&expr) == Some(SystemValue::RowId) => {
                Err(SystemValue::RowId.misuse())
            }
            (_, from) => match Cast::find(from, to) {
                Some(cast) => Ok(Expr::new(Op::Cast { cast, explicit }, vec![expr], to)),
                None => bail!(CANNOT_COERCE, "cannot cast type {} to {}", self.type_name(from), self.type_name(to)),
            },
        }
    }

    /// Gives each field its type, so that literals and parameters get theirs.
    fn row_as(&mut self, row: Expr, to: Type, explicit: bool) -> Result<Expr> {
        let (fields, context) = (self.cx.fields(to)?, if explicit { Coercion::Explicit } else { Coercion::Assignment });
        if row.args.len() != fields.len()
            || !row.args.iter().zip(&*fields).all(|(arg, it)| can_cast(arg.ty, it.1, context))
        {
            return Err(error!(CANNOT_COERCE, "cannot cast type record to {}", self.type_name(to)).at(row.pos));
        }
        let args =
            row.args.into_iter().zip(&*fields).map(|(arg, (_, ty))| self.convert(arg, *ty)).collect::<Result<_>>()?;
        Ok(Expr::new(Op::Row(fields), args, to))
    }

    pub(super) fn cast_to_declared(&mut self, expr: Expr, declared: Declared, pos: u32) -> Result<Expr> {
        // The text of a row, or of an array of a domain, is input for each field or element. Input is never cut short.
        let has_parts = declared.ty.base().is_row() || declared.domain.is_some_and(Type::is_array);
        let is_input = has_parts && (expr.ty == Type::UNKNOWN || expr.ty.is_string());
        let cast = self.cast(expr, (declared.ty, if is_input { -1 } else { declared.typmod }), pos)?;
        Ok(conforming(cast, declared, !is_input))
    }

    fn literal_as(&mut self, text: &str, ty: Type, typmod: i32, pos: u32) -> Result<Expr> {
        // Only an interval's modifier changes how the text is read.
        let typmod = if ty == Type::INTERVAL { typmod } else { -1 };
        let value = Value::from_text_with(text, ty, typmod, self.cx).map_err(|error| error.at(pos))?;
        self.memory.grow(value.memory_bytes())?;
        if let Some(dependencies) = self.own_dependencies().filter(|_| !ty.is_string()) {
            dependencies.literals.push((pos, ty, value.clone()));
            if ty == Type::REGCLASS {
                dependencies.relations.insert(value.as_int()? as u32);
            }
        }
        Ok(Expr::constant(value, ty).with_typmod(typmod).at(pos))
    }

    pub(super) fn cast(&mut self, expr: Expr, (ty, typmod): (Type, i32), pos: u32) -> Result<Expr> {
        // The length determines which bits of an integer remain.
        if ty == Type::BIT && matches!(expr.ty, Type::INT4 | Type::INT8) {
            return Ok(self.built_in("bit", vec![expr, Expr::constant(typmod, Type::INT4)])?.with_typmod(typmod));
        }
        // A cast to `unknown` changes only the position, under which `untyped` would keep this mention for ever.
        if let (&Op::Parameter(index), Type::UNKNOWN) = (&expr.op, ty) {
            self.untyped.remove(&(expr.pos, index));
        }
        Ok(apply_typmod(self.convert_with(expr, ty, typmod, true).map_err(|error| error.at(pos))?, typmod, true))
    }

    /// Converts a value for storing. `target` is the name of the column, if there is one.
    pub(super) fn assign(&mut self, expr: Expr, (ty, typmod): (Type, i32), target: Option<&str>) -> Result<Expr> {
        let expr = self.as_region(expr, ty)?;
        if !can_cast(expr.ty, ty, Coercion::Assignment) {
            let target = target.map_or("the target".to_owned(), |name| format!("column \"{name}\""));
            let (expected, found) = (self.type_name(ty), self.type_name(expr.ty));
            let error = error!(DATATYPE_MISMATCH, "{target} is of type {expected} but expression is of type {found}");
            return Err(error.with_hint("You will need to rewrite or cast the expression.").at(expr.pos));
        }
        Ok(apply_typmod(self.convert_with(expr, ty, typmod, false)?, typmod, false))
    }

    /// Binds the argument of a construct that takes one particular type.
    pub(super) fn typed(&mut self, expr: &ast::Expr, ty: Type, construct: &str) -> Result<Expr> {
        let expr = self.expr(expr)?;
        self.require(expr, ty, construct)
    }

    pub(super) fn require(&mut self, expr: Expr, ty: Type, construct: &str) -> Result<Expr> {
        if !can_cast(expr.ty, ty, Coercion::Assignment) {
            let found = self.type_name(expr.ty);
            return Err(
                error!(DATATYPE_MISMATCH, "argument of {construct} must be type {ty}, not type {found}").at(expr.pos)
            );
        }
        self.convert(expr, ty)
    }

    /// Makes a literal or parameter text if nothing else has given it a type.
    pub(super) fn settle(&mut self, expr: &mut Expr) -> Result<()> {
        if expr.ty == Type::UNKNOWN {
            *expr = self.convert(mem::take(expr), Type::TEXT)?;
        }
        Ok(())
    }

    /// Prepares a key for sorting or grouping. `operator` is the kind of operator that the error names.
    pub(super) fn comparable(&mut self, expr: &mut Expr, operator: &str) -> Result<()> {
        self.settle(expr)?;
        if !expr.ty.is_ordered() {
            return Err(error!(UNDEFINED_FUNCTION, "could not identify an {operator} operator for type {}", expr.ty)
                .at(expr.pos));
        }
        if operator == "ordering" { self.check_sorting(expr) } else { Ok(()) }
    }

    /// Converts the alternatives of a construct to their common type, and returns it with their common modifier.
    pub(super) fn unify(&mut self, mut exprs: Vec<&mut Expr>, construct: &str) -> Result<(Type, i32)> {
        let types: Vec<_> = exprs.iter().map(|expr| expr.ty).collect();
        let ty = common_type(&types).map_err(|(index, chosen)| {
            let (chosen, other) = (self.type_name(chosen), self.type_name(types[index]));
            error!(DATATYPE_MISMATCH, "{construct} types {chosen} and {other} cannot be matched").at(exprs[index].pos)
        })?;
        for expr in &mut exprs {
            if !can_cast(expr.ty, ty, Coercion::Implicit) {
                let (from, to) = (self.type_name(expr.ty), self.type_name(ty));
                return Err(error!(CANNOT_COERCE, "{construct} could not convert type {from} to {to}").at(expr.pos));
            }
            **expr = self.convert(mem::take(expr), ty)?;
        }
        check_explicit(self.cx, exprs.iter().map(|expr| &**expr))?;
        Ok((ty, exprs.iter().map(|expr| expr.typmod).reduce(|a, b| if a == b { a } else { -1 }).unwrap_or(-1)))
    }
}
