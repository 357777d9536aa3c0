//! `JSON.NUMINCRBY`, `JSON.NUMMULTBY`, `JSON.NUMPOWBY`, `JSON.STRAPPEND`, `JSON.TOGGLE`: change a scalar.

use std::rc::Rc;

use lc_crdt::Number;

use super::get::nested;
use super::{last_result, path_in, reply, write_each};
use crate::arguments::Args;
use crate::json::edit::Edit;
use crate::json::text::{Json, quoted, unquoted};
use crate::view::json::Item;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static NUMINCRBY: Command = Command {
    name: "json.numincrby",
    arity: Arity::Exactly(3),
    group: Group::Json,
    keys: KeySpec::FIRST,
    syntax: "key path value",
    summary: "Adds to each number at a path, and returns the sums. Decimals are added exactly.",
    concurrent: "Increments of all regions add up.",
    run: Run::Write(|txn, args| calculate(txn, args, &|edit, item, amount| edit.increment(item, amount))),
};

pub(crate) static NUMMULTBY: Command = Command {
    name: "json.nummultby",
    summary: "Multiplies each number at a path, and returns the products.",
    concurrent: "Merges as a JSON.SET of the result.",
    run: Run::Write(|txn, args| recalculate(txn, args, i64::checked_mul, |a, b| a * b)),
    ..NUMINCRBY
};

pub(crate) static NUMPOWBY: Command = Command {
    name: "json.numpowby",
    summary: "Raises each number at a path to a power, and returns the results.",
    run: Run::Write(|txn, args| recalculate(txn, args, |a, b| a.checked_pow(b.try_into().ok()?), f64::powf)),
    ..NUMMULTBY
};

pub(crate) static STRAPPEND: Command = Command {
    name: "json.strappend",
    arity: Arity::Between(2, 3),
    syntax: "key [path] value",
    summary: "Appends a JSON string to each string at a path, and returns the new lengths.",
    run: Run::Write(strappend),
    ..NUMMULTBY
};

pub(crate) static TOGGLE: Command = Command {
    name: "json.toggle",
    arity: Arity::Between(1, 2),
    syntax: "key [path]",
    summary: "Negates each boolean at a path, and returns the new values.",
    run: Run::Write(toggle),
    ..NUMMULTBY
};

type Calculation<'a> = dyn Fn(&mut Edit<'_>, &Rc<Item>, Number) -> Result<Option<Json>, Error> + 'a;

fn calculate(txn: &mut Txn<'_>, args: Args<'_>, calculation: &Calculation<'_>) -> Result<Reply, Error> {
    let path = path_in(args)?;
    let operand = Number::parse_exact(&txn.view().parse_json(args[2])?.text());
    let operand = operand.ok_or(Error::caller("the value is not a JSON number"))?;
    let results = write_each(txn, args[0], &path, &|edit, item| calculation(edit, item, operand))?;
    let all: Vec<Json> = results.iter().map(|result| result.clone().unwrap_or(Json::NULL)).collect();
    let numbers = all.iter().map(|number| nested(number, 0)).collect::<Result<_, _>>()?;
    let shown = if path.is_legacy { last_result(&path, results, "a number")? } else { Json::Array(all) };
    Ok(Reply::ByProtocol(Box::new([Reply::Bulk(shown.text()), Reply::Array(numbers)])))
}

/// Calculates with integers if the operands and the result have 64 bits, and otherwise with floats.
fn recalculate(
    txn: &mut Txn<'_>,
    args: Args<'_>,
    of_integers: fn(i64, i64) -> Option<i64>,
    of_floats: fn(f64, f64) -> f64,
) -> Result<Reply, Error> {
    calculate(txn, args, &|edit, item, operand| {
        let Some(number) = Number::parse(item.scalar()) else { return Ok(None) };
        let whole = if let (Number::Int(a), Number::Int(b)) = (number, operand) { of_integers(a, b) } else { None };
        let result = whole.map_or_else(|| Number::Float(of_floats(number.as_f64(), operand.as_f64())), Number::Int);
        edit.set_number(item, result, operand).map(Some)
    })
}

fn strappend(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (suffix, args) = args.split_last().ok_or(Error::Syntax)?;
    let path = path_in(args)?;
    let suffix = txn.view().parse_json(suffix)?.string().ok_or(Error::caller("the value is not a JSON string"))?;
    let lengths = write_each(txn, args[0], &path, &|edit, item| {
        let Some(string) = unquoted(item.scalar()).map(|string| string + &suffix) else { return Ok(None) };
        edit.replace(item, &Json::Scalar(quoted(string.as_bytes()).into()))?;
        Ok(Some(Reply::count(string.len())))
    })?;
    reply(&path, lengths, "a string")
}

fn toggle(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let path = path_in(args)?;
    let values = write_each(txn, args[0], &path, &|edit, item| {
        let text = match item.scalar() {
            b"true" => "false",
            b"false" => "true",
            _ => return Ok(None),
        };
        edit.replace(item, &Json::Scalar(text.into()))?;
        Ok(Some(if path.is_legacy { Reply::bulk(text) } else { Reply::flag(text == "true") }))
    })?;
    reply(&path, values, "a boolean")
}
