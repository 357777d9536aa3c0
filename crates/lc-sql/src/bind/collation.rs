//! `COLLATE`, and the choice of a collation for each operation that depends on one.

use lc_sql_syntax::ast;
use lc_sql_txn::Format;
use lc_sql_types::{Collation, Comparison, Error, Function, Result, Type, error};

use super::Binder;
use super::coerce::is_built_in;
use crate::context::Context;
use crate::expr::{Callee, Derivation, Expr, Op};

/// The collation that a `COLLATE` clause names for a value of the type.
pub(crate) fn resolve_collation(cx: &Context, name: &ast::Name, ty: Type) -> Result<Collation> {
    if !Collation::applies_to(ty) && ty != Type::UNKNOWN {
        return Err(error!(DATATYPE_MISMATCH, "collations are not supported by type {}", ty.display(cx)));
    }
    let collation = find_collation(cx, name)?;
    if collation.object().is_some() || !["default", "C", "POSIX", "ucs_basic"].contains(&collation.name()) {
        cx.txn.require_format(Format::Level15, "this collation")?;
    }
    Ok(collation)
}

pub(crate) fn find_collation(cx: &Context, name: &ast::Name) -> Result<Collation> {
    let (path, namespace) = (cx.session.search_path(), name.schema.as_deref());
    let of_user = || cx.schema.search(path, namespace, |namespace| cx.schema.collation_in(namespace, &name.name));
    let found = Collation::named(&name.name).filter(|_| is_built_in(name)).or_else(of_user);
    found.ok_or_else(|| error!(UNDEFINED_OBJECT, "collation \"{}\" for encoding \"UTF8\" does not exist", name.name))
}

/// The collation that equality depends on, or else the default.
pub(super) fn equality_of(derivation: Derivation) -> Result<Collation> {
    match derivation {
        Derivation::Conflict(a, b) if a.is_deterministic() && b.is_deterministic() => Ok(Collation::DEFAULT),
        _ => derivation.declared().map(Collation::for_equality),
    }
}

/// An expression whose values are equal where those of `key` are equal in their collation.
pub(super) fn for_equality(key: Expr) -> Result<Expr> {
    equality_of(key.collation).map(|collation| key.sort_key(collation))
}

/// Moves the collation of `= ANY` or `<> ALL` to its operands, so that the planner can sort and hash them.
pub(super) fn take_equality(callee: &mut Callee) -> Collation {
    if callee.collation.is_deterministic() { Collation::DEFAULT } else { std::mem::take(&mut callee.collation) }
}

pub(super) fn nondeterministic(what: impl std::fmt::Display) -> Error {
    error!(FEATURE_NOT_SUPPORTED, "nondeterministic collations are not supported for {what}")
        .with_hint("Add COLLATE \"C\", or another deterministic collation.")
}

/// The operands of one operation may not name different collations.
pub(super) fn check_explicit<'e>(cx: &Context, operands: impl IntoIterator<Item = &'e Expr>) -> Result<()> {
    let mut named = operands.into_iter().filter_map(|operand| match operand.collation {
        Derivation::Explicit(collation) => Some((collation, operand.pos)),
        _ => None,
    });
    let Some((first, _)) = named.next() else { return Ok(()) };
    let Some((other, pos)) = named.find(|(other, _)| *other != first) else { return Ok(()) };
    let (first, other) = (cx.schema.name_of_collation(first).1, cx.schema.name_of_collation(other).1);
    Err(error!(COLLATION_MISMATCH, "collation mismatch between explicit collations \"{first}\" and \"{other}\"")
        .at(pos))
}

impl Binder<'_, '_> {
    pub(super) fn collate(&mut self, operand: &ast::Expr, name: &ast::Name, pos: u32) -> Result<Expr> {
        let operand = self.expr(operand)?;
        let collation = resolve_collation(self.cx, name, operand.ty).map_err(|error| error.at(pos))?;
        Ok(operand.with_collation(Derivation::Explicit(collation)))
    }

    fn effective(&self, derivation: Derivation) -> Result<Collation> {
        Ok(derivation.declared()?.or(self.cx.session.settings.collation))
    }

    /// The collation by which values of a type are put in order.
    pub(super) fn order_of(&self, ty: Type, derivation: Derivation) -> Result<Collation> {
        Ok(if Collation::orders(ty) { self.effective(derivation)?.for_order() } else { Collation::DEFAULT })
    }

    /// The expression by which to sort, so that the values of `key` are in the order of their collation.
    pub(super) fn in_order(&self, mut key: Expr) -> Result<Expr> {
        if let Op::Row(_) = key.op {
            key.args = key.args.into_iter().map(|field| self.in_order(field)).collect::<Result<_>>()?;
            return Ok(key);
        }
        let order = self.order_of(key.ty, key.collation).map_err(|error| error.at(key.pos))?;
        Ok(key.sort_key(order))
    }

    pub(super) fn callee(&mut self, function: &'static Function, types: Vec<Type>, args: &[Expr]) -> Result<Callee> {
        check_explicit(self.cx, args)?;
        let extension = function.extension.and_then(|name| Some(self.cx.schema.extension(name)?.oid));
        self.own_dependencies().into_iter().for_each(|it| it.extensions.extend(extension));
        let equality = || equality_of(Expr::common_collation(args));
        if function.searches_text(&types) && !equality()?.is_deterministic() {
            return Err(nondeterministic(function.signature.name.replace("~~*", "ILIKE").replace("~~", "LIKE")));
        }
        let collation = match function.collation_for(&types) {
            None if matches!(function.comparison(), Some(Comparison::Eq | Comparison::Ne)) => equality()?,
            Some(reduce) => reduce(self.effective(Expr::common_collation(args))?),
            None => Collation::DEFAULT,
        };
        Ok(Callee { function, types, collation })
    }
}
