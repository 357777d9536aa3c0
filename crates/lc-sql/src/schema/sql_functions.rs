//! The built-in functions of `sql_functions.txt`. They run as users' functions do.

use std::sync::{Arc, LazyLock};

use lc_sql_syntax::ast::ParameterMode;
use lc_sql_types::{Signature, Type, Volatility};

use crate::schema::{Body, Function, Header, Oid, PG_CATALOG, Parameter, SYSTEM_OWNER};

/// Above the oids of the functions that are written in Rust.
const FIRST_OID: Oid = 14_000;
pub(crate) const SUPPRESS_REDUNDANT_UPDATES: Oid = FIRST_OID;

pub(crate) static SQL_FUNCTIONS: LazyLock<Vec<Arc<Function>>> = LazyLock::new(|| {
    let definitions = include_str!("sql_functions.txt").split("\n\n").skip(1).filter_map(|it| it.split_once('\n'));
    definitions
        .zip(FIRST_OID..)
        .map(|((signature, body), oid)| Arc::new(define(oid, &Signature::parse(signature), body)))
        .collect()
});

/// A signature with columns returns a set.
fn define(oid: Oid, signature: &Signature, body: &str) -> Function {
    let parameter =
        |name: &str, mode, ty: Type| Parameter { name: name.to_owned(), mode, ty: ty.into(), default: None };
    let inputs = signature.args.iter().map(|ty| parameter("", ParameterMode::In, *ty));
    let columns = signature.columns.iter().map(|(name, ty)| parameter(name, ParameterMode::Table, *ty));
    let (body, has_effects) = (body.trim().to_owned(), matches!(signature.result, Type::VOID | Type::TRIGGER));
    let header = Header::without_grants(oid, PG_CATALOG, signature.name, SYSTEM_OWNER);
    let is_block = body.starts_with("BEGIN") || body.starts_with("DECLARE");
    Function {
        is_procedure: false,
        parameters: inputs.chain(columns).collect(),
        result: signature.result.into(),
        returns_set: !signature.columns.is_empty(),
        volatility: if has_effects { Volatility::Volatile } else { Volatility::Stable },
        is_strict: true,
        ..Function::procedure(header, if is_block { Body::Plpgsql(body) } else { Body::Sql(body) })
    }
}
