//! The variables and the result of one call.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use lc_sql_syntax::ast::plpgsql::{Part, Target, Variable};
use lc_sql_types::{
    Array, Cast, Coercion, Environment, Error, Fields, Result, Type, VALUE_BYTES_MAX, Value, bail, can_cast, error,
    jsonb_assign,
};

use super::compiled::Compiled;
use crate::context::Context;
use crate::exec::Variables;
use crate::memory::Reservation;
use crate::schema::{Column, Declared};
use crate::state::{ResultColumn, StoredRows};
use crate::stored::{Firing, StoredCall};
use crate::table::conform;

/// A value with its type.
pub(super) type Typed = (Value, Type);

pub(super) struct Frame<'a, 'c> {
    pub cx: Context<'c>,
    pub compiled: &'a Compiled,
    pub call: &'a StoredCall,
    pub firing: Option<&'a Firing<'a>>,
    /// The values of the variables are its parameters, so an expression reads them in place.
    pub vars: Variables,
    /// The present types of the operands of `CASE`, and the fields of the records that are NULL.
    pub shapes: BTreeMap<Variable, (Type, Option<Fields>)>,
    /// The size of each variable that is not a plain number.
    sizes: BTreeMap<Variable, usize>,
    memory: Reservation,
    pub rows: StoredRows,
    pub row_count: u64,
    /// The errors that the running handlers have caught.
    pub caught: Vec<Error>,
    /// The line and the kind of the running statement.
    pub place: (u32, &'static str),
    pub steps: u32,
}

/// Converts as an assignment in PL/pgSQL does: by a cast, or else through the text form.
#[inline]
pub(super) fn convert(cx: &mut Context, (value, from): Typed, to: Declared) -> Result<Value> {
    if from == to.ty && to.typmod < 0 && to.domain.is_none() { Ok(value) } else { convert_other(cx, value, from, to) }
}

fn convert_other(cx: &mut Context, value: Value, from: Type, to: Declared) -> Result<Value> {
    let value = match (value, Cast::find(from, to.ty).filter(|cast| cast.coercion <= Coercion::Assignment)) {
        (Value::Null, _) => Value::Null,
        (value, _) if to.ty == Type::ANY => value,
        (_, _) if to.ty == Type::VOID => Value::text(""),
        (Value::Record(record), _) if to.ty.is_row() && to.ty != Type::RECORD => {
            let fields = cx.fields(to.ty)?;
            to_record(cx, &record.values, record.fields.iter().map(|it| it.1), fields)?
        }
        (_, None) if to.ty == Type::RECORD => {
            bail!(DATATYPE_MISMATCH, "cannot assign non-composite value to a record variable")
        }
        (value, Some(cast)) => cast.apply(value, cx)?,
        (value, None) => Value::from_text(&value.to_text(from, cx)?, to.ty, cx)?,
    };
    conform(cx, value, to, false)
}

/// Missing values are NULL, and further ones are ignored.
fn to_record(cx: &mut Context, values: &[Value], types: impl Iterator<Item = Type>, fields: Fields) -> Result<Value> {
    let mut sources = values.iter().cloned().zip(types);
    let values = fields.iter().map(|(_, ty)| convert(cx, sources.next().unwrap_or((Value::Null, *ty)), (*ty).into()));
    let values = values.collect::<Result<_>>()?;
    Value::record(fields, values)
}

pub(super) fn fields_of(columns: &[ResultColumn]) -> Fields {
    columns.iter().map(|column| (column.name.clone(), column.ty)).collect()
}

impl<'a, 'c> Frame<'a, 'c> {
    pub fn new(cx: Context<'c>, compiled: &'a Compiled, call: &'a StoredCall, firing: Option<&'a Firing<'a>>) -> Self {
        let mut vars = Variables::default();
        vars.parameters = vec![Value::Null; compiled.variables.len()];
        let (shapes, sizes, rows, caught) = Default::default();
        let (memory, place) = (cx.reserve(), (0, ""));
        Frame { cx, compiled, call, firing, vars, shapes, sizes, memory, rows, row_count: 0, caught, place, steps: 0 }
    }

    pub fn pass(&mut self, args: &[Value]) -> Result<()> {
        let inputs = self.call.function.variables().enumerate().filter(|(_, it)| it.mode.is_input());
        for ((variable, parameter), value) in inputs.zip(args) {
            let is_checked = parameter.ty.domain.is_some();
            self.vars.parameters[variable] =
                if is_checked { conform(&mut self.cx, value.clone(), parameter.ty, false)? } else { value.clone() };
        }
        self.set_found(false);
        Ok(())
    }

    pub fn pass_event(&mut self, Firing { table, trigger, event, old, new, .. }: &Firing) -> Result<()> {
        let fields = self.cx.fields(self.call.result.ty)?;
        let record = |row: &[Value]| {
            let visible = row.iter().zip(&table.columns).filter(|(_, column)| !column.hidden);
            Value::record(fields.clone(), visible.map(|(value, _)| value.clone()).collect())
        };
        let (name, arguments) = (Value::text(&*table.name), trigger.arguments.iter().map(|it| Value::text(&**it)));
        self.vars.parameters[..self.compiled.given].swap_with_slice(&mut [
            false.into(),
            new.map(record).transpose()?.into(),
            old.map(record).transpose()?.into(),
            Value::text(&*trigger.name),
            trigger.timing.keyword().into(),
            if trigger.for_each_row { "ROW" } else { "STATEMENT" }.into(),
            event.keyword().into(),
            table.oid.into(),
            name.clone(),
            name,
            self.cx.schema.namespace(table.namespace).map(|it| &*it.name).into(),
            (trigger.arguments.len() as i64).into(),
            (!trigger.arguments.is_empty()).then(|| Value::array_from(0, arguments.collect())).into(),
        ]);
        Ok(())
    }

    pub fn set_found(&mut self, is_found: bool) {
        if self.call.function.is_plpgsql() {
            self.vars.parameters[self.call.function.parameters.len()] = is_found.into();
        }
    }

    /// The present type of a variable, and the fields of a record.
    pub fn shape(&self, variable: Variable) -> (Type, Option<Fields>) {
        match (self.compiled.variables[variable].ty, &self.vars.parameters[variable]) {
            (Type::RECORD, Value::Record(record)) => (Type::RECORD, Some(record.fields.clone())),
            (ty @ (Type::RECORD | Type::ANY), _) => self.shapes.get(&variable).cloned().unwrap_or((ty, None)),
            (ty, _) => (ty, None),
        }
    }

    #[inline]
    pub fn set(&mut self, variable: Variable, (value, from): Typed) -> Result<()> {
        let declared = self.compiled.variables[variable];
        if matches!(declared.ty, Type::ANY | Type::RECORD) {
            let fields = self.cx.schema.fields(from).filter(|_| from.is_row());
            self.shapes.insert(variable, (if declared.ty == Type::ANY { from } else { Type::RECORD }, fields));
        }
        let value = convert(&mut self.cx, (value, from), declared)?;
        if value.is_null() && self.declaration(variable).is_some_and(|it| it.not_null) {
            let name = self.name_of(variable);
            bail!(NULL_VALUE_NOT_ALLOWED, "null value cannot be assigned to variable \"{name}\" declared NOT NULL");
        } else if declared.ty.length() < 0 {
            self.count(variable, |_| value.memory_bytes())?;
        }
        self.vars.parameters[variable] = value;
        Ok(())
    }

    pub fn declaration(&self, variable: Variable) -> Option<&'a lc_sql_syntax::ast::plpgsql::Declared> {
        self.compiled.code.variables.get(variable.checked_sub(self.compiled.given)?)
    }

    pub fn name_of(&self, variable: Variable) -> &'a str {
        self.compiled.code.names.iter().find(|it| it.variable == variable).map_or("", |it| &it.name)
    }

    /// Counts a variable against the node's memory limit, because a recursion can have thousands of large ones.
    fn count(&mut self, variable: Variable, new_size: impl FnOnce(usize) -> usize) -> Result<()> {
        let size = self.sizes.entry(variable).or_default();
        let new = new_size(*size);
        if new > VALUE_BYTES_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "a variable would exceed the limit of {} MiB", VALUE_BYTES_MAX >> 20);
        }
        if new > *size {
            self.memory.grow(new - *size)?
        } else {
            self.memory.shrink(*size - new)
        }
        *size = new;
        Ok(())
    }

    #[inline]
    pub fn assign(&mut self, Target { variable, path }: &Target, value: Typed) -> Result<()> {
        if path.is_empty() { self.set(*variable, value) } else { self.assign_part(*variable, path, value) }
    }

    fn assign_part(&mut self, variable: Variable, path: &[Part], value: Typed) -> Result<()> {
        let declared = self.compiled.variables[variable];
        if let ([Part::Element(subscripts)], true, None) = (path, declared.ty.is_array(), declared.domain) {
            let subscripts = self.subscripts(subscripts, false)?;
            let item = convert(&mut self.cx, value, Declared { ty: declared.ty.base(), ..declared })?;
            return self.set_element(variable, &subscripts, item);
        }
        let whole = match (self.vars.parameters[variable].clone(), self.shape(variable)) {
            (Value::Null, (Type::RECORD, None)) => {
                bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "record \"{}\" is not assigned yet", self.name_of(variable))
            }
            (Value::Null, (_, Some(fields))) => Value::record(fields.clone(), vec![Value::Null; fields.len()])?,
            (whole, _) => whole,
        };
        let whole =
            self.with_part(self.name_of(variable), (whole, Declared { domain: None, ..declared }), path, value)?;
        self.set(variable, (whole, declared.ty))
    }

    /// Changes an array variable in place, so that filling it takes linear time.
    pub fn set_element(&mut self, variable: Variable, subscripts: &[Value], item: Value) -> Result<()> {
        let (array, added) = (&mut self.vars.parameters[variable], item.memory_bytes());
        let measure =
            |array: &Value| array.as_array().map_or((0, 0), |it| (it.items.len(), it.get(subscripts).memory_bytes()));
        let (length, removed) = measure(array);
        Array::assign(array, subscripts, item)?;
        let gap = (measure(array).0 - length) * size_of::<Value>();
        self.count(variable, |size| (size + gap + added).saturating_sub(removed))
    }

    /// A container of which one part is replaced.
    fn with_part(
        &mut self,
        name: &str,
        (mut whole, declared): (Value, Declared),
        path: &[Part],
        value: Typed,
    ) -> Result<Value> {
        match path {
            [] => convert(&mut self.cx, value, declared),
            [Part::Field(field), rest @ ..] if declared.ty.is_row() => {
                let fields = whole.as_record().map(|it| it.fields.clone()).or_else(|_| self.cx.fields(declared.ty))?;
                let mut values =
                    whole.as_record().map_or_else(|_| vec![Value::Null; fields.len()], |it| it.values.clone());
                let at = fields.iter().position(|it| it.0 == *field);
                let at = at.ok_or_else(|| error!(UNDEFINED_COLUMN, "record \"{name}\" has no field \"{field}\""))?;
                let own = self.cx.schema.attributes(declared.ty).nth(at).map_or(fields[at].1.into(), Column::declared);
                values[at] = self.with_part(field, (mem::take(&mut values[at]), own), rest, value)?;
                Value::record(fields, values)
            }
            [Part::Element(subscripts)] if declared.ty == Type::JSONB => {
                jsonb_assign(&whole, &self.subscripts(subscripts, true)?, &convert(&mut self.cx, value, declared)?)
            }
            [Part::Element(subscripts), rest @ ..] if declared.ty.is_array() => {
                let (subscripts, domain) =
                    (self.subscripts(subscripts, false)?, declared.domain.filter(|it| it.is_array()));
                let element = Declared { ty: declared.ty.base(), domain: domain.map(Type::base), ..declared };
                let old = whole.as_array().map_or(Value::Null, |array| array.get(&subscripts));
                let item = self.with_part(name, (old, element), rest, value)?;
                Array::assign(&mut whole, &subscripts, item).map(|()| whole)
            }
            _ => bail!(DATATYPE_MISMATCH, "\"{name}\" of type {} has no such part", declared.ty.display(&self.cx)),
        }
    }

    fn subscripts(&mut self, all: &[lc_sql_syntax::ast::plpgsql::Sql], takes_keys: bool) -> Result<Vec<Value>> {
        let subscript = |sql| match self.evaluate(sql)? {
            (Value::Null, _) => bail!(NULL_VALUE_NOT_ALLOWED, "array subscript in assignment must not be null"),
            (key, ty) if takes_keys && ty.is_string() => Ok(key),
            index => convert(&mut self.cx, index, Type::INT4.into()),
        };
        all.iter().map(subscript).collect()
    }

    /// Stores a row, or NULLs without one, in a record or in a list of variables.
    pub fn assign_row(&mut self, targets: &[Target], fields: &Fields, row: Option<&[Value]>) -> Result<()> {
        if let [Target { variable, path }] = targets
            && path.is_empty()
            && self.compiled.variables[*variable].ty.is_row()
        {
            let values = row.map_or_else(|| vec![Value::Null; fields.len()], <[_]>::to_vec);
            return self.set(*variable, (Value::record(fields.clone(), values)?, Type::RECORD));
        }
        if row.is_some_and(|row| row.len() != targets.len())
            && self.cx.session.settings.has_extra_error("strict_multi_assignment")
        {
            bail!(DATATYPE_MISMATCH, "number of source and target fields in assignment does not match");
        }
        let mut sources = row.unwrap_or_default().iter().cloned().zip(fields.iter().map(|it| it.1));
        targets.iter().try_for_each(|target| self.assign(target, sources.next().unwrap_or((Value::Null, Type::TEXT))))
    }

    /// The fields of the function's result, if it is a row whose fields are known.
    fn result_fields(&self) -> Option<Fields> {
        let ty = self.call.result.ty;
        self.call.fields.clone().or_else(|| self.cx.schema.fields(ty).filter(|_| ty.is_row()))
    }

    /// Converts the value of a `RETURN`.
    pub fn convert_result(&mut self, (value, from): Typed) -> Result<Value> {
        let (result, fields) = (self.call.result, self.result_fields());
        match (&value, fields) {
            (Value::Record(record), Some(fields)) if !Arc::ptr_eq(&record.fields, &fields) => {
                if record.fields.len() != fields.len() {
                    bail!(DATATYPE_MISMATCH, "returned record type does not match expected record type");
                }
                let record = to_record(&mut self.cx, &record.values, record.fields.iter().map(|it| it.1), fields)?;
                conform(&mut self.cx, record, result, false)
            }
            (Value::Record(_), Some(_)) if result.domain.is_none() => Ok(value),
            (Value::Record(_) | Value::Null, _) => convert(&mut self.cx, (value, from), result),
            _ if result.ty.is_row() => {
                bail!(DATATYPE_MISMATCH, "cannot return non-composite value from function returning composite type")
            }
            _ => convert(&mut self.cx, (value, from), result),
        }
    }

    /// Whether the only column of a query is the whole result.
    fn is_whole(&self, columns: &[(String, Type)]) -> bool {
        let has_one_row = |fields: Fields| matches!(&fields[..], [(_, ty)] if ty.is_row() && *ty == columns[0].1);
        columns.len() == 1
            && (!self.call.result.ty.is_row()
                || columns[0].1.is_row() && !self.result_fields().is_some_and(has_one_row))
    }

    /// Whether the rows of a query can be the function's.
    pub fn fits(&self, columns: &[(String, Type)]) -> bool {
        let fits = |(column, ty): (&(String, Type), Type)| {
            can_cast(column.1, ty, Coercion::Assignment) || column.1 == Type::TEXT
        };
        match self.result_fields() {
            _ if self.is_whole(columns) => fits((&columns[0], self.call.result.ty)),
            Some(fields) => fields.len() == columns.len() && columns.iter().zip(fields.iter().map(|it| it.1)).all(fits),
            None => self.call.result.ty == Type::RECORD,
        }
    }

    /// For the last statement of a function in SQL.
    pub fn check_result(&self, columns: Option<&[ResultColumn]>) -> Result<()> {
        if self.call.result.ty == Type::VOID || columns.is_some_and(|columns| self.fits(&fields_of(columns))) {
            return Ok(());
        }
        let declared = self.call.result.named().display(&self.cx);
        Err(error!(INVALID_FUNCTION_DEFINITION, "return type mismatch in function declared to return {declared}")
            .with_detail("The final statement must be a query, or have RETURNING, with the function's columns."))
    }

    pub fn row_to_result(&mut self, fields: &Fields, row: &[Value]) -> Result<Value> {
        let is_whole = self.is_whole(fields);
        self.convert_result(if is_whole {
            (row[0].clone(), fields[0].1)
        } else {
            (Value::record(fields.clone(), row.to_vec())?, Type::RECORD)
        })
    }

    /// The result that the output parameters have now.
    pub fn outputs(&self) -> Result<Option<Value>> {
        let parameters = self.call.function.parameters.iter().zip(&self.vars.parameters);
        let mut values = parameters.filter(|(it, _)| it.mode.is_output()).map(|(_, value)| value.clone()).peekable();
        match (values.peek(), &self.call.fields) {
            (Some(_), Some(fields)) => Value::record(fields.clone(), values.collect()).map(Some),
            _ => Ok(values.next()),
        }
    }

    pub fn add_row(&mut self, value: Value) -> Result<()> {
        self.rows.push(&self.cx.session.engine, &[value])
    }
}
