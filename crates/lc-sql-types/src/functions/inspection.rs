//! Functions about values and types: NULLs, sizes, keywords and the labels of enums.

use super::{Call, Definition, count, math, ok, scalar, set};
use crate::keyword::{KEYWORDS, NEED_AS, Usage};
use crate::numeric::Rounding;
use crate::{Numeric, Result, Value, encode_value};

pub(super) const TABLE: &[Definition] = &[
    scalar("pg_typeof", "(any) regtype", |c, _| ok(c.types[0].oid())).takes_nulls().stable(),
    scalar("num_nulls", "(any...) int4", |_, a| count(a.iter().filter(|arg| arg.is_null()).count())).takes_nulls(),
    scalar("num_nonnulls", "(any...) int4", |_, a| count(a.iter().filter_map(Value::non_null).count())).takes_nulls(),
    scalar("pg_column_size", "(any) int4", column_size).stable(),
    scalar("pg_size_pretty", "(int8) text; (numeric) text", size_pretty),
    scalar("enum_first", "(anyenum) anyenum", |c, _| ok(labels(c)?.into_iter().next())).takes_nulls().stable(),
    scalar("enum_last", "(anyenum) anyenum", |c, _| ok(labels(c)?.pop())).takes_nulls().stable(),
    scalar("enum_range", "(anyenum, anyenum?) anyarray", enum_range).takes_nulls().stable(),
    set("pg_get_keywords", "() (word text, catcode char, barelabel bool, catdesc text, baredesc text)", |_, _| {
        Ok(Box::new(KEYWORDS.iter().map(|(word, usage)| Ok(keyword(word, *usage)))))
    }),
    set("pg_options_to_table", "(text[]) (option_name text, option_value text)", |_, a| {
        let options = a[0].as_array()?.items.clone();
        Ok(Box::new(options.into_iter().filter(|option| !option.is_null()).map(|option| split_option(&option))))
    }),
];

fn split_option(option: &Value) -> Result<Vec<Value>> {
    let mut parts = option.as_str()?.splitn(2, '=');
    Ok(vec![parts.next().into(), parts.next().into()])
}

fn column_size(call: &Call, args: &[Value]) -> Result<Value> {
    let mut stored = Vec::new();
    encode_value(&args[0], &mut stored);
    count(call.types[0].length().try_into().unwrap_or(stored.len()))
}

fn size_pretty(call: &Call, args: &[Value]) -> Result<Value> {
    let bytes = math::numeric(call, args, 0)?;
    let (mut amount, mut unit) = (bytes.clone(), "bytes");
    for (larger, power) in ["kB", "MB", "GB", "TB", "PB"].into_iter().zip(1..) {
        if amount.abs() >= Numeric::from(10 * 1024) {
            (amount, unit) = (bytes.divide_to(&1024i64.pow(power).into(), 0, Rounding::HalfAway)?, larger);
        }
    }
    ok(format!("{amount} {unit}"))
}

fn labels(call: &Call) -> Result<Vec<Value>> {
    Ok(call.env.enum_labels(call.types[0].oid())?.iter().map(|label| label.rank.into()).collect())
}

fn enum_range(call: &Call, args: &[Value]) -> Result<Value> {
    let mut labels = labels(call)?;
    if let [first, last] = args {
        labels.retain(|label| (first.is_null() || label >= first) && label <= last);
    }
    Ok(Value::array(labels))
}

fn keyword(word: &str, usage: Usage) -> Vec<Value> {
    let (code, description) = match usage {
        Usage::Anywhere => ("U", "unreserved"),
        Usage::Column => ("C", "unreserved (cannot be function or type name)"),
        Usage::Function => ("T", "reserved (can be function or type name)"),
        Usage::Reserved => ("R", "reserved"),
    };
    let is_bare = !NEED_AS.contains(&word);
    let label = if is_bare { "can be bare label" } else { "requires AS" };
    vec![word.into(), code.into(), is_bare.into(), description.into(), label.into()]
}
