//! Runs stored code: functions, procedures, `DO` and triggers.
//!
//! | file | job |
//! |---|---|
//! | `check.rs` | checks the body of a new function |
//! | `compiled.rs` | a body's types and plans, kept by each session |
//! | `frame.rs` | the variables of one call |
//! | `instructions.rs`, `loops.rs`, `raise.rs` | the statements of PL/pgSQL |
//! | `sql.rs`, `nested.rs` | the SQL inside them |
//!
//! Each SQL statement inside stored code is a statement of its own, with its own snapshot and reruns.
//! `docs/internals/sql-code.md` has the reasons.

mod aggregate;
mod check;
mod compiled;
mod frame;
mod instructions;
mod loops;
mod nested;
mod raise;
mod sql;

use lc_sql_syntax::ast::Timing;
use lc_sql_types::{Result, Type, Value, bail};

use crate::access;
use crate::context::Context;
use crate::schema::Function;
use crate::state::{COPY_RESTRICTED, RowsRead, StoredRows};
use crate::stored::{Firing, Interpreter, StoredCall, guarded};
use compiled::Compiled;
use frame::Frame;

/// Runs work with a function's role and settings. It gets a context of its own.
fn within<T>(cx: &mut Context, function: &Function, work: impl FnOnce(Context) -> Result<T>) -> Result<T> {
    if function.settings.is_empty() && !function.is_definer {
        return guarded(cx, |cx| work(cx.fork()));
    } else if function.is_definer && cx.session.access().is_some() && !cx.session.has_living_owner(function) {
        bail!(INSUFFICIENT_PRIVILEGE, "the owner of {} {} does not exist", function.noun(), function.name);
    }
    let (settings, code) = (&function.settings, &mut cx.session.code);
    let outer = code.definer.clone();
    code.definer = function.is_definer.then(|| function.owner.clone()).or(code.definer.take());
    let before = cx.session.settings.layers().clone();
    let outcome = cx.session.set_for_function(settings).and_then(|()| guarded(cx, |cx| work(cx.fork())));
    cx.session.code.definer = outer;
    // A plain `SET` in the function outlasts the call.
    let undone = settings.iter().filter(|(name, _)| !cx.session.settings.was_set_since(&before, name));
    let earlier =
        Vec::from_iter(undone.map(|(name, _)| (name.clone(), before.get(name).unwrap_or_default().to_owned())));
    cx.session.set_for_function(&earlier).and(outcome)
}

/// Returns the value, and the rows of a set.
fn run(cx: &mut Context, call: &StoredCall, args: &[Value]) -> Result<(Value, StoredRows)> {
    let function = &*call.function;
    if function.oid >= lc_sql_types::FIRST_USER_OID {
        access::require_execute(cx, function)?;
    }
    if function.is_strict && args.iter().any(Value::is_null) {
        return Ok(Default::default());
    } else if call.result.ty == Type::TRIGGER {
        bail!(FEATURE_NOT_SUPPORTED, "trigger functions can only be called as triggers");
    }
    within(cx, function, |mut cx| {
        let compiled = Compiled::get(&mut cx, call, None)?;
        let mut frame = Frame::new(cx, &compiled, call, None);
        let value =
            if function.is_aggregate() { frame.fold(&args[0]) } else { frame.pass(args).and_then(|()| frame.run()) };
        value.map(|value| (value, frame.rows))
    })
}

impl Interpreter for Context<'_> {
    fn call(&mut self, call: &StoredCall, args: &[Value]) -> Result<Value> {
        run(self, call, args).map(|(value, _)| value)
    }

    fn call_for_rows(&mut self, call: &StoredCall, args: &[Value]) -> Result<StoredRows> {
        run(self, call, args).map(|(_, rows)| rows)
    }

    fn fire(&mut self, firing: &Firing) -> Result<Value> {
        fire(self, firing)
    }
}

fn fire(cx: &mut Context, firing: &Firing) -> Result<Value> {
    let mut cx = cx.fork();
    if cx.schema.function(firing.trigger.function).is_none() {
        cx.schema = crate::table::locked_schema(&mut cx)?;
    }
    let function = cx.schema.function(firing.trigger.function).cloned();
    let function = function.ok_or_else(|| lc_sql_types::Error::internal("the function of a trigger is missing"))?;
    let call =
        StoredCall { function, types: Vec::new(), result: Type::composite(firing.table.oid).into(), fields: None };
    let target = cx.session.reads.new_target();
    let read_by_caller = cx.session.reads.replace_rows(RowsRead::of_target(target, firing.partitions));
    let outer = std::mem::replace(&mut cx.session.code.statement, firing.statement.clone());
    cx.session.code.trigger_depth += 1;
    let outcome = within(&mut cx, &call.function, |mut cx| {
        let compiled = Compiled::get(&mut cx, &call, Some(firing.trigger.oid))?;
        let mut frame = Frame::new(cx, &compiled, &call, Some(firing));
        frame.pass_event(firing).and_then(|()| frame.run())
    });
    cx.session.code.trigger_depth -= 1;
    cx.session.code.statement = outer;
    let read = cx.session.reads.replace_rows(read_by_caller).besides(Some(target));
    let is_allowed = call.function.settings.iter().any(|(name, value)| name == COPY_RESTRICTED && value == "on");
    // A trigger that returns the new row can put into it what it has read.
    if firing.trigger.timing != Timing::After && firing.new.is_some() && !is_allowed {
        cx.session.reads.add_rows(read, None);
    }
    outcome
}
