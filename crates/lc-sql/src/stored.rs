//! Stored functions as their callers see them: their types in a call, their bodies, and the rights with which they run.

mod body;

use std::rc::Rc;
use std::sync::Arc;

use lc_sql_syntax::ast::{Event, Timing};
use lc_sql_txn::Partitions;
use lc_sql_types::{Fields, Result, Type, Value, bail, common_type, error};

pub(crate) use body::{TRIGGER_VARIABLES, anonymous, needs_of, tables_of};

use crate::context::{Context, ObjectNames};
use crate::schema::{Declared, Function, Oid, Table, Trigger};
use crate::state::{NESTING_BYTES_MAX, StatementEvent, StoredRows};

const DEPTH_MAX: usize = 2000;

/// A function with the types that it has in one call.
#[derive(Clone, Debug)]
pub(crate) struct StoredCall {
    pub function: Arc<Function>,
    /// Those of the inputs.
    pub types: Vec<Type>,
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
    /// Where these rows are stored, or their values come from.
    pub partitions: Partitions,
    pub statement: Option<Rc<StatementEvent>>,
}

/// Runs stored code. `code.rs` implements it.
pub(crate) trait Interpreter {
    fn call(&mut self, call: &StoredCall, args: &[Value]) -> Result<Value>;
    /// Each row has one value, which is a record if the function has several columns.
    fn call_for_rows(&mut self, call: &StoredCall, args: &[Value]) -> Result<StoredRows>;
    /// Returns the row that the trigger's function has returned, or NULL.
    fn fire(&mut self, firing: &Firing) -> Result<Value>;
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
    pub fn actual(&self, declared: Declared) -> Declared {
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
    let name = if function.oid == 0 { None } else { cx.reg_output(Type::REGPROCEDURE, function.oid).ok().flatten() };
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

impl Firing<'_> {
    /// The variables `NEW` and `OLD`, each with its `tableoid`. As in PostgreSQL, that is 0 for a row that is not stored.
    pub fn table_oids(&self) -> [(usize, Oid); 2] {
        let (new, old) = match self.trigger.timing {
            Timing::After => (self.table.oid, self.table.oid),
            Timing::Before => (0, self.table.oid),
            Timing::InsteadOf => (0, 0),
        };
        // They are the first of `TRIGGER_VARIABLES`, which follow `found`.
        [(1, new), (2, old)]
    }
}
