//! Conversions between SQL values and JSON.

use super::document::Document;
use super::write_string;
use crate::value::check_size;
use crate::{Environment, Result, Type, Value, time};

/// Appends what `to_json` returns. `comma` separates the children of the outermost array or record.
pub fn write_value(value: &Value, ty: Type, comma: &str, env: &dyn Environment, out: &mut String) -> Result<()> {
    let bare = match value {
        Value::Float(float) => float.is_finite(),
        Value::Numeric(number) => number.is_finite(),
        _ => ty.is_integer() || matches!(ty, Type::BOOL | Type::JSON | Type::JSONB),
    };
    match value {
        Value::Null => out.push_str("null"),
        Value::Array(array) => {
            out.push('[');
            for (index, item) in array.items.iter().enumerate() {
                out.push_str(if index > 0 { comma } else { "" });
                write_value(item, ty.element().unwrap_or(ty), ",", env, out)?;
            }
            out.push(']');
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
            if types[0].is_array() || matches!(types[0], Type::RECORD | Type::JSON | Type::JSONB) {
                bail!(INVALID_PARAMETER_VALUE, "key value must be scalar, not array, composite, or json");
            }
            write_string(&scalar_text(key, types[0], env)?, out)?;
            out.push_str(" : ");
            write_value(value, types[1], ",", env, out)
        }
        _ => bail!(INVALID_PARAMETER_VALUE, "argument list must have even number of elements"),
    }
}

/// The members of a `json` or `jsonb` object as the given columns, as `json_to_record` returns them.
pub fn json_to_fields(object: &Value, fields: &[(String, Type)], env: &dyn Environment) -> Result<Vec<Value>> {
    let members = Document::of(object)?.children("object")?;
    let field = |(name, ty): &(String, Type)| {
        members.iter().rfind(|(key, _)| key == name).map_or(Ok(Value::Null), |(_, member)| to_sql(*member, *ty, env))
    };
    fields.iter().map(field).collect()
}

fn to_sql(document: Document, ty: Type, env: &dyn Environment) -> Result<Value> {
    match (document.kind(), ty) {
        ("null", _) => Ok(Value::Null),
        (_, Type::JSON | Type::JSONB) => Value::from_text(&document.to_json_text()?, ty, env),
        ("array", _) if ty.is_array() => crate::array::collect(
            1,
            document.children("array")?.into_iter().map(|(_, item)| to_sql(item, ty.base(), env)),
        ),
        _ => Value::from_text(document.to_text()?.as_str()?, ty, env),
    }
}
