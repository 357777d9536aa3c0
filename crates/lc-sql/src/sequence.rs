//! `nextval` and the other functions of sequences.

use std::sync::Arc;

use lc_sql_txn::{LockMode, LockName, LockWait, SequenceState, Transaction};
use lc_sql_types::{Result, Type, Value, bail};

use crate::access::{self, Privileges};
use crate::context::Context;
use crate::routine::Routine;
use crate::schema::{Oid, Relation, Schema, Sequence};
use crate::table::locked_schema;

pub(crate) static ROUTINES: &[Routine] = &[
    Routine::new("nextval", &[Type::REGCLASS], Type::INT8, nextval).volatile().at_primary(),
    Routine::new("setval", &[Type::REGCLASS, Type::INT8], Type::INT8, setval).volatile().at_main(),
    Routine::new("setval", &[Type::REGCLASS, Type::INT8, Type::BOOL], Type::INT8, setval).volatile().at_main(),
    Routine::new("currval", &[Type::REGCLASS], Type::INT8, currval).volatile(),
    Routine::new("lastval", &[], Type::INT8, lastval).volatile(),
];

/// The position of a sequence. Only the primary knows it.
pub(crate) fn state(txn: &Transaction, sequence: &Sequence) -> Result<SequenceState> {
    Ok(txn.sequence_state(sequence.storage)?.unwrap_or(SequenceState { value: sequence.start, is_called: false }))
}

fn find(schema: &Schema, oid: Oid) -> Result<Arc<Sequence>> {
    match schema.relation(oid) {
        Some(Relation::Sequence(sequence)) => Ok(sequence.clone()),
        Some(other) => bail!(WRONG_OBJECT_TYPE, "\"{}\" is not a sequence", other.name()),
        None => bail!(UNDEFINED_TABLE, "sequence with OID {oid} does not exist"),
    }
}

/// `ALTER SEQUENCE` copies the position, so it must not move meanwhile.
fn lock(cx: &mut Context, function: &str, oid: &Value, any_of: Privileges) -> Result<Arc<Sequence>> {
    let oid = oid.as_int()? as Oid;
    cx.check_read_write(function, oid)?;
    access::require_sequence(cx, oid, any_of)?;
    cx.txn.lock_in(cx.txn.home(), LockName::Object(oid), LockMode::RowExclusive, LockWait::Wait)?;
    find(&*locked_schema(cx)?, oid)
}

fn nextval(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let sequence = lock(cx, "nextval()", &args[0], Privileges::USAGE | Privileges::UPDATE)?;
    let Sequence { storage, start, increment, min, max, cycle: cycles, .. } = *sequence;
    let next = cx.txn.next_value(storage, &lc_sql_txn::Sequence { start, increment, min, max, cycles });
    let context = || format!("reserving a block of values of sequence \"{}\"", sequence.name);
    let Some(value) = next.map_err(|error| error.with_context(context()))? else {
        let (name, (end, limit)) = (&sequence.name, if increment > 0 { ("maximum", max) } else { ("minimum", min) });
        bail!(SEQUENCE_GENERATOR_LIMIT_EXCEEDED, "nextval: reached {end} value of sequence \"{name}\" ({limit})");
    };
    cx.session.sequences.current.insert(sequence.oid, value);
    cx.session.sequences.last = Some(sequence.oid);
    Ok(value.into())
}

fn setval(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let sequence = lock(cx, "setval()", &args[0], Privileges::UPDATE)?;
    let (value, is_called) = (args[1].as_int()?, args.get(2).map_or(Ok(true), Value::as_bool)?);
    let (name, min, max) = (&sequence.name, sequence.min, sequence.max);
    if !(min..=max).contains(&value) {
        bail!(
            NUMERIC_VALUE_OUT_OF_RANGE,
            "setval: value {value} is out of bounds for sequence \"{name}\" ({min}..{max})"
        );
    }
    cx.txn.set_sequence(sequence.storage, SequenceState { value, is_called })?;
    if is_called {
        cx.session.sequences.current.insert(sequence.oid, value);
    }
    Ok(value.into())
}

fn currval(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let sequence = find(&cx.schema, args[0].as_int()? as Oid)?;
    access::require_sequence(cx, sequence.oid, Privileges::USAGE | Privileges::SELECT)?;
    match cx.session.sequences.current.get(&sequence.oid) {
        Some(value) => Ok((*value).into()),
        None => bail!(
            OBJECT_NOT_IN_PREREQUISITE_STATE,
            "currval of sequence \"{}\" is not yet defined in this session",
            sequence.name
        ),
    }
}

fn lastval(cx: &mut Context, _: &[Value]) -> Result<Value> {
    match cx.session.sequences.last.filter(|oid| cx.schema.sequence(*oid).is_some()) {
        Some(oid) => currval(cx, &[oid.into()]),
        None => bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "lastval is not yet defined in this session"),
    }
}
