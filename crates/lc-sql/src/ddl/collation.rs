//! The collations that columns and index keys store.

use lc_sql_syntax::ast::Name;
use lc_sql_txn::Format;
use lc_sql_types::{Collation, Result, Type, error};

use crate::bind::resolve_collation;
use crate::context::Context;
use crate::plan::Derivation;

/// The collation of a `COLLATE` clause in a definition.
pub(super) fn written(cx: &mut Context, name: Option<&Name>, ty: Type) -> Result<Collation> {
    let Some(name) = name else { return Ok(Collation::DEFAULT) };
    let collation = resolve_collation(cx, name, ty).map_err(|error| error.at(name.pos.0))?;
    let stored = storable(cx, collation)?;
    if stored != collation {
        let warning = error!(WARNING, "collation \"{}\" is not recorded before format level 15", collation.name());
        cx.session.warning(warning.with_hint("The text sorts by bytes. Set the collation again after the upgrade."));
    }
    Ok(stored)
}

/// The collation of a column or key that is defined by an expression.
pub(super) fn inherited(cx: &Context, derivation: Derivation) -> Result<Collation> {
    storable(cx, derivation.declared()?)
}

/// Release 76bd8ea accepts the collations that sort by bytes, but cannot read a descriptor that has one.
fn storable(cx: &Context, collation: Collation) -> Result<Collation> {
    Ok(if cx.txn.format()? < Format::Level15 && !collation.is_linguistic() { Collation::DEFAULT } else { collation })
}
