//! Conversions between SQL values and JSON.

use super::document::Document;
use super::write_string;
use crate::value::check_size;
use crate::{Array, Environment, Result, Type, Value, time};

/// Appends what `to_json` returns. `comma` separates the children of the outermost array or record.
pub fn write_value(value: &Value, ty: Type, comma: &str, env: &dyn Environment, out: &mut String) -> Result<()> {
    let bare = match value {
        Value::Float(float) => float.is_finite(),
        Value::Numeric(number) => number.is_finite(),
        _ => ty.is_integer() || matches!(ty, Type::BOOL | Type::JSON | Type::JSONB),
    };
    match value {
        Value::Null => out.push_str("null"),
        Value::Jsonb(json) => out.push_str(&json.to_text(false)?),
        Value::Array(array) if ty.subtype().is_none() => {
            out.push('[');
            for (index, item) in array.items.iter().enumerate() {
                let lists = array.lists_beginning_at(index);
                if index > 0 {
                    out.extend(std::iter::repeat_n(']', lists));
                    out.push_str(if lists == array.inner.len() { comma } else { "," });
                }
                out.extend(std::iter::repeat_n('[', lists));
                write_value(item, ty.element().unwrap_or(ty), ",", env, out)?;
            }
            out.extend(std::iter::repeat_n(']', array.inner.len() + 1));
        }
        Value::Record(record) => {
            out.push('{');
            for (index, ((name, ty), field)) in record.fields.iter().zip(&record.values).enumerate() {
                out.push_str(if index > 0 { comma } else { "" });
                write_string(name, out)?;
                out.push(':');
                write_value(field, *ty, ",", env, out)?;
            }
            out.push('}');
        }
        _ if bare => out.push_str(&scalar_text(value, ty, env)?),
        _ => write_string(&scalar_text(value, ty, env)?, out)?,
    }
    check_size(out.len())
}

fn scalar_text(value: &Value, ty: Type, env: &dyn Environment) -> Result<String> {
    match value {
        Value::Bool(truth) => Ok(truth.to_string()),
        Value::Timestamp(instant) => {
            Ok(time::timestamp_text(*instant, (ty == Type::TIMESTAMPTZ).then(|| env.time_zone()), true))
        }
        _ => value.to_text(ty, env),
    }
}

/// Appends `"key" : value` for two values and their types.
pub(crate) fn write_member(pair: &[Value], types: &[Type], env: &dyn Environment, out: &mut String) -> Result<()> {
    match pair {
        [Value::Null, _] => bail!(INVALID_PARAMETER_VALUE, "object key must not be null"),
        [key, value] => {
            if types[0].is_array() || types[0].is_row() || matches!(types[0], Type::JSON | Type::JSONB) {
                bail!(INVALID_PARAMETER_VALUE, "key value must be scalar, not array, composite, or json");
            }
            write_string(&scalar_text(key, types[0], env)?, out)?;
            out.push_str(" : ");
            write_value(value, types[1], ",", env, out)
        }
        _ => bail!(INVALID_PARAMETER_VALUE, "argument list must have even number of elements"),
    }
}

/// The members of a `json` or `jsonb` object as the given columns, as `json_to_record` returns them. A missing
/// member has its value in `base`.
pub fn json_to_fields(
    object: &Value,
    fields: &[(String, Type)],
    base: &[Value],
    env: &dyn Environment,
) -> Result<Vec<Value>> {
    to_fields(Document::of(object)?, fields, base, env)
}

fn to_fields(object: Document, fields: &[(String, Type)], base: &[Value], env: &dyn Environment) -> Result<Vec<Value>> {
    let members = object.children("object")?;
    let field = |(at, (name, ty)): (usize, &(String, Type))| match members.iter().rfind(|(key, _)| key == name) {
        Some((_, member)) => to_sql(*member, *ty, base.get(at), env),
        None => Ok(base.get(at).cloned().into()),
    };
    fields.iter().enumerate().map(field).collect()
}

/// A row takes the fields that the document lacks from `base`.
fn to_sql(document: Document, ty: Type, base: Option<&Value>, env: &dyn Environment) -> Result<Value> {
    match (document.kind(), ty) {
        ("null", _) => Ok(Value::Null),
        (_, Type::JSON | Type::JSONB) => Value::from_text(&document.to_json_text()?, ty, env),
        ("array", _) if ty.is_array() => {
            let items = document.children("array")?;
            let is_nested =
                !matches!(ty.base(), Type::JSON | Type::JSONB) && items.iter().any(|it| it.1.kind() == "array");
            let values =
                items.into_iter().map(|(_, item)| to_sql(item, if is_nested { ty } else { ty.base() }, None, env));
            if is_nested {
                Array::stack(&values.collect::<Result<Vec<_>>>()?)
            } else {
                crate::array::collect(1, values)
            }
        }
        ("object", _) if ty.is_row() => {
            let fields = env.fields(ty)?;
            let base = base.and_then(|it| it.as_record().ok()).map_or(&[][..], |it| &it.values);
            Value::record(fields.clone(), to_fields(document, &fields, base, env)?)
        }
        _ => Value::from_text(document.to_text()?.as_str()?, ty, env),
    }
}
