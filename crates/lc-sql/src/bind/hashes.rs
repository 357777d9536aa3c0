//! `redis_hashes('carts')`: the hashes of a table of the Redis protocol, as rows of `key` and `value`.

use lc_sql_syntax::ast::{self, ExprKind};
use lc_sql_types::{Error, Json, Result, Type, VALUE_BYTES_MAX, Value, bail, error};

use super::Binder;
use crate::context::Context;
use crate::expr::{Expr, Op};
use crate::routine::Routine;

/// Returns one object, with a member for each hash.
static READ: Routine = Routine::new("redis_hashes", &[Type::TEXT], Type::JSONB, read);

impl Binder<'_, '_> {
    /// `None` for any other function in `FROM`.
    pub(super) fn redis_hashes(&mut self, written: &ast::Expr, from: &ast::FromFunction) -> Result<Option<Expr>> {
        let ExprKind::Call(call) = &written.kind else { return Ok(None) };
        if call.name.name != READ.name || call.name.schema.as_ref().is_some_and(|schema| schema != "pg_catalog") {
            return Ok(None);
        }
        let has_clauses = call.distinct || call.variadic || !call.order_by.is_empty() || !call.arg_names.is_empty();
        let ([table], false, []) = (&call.args[..], has_clauses, &from.column_types[..]) else {
            return Err(error!(UNDEFINED_FUNCTION, "redis_hashes takes only the name of a table").at(written.pos.0));
        };
        let all = Expr::new(Op::Routine(&READ), vec![self.typed(table, Type::TEXT, READ.name)?], Type::JSONB);
        self.built_in("jsonb_each", vec![all]).map(Some)
    }
}

fn read(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let access = cx.session.access().ok_or_else(|| Error::unsupported("redis_hashes without a cluster"))?;
    let (table, mut memory, mut total) = (args[0].as_str()?, cx.reserve(), 0);
    let hashes = access.hashes(table, &mut |bytes| {
        total += bytes;
        if total > VALUE_BYTES_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "the hashes of table \"{table}\" exceed {} MiB", VALUE_BYTES_MAX >> 20);
        }
        memory.grow(bytes).and_then(|()| cx.check_interrupts())
    })?;
    if let Some(regions) = access.regions_of_keys(table) {
        cx.session.reads.add_keys(regions);
    }
    let members = hashes.into_iter().map(|(key, fields)| {
        (key, Json::object(fields.into_iter().map(|(name, value)| (name, Json::String(value))).collect()))
    });
    Ok(Json::object(members.collect()).into())
}
