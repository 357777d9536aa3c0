//! Runs stored code: functions, procedures, `DO` and triggers.
//!
//! | file | job |
//! |---|---|
//! | `body.rs` | parses a body once for all sessions, and finds out what it needs |
//! | `compiled.rs` | a body's types and plans, kept by each session |
//! | `frame.rs` | the variables of one call |
//! | `instructions.rs`, `loops.rs`, `raise.rs` | the statements of PL/pgSQL |
//! | `sql.rs` | the SQL inside them |
//!
//! Each SQL statement inside stored code is a statement of its own, with its own snapshot and reruns.
//! `docs/internals/sql-code.md` has the reasons.

mod aggregate;
mod body;
mod compiled;
mod frame;
mod instructions;
mod loops;
mod raise;
mod sql;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use lc_sql_syntax::ast::Event;
use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Fields, Result, Type, Value, bail, common_type, error};

pub(crate) use body::{anonymous, check_body, has_immutable_body, needs_of, tables_of};
pub(crate) use compiled::resolve as resolve_variable_type;
pub(crate) use loops::CodeCursor;

use crate::access;
use crate::bind::Names;
use crate::context::Context;
use crate::exec::StoredRows;
use crate::schema::{Declared, Function, Oid, Table, Trigger};
use crate::statement::Plan;
use crate::table::StatementEvent;
use compiled::Compiled;
use frame::Frame;

const DEPTH_MAX: usize = 2000;
/// The part of a session's stack that nested calls may fill. The rest is for the innermost statement.
pub(crate) const NESTING_BYTES_MAX: usize = 16 << 20;
/// The setting with which an admin lets a function copy restricted rows into a wider placement.
pub(crate) const COPY_RESTRICTED: &str = "lightcone.copy_restricted";

/// A session's state of stored code.
#[derive(Default)]
pub(crate) struct Running {
    compiled: BTreeMap<Oid, Vec<Rc<Compiled>>>,
    depth: usize,
    /// An address in the stack frame of the outermost call.
    stack_base: usize,
    pub trigger_depth: usize,
    /// The owner of the innermost `SECURITY DEFINER` function.
    pub definer: Option<String>,
    /// Whether [`as_owner`] is running.
    pub is_maintaining: bool,
    may_copy_restricted: bool,
    /// The partitions of the rows that the statement, or else the innermost trigger, has seen.
    pub read: Partitions,
    /// The running statements that run stored code, outermost first.
    pub plans: Vec<Arc<Plan>>,
    /// The number of updates and deletes of each table that stored code has begun in this transaction.
    changes: BTreeMap<Oid, u64>,
    /// The transition tables of the innermost trigger.
    pub statement: Option<Rc<StatementEvent>>,
    /// The variables for the query of a `CREATE TABLE AS`.
    pub ddl_variables: Option<(Arc<Names>, Vec<Type>, Vec<Value>)>,
    pub cursors: BTreeMap<String, CodeCursor>,
    cursor_count: u64,
}

/// A function with the types that it has in one call.
#[derive(Clone, Debug)]
pub(crate) struct StoredCall {
    pub function: Arc<Function>,
    /// Those of the inputs.
    types: Vec<Type>,
    pub result: Declared,
    /// The columns of a result of type `record`, if they are known.
    pub fields: Option<Fields>,
}

/// One call of a trigger's function.
pub(crate) struct Firing<'a> {
    pub table: &'a Table,
    pub trigger: &'a Trigger,
    pub event: Event,
    pub old: Option<&'a [Value]>,
    pub new: Option<&'a [Value]>,
    /// Where these rows are stored.
    pub partitions: Partitions,
    pub statement: Option<Rc<StatementEvent>>,
}

impl Running {
    #[inline]
    pub fn is_running(&self) -> bool {
        self.depth > 0
    }

    pub fn count_change(&mut self, table: Oid) {
        *self.changes.entry(table).or_default() += 1;
    }

    #[inline]
    pub fn changes_of(&self, table: Oid) -> u64 {
        self.changes.get(&table).copied().unwrap_or(0)
    }

    pub fn end_transaction(&mut self) {
        self.changes.clear();
        self.cursors.clear();
    }
}

impl PartialEq for StoredCall {
    fn eq(&self, other: &StoredCall) -> bool {
        (self.function.oid, &self.types, &self.fields) == (other.function.oid, &other.types, &other.fields)
    }
}

impl StoredCall {
    pub fn new(function: Arc<Function>, types: Vec<Type>) -> Result<StoredCall> {
        if types.contains(&Type::UNKNOWN) {
            bail!(DATATYPE_MISMATCH, "could not determine polymorphic type because input has type unknown");
        }
        let mut call = StoredCall { result: function.result, function, types, fields: None };
        call.result = call.actual(call.result);
        let name = |name: &str, number| if name.is_empty() { format!("column{number}") } else { name.to_owned() };
        let outputs =
            call.function.outputs().zip(1..).map(|(it, number)| (name(&it.name, number), call.actual(it.ty).ty));
        let outputs = Fields::from_iter(outputs);
        call.fields = (outputs.len() > usize::from(!call.function.is_procedure)).then_some(outputs);
        Ok(call)
    }

    /// Replaces a polymorphic type.
    fn actual(&self, declared: Declared) -> Declared {
        let is_compatible = |ty: Type| matches!(ty, Type::ANYCOMPATIBLE | Type::ANYCOMPATIBLEARRAY);
        let is_array = |ty: Type| matches!(ty, Type::ANYARRAY | Type::ANYCOMPATIBLEARRAY);
        if !declared.ty.is_polymorphic() {
            return declared;
        }
        let inputs = self.function.inputs().map(|it| it.ty.ty).zip(&self.types);
        let related =
            inputs.filter(|(own, _)| own.is_polymorphic() && is_compatible(*own) == is_compatible(declared.ty));
        let elements = Vec::from_iter(related.map(|(own, given)| if is_array(own) { given.base() } else { *given }));
        let element = common_type(&elements).unwrap_or(elements.first().copied().unwrap_or(Type::TEXT));
        if is_array(declared.ty) { element.array() } else { element }.into()
    }
}

/// `name(integer,text)`, as messages write it.
pub(crate) fn signature(cx: &Context, function: &Function) -> String {
    let name = if function.oid == 0 {
        None
    } else {
        crate::system::reg_output(cx, Type::REGPROCEDURE, function.oid).ok().flatten()
    };
    name.unwrap_or_else(|| function.name.clone())
}

/// Runs work that can call itself, within the limit of the stack.
pub(crate) fn guarded<T>(cx: &mut Context, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<T> {
    let (code, marker) = (&mut cx.session.code, 0_u8);
    let here = std::ptr::from_ref(std::hint::black_box(&marker)).addr();
    if code.depth == 0 {
        code.stack_base = here;
    } else if code.depth >= DEPTH_MAX || code.stack_base.abs_diff(here) > NESTING_BYTES_MAX {
        return Err(
            error!(STATEMENT_TOO_COMPLEX, "stack depth limit exceeded").with_hint("Look for an endless recursion.")
        );
    }
    code.depth += 1;
    let outcome = if code.depth.is_multiple_of(8) { cx.check_interrupts() } else { Ok(()) }.and_then(|()| work(cx));
    cx.session.code.depth -= 1;
    outcome
}

/// Runs work with a function's role and settings. It gets a context of its own.
fn within<T>(cx: &mut Context, function: &Function, work: impl FnOnce(Context) -> Result<T>) -> Result<T> {
    if function.settings.is_empty() && !function.is_definer {
        return guarded(cx, |cx| work(cx.fork()));
    } else if function.is_definer && cx.session.access().is_some() && !cx.session.has_living_owner(function) {
        bail!(INSUFFICIENT_PRIVILEGE, "the owner of {} {} does not exist", function.noun(), function.name);
    }
    let (settings, code) = (&function.settings, &mut cx.session.code);
    let outer = (code.definer.clone(), code.may_copy_restricted);
    code.definer = function.is_definer.then(|| function.owner.clone()).or(code.definer.take());
    code.may_copy_restricted |= settings.iter().any(|(name, value)| name == COPY_RESTRICTED && value == "on");
    let earlier =
        settings.iter().map(|(name, _)| (name.clone(), cx.session.settings.get(name).unwrap_or_default().to_owned()));
    let earlier = Vec::from_iter(earlier);
    let outcome = cx.session.set_for_function(settings).and_then(|()| guarded(cx, |cx| work(cx.fork())));
    (cx.session.code.definer, cx.session.code.may_copy_restricted) = outer;
    cx.session.set_for_function(&earlier).and(outcome)
}

/// Runs maintenance of a table as its owner. Its functions get no rights from the user who runs the maintenance, and
/// leave nothing in that session that would run later: no setting, deferred trigger or temporary object.
pub(crate) fn as_owner<T>(cx: &mut Context, table: &Table, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<T> {
    let owner = cx.session.owner_of(table);
    let owner = cx.session.directory().is_some_and(|it| it.rules(owner).is_some()).then(|| owner.to_owned());
    let (settings, deferred) = (cx.session.settings.layers().clone(), cx.session.deferred.mark());
    let code = &mut cx.session.code;
    let outer = (code.definer.clone(), std::mem::replace(&mut code.is_maintaining, true));
    code.definer = owner.or(code.definer.take());
    let outcome = work(cx);
    (cx.session.code.definer, cx.session.code.is_maintaining) = outer;
    cx.session.settings.restore(settings);
    cx.session.add_temporary_to_path();
    if outcome.is_ok() && cx.session.deferred.has_grown_since(&deferred) {
        bail!(INSUFFICIENT_PRIVILEGE, "cannot fire deferred trigger within security-restricted operation");
    }
    outcome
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

pub(crate) fn call(cx: &mut Context, call: &StoredCall, args: &[Value]) -> Result<Value> {
    run(cx, call, args).map(|(value, _)| value)
}

/// Each row has one value, which is a record if the function has several columns.
pub(crate) fn call_for_rows(cx: &mut Context, call: &StoredCall, args: &[Value]) -> Result<StoredRows> {
    run(cx, call, args).map(|(_, rows)| rows)
}

/// Returns the row that the function has returned, or NULL.
pub(crate) fn fire(cx: &mut Context, firing: &Firing) -> Result<Value> {
    let mut cx = cx.fork();
    if cx.schema.function(firing.trigger.function).is_none() {
        cx.schema = crate::table::locked_schema(&mut cx)?;
    }
    let function = cx.schema.function(firing.trigger.function).cloned();
    let function = function.ok_or_else(|| lc_sql_types::Error::internal("the function of a trigger is missing"))?;
    let call =
        StoredCall { function, types: Vec::new(), result: Type::composite(firing.table.oid).into(), fields: None };
    let code = &mut cx.session.code;
    let outer = (
        std::mem::replace(&mut code.read, firing.partitions),
        std::mem::replace(&mut code.statement, firing.statement.clone()),
    );
    code.trigger_depth += 1;
    let outcome = within(&mut cx, &call.function, |mut cx| {
        let compiled = Compiled::get(&mut cx, &call, Some(firing.trigger.oid))?;
        let mut frame = Frame::new(cx, &compiled, &call, Some(firing));
        frame.pass_event(firing).and_then(|()| frame.run())
    });
    let code = &mut cx.session.code;
    code.trigger_depth -= 1;
    // A trigger that changes the new row can put into it what it has read.
    if firing.trigger.timing == lc_sql_syntax::ast::Timing::Before
        && let (Ok(Value::Record(_)), Some(row)) = (&outcome, firing.new)
        && let Ok(partition) = firing.table.partition_of_row(row)
        && !call.function.settings.iter().any(|(name, value)| name == COPY_RESTRICTED && value == "on")
    {
        code.read = code.read - firing.partitions;
        let allowed = require_placement(&cx, firing.table, partition);
        (cx.session.code.read, cx.session.code.statement) = outer;
        return allowed.and(outcome);
    }
    (code.read, code.statement) = outer;
    outcome
}

/// Stored code may not put a row where the restricted rows that it has seen may not be.
pub(crate) fn require_placement(cx: &Context, table: &Table, partition: Partition) -> Result<()> {
    let code = &cx.session.code;
    let Some(regions) = cx.schema.regions().filter(|_| !code.may_copy_restricted) else { return Ok(()) };
    let Some(source) = code.read.iter().find(|it| *it != partition && !regions.is_within(partition, *it)) else {
        return Ok(());
    };
    let (name, rule) = (&table.name, crate::table::restriction(&cx.schema, source));
    Err(error!(
        INSUFFICIENT_PRIVILEGE,
        "stored code that has seen restricted rows cannot write table \"{name}\": {rule}"
    )
    .with_hint(format!("Restrict that table too, or have an admin run ALTER FUNCTION ... SET {COPY_RESTRICTED} = on.")))
}
