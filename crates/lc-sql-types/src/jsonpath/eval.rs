//! Applies a `jsonpath`. Each node passes its items on one by one, so that an error keeps the earlier results.

use std::cell::Cell;
use std::rc::Rc;

use super::{Node, Path, Step};
use crate::numeric::Rounding;
use crate::pattern::{Options, Regex};
use crate::value::check_size;
use crate::{Environment, Error, Json, Letters, Numeric, Result, SqlState, Type, Value};

type Sink<'a> = &'a mut dyn FnMut(&Json) -> Result<()>;

#[derive(Clone, Copy)]
struct Scope<'a> {
    is_strict: bool,
    /// A step that does not fit its item finds nothing, instead of failing.
    is_lenient: bool,
    root: &'a Json,
    current: &'a Json,
    last: i64,
    variables: Option<&'a Json>,
    steps_taken: &'a Cell<usize>,
    env: &'a dyn Environment,
}

/// A data exception makes a condition unknown, and is hidden by the argument `silent`.
pub(super) fn is_soft(error: &Error) -> bool {
    error.state.code().starts_with("22")
}

pub(super) fn regex(pattern: &str, flags: &str) -> Result<Rc<Regex>> {
    if flags.contains('x') && !flags.contains('q') {
        return Err(Error::unsupported("the flag \"x\" of like_regex"));
    }
    let lines = ["p", "s", "n", "w"][usize::from(flags.contains('s')) + 2 * usize::from(flags.contains('m'))];
    let own = String::from_iter(flags.chars().filter(|flag| "iq".contains(*flag)));
    Regex::cached(pattern, Options::new(&(if flags.contains('q') { own } else { own + lines }), Letters::Simple)?)
}

pub(super) fn run(
    path: &Path,
    root: &Json,
    variables: Option<&Json>,
    env: &dyn Environment,
) -> (Vec<Json>, Result<()>) {
    let (is_strict, steps_taken, mut items) = (path.is_strict, &Cell::new(0), Vec::new());
    let scope = Scope { is_strict, is_lenient: !is_strict, root, current: root, last: 0, variables, steps_taken, env };
    let outcome = scope.collect(&path.root, false, &mut items);
    (items, outcome)
}

fn elements(item: &Json) -> &[Json] {
    if let Json::Array(items) = item { items } else { std::slice::from_ref(item) }
}

impl Scope<'_> {
    /// With `unwraps`, lax mode replaces an array by its elements.
    fn collect(self, node: &Node, unwraps: bool, out: &mut Vec<Json>) -> Result<()> {
        let mut bytes = 0;
        self.eval(node, &mut |item| {
            bytes += item.memory_bytes();
            out.extend_from_slice(if unwraps && !self.is_strict { elements(item) } else { std::slice::from_ref(item) });
            check_size(bytes)
        })
    }

    fn operands(self, node: &Node) -> Result<Vec<Json>> {
        let mut items = Vec::new();
        self.collect(node, true, &mut items).map(|()| items)
    }

    fn eval(self, node: &Node, sink: Sink) -> Result<()> {
        match node {
            Node::Root => sink(self.root),
            Node::Current => sink(self.current),
            Node::Last => sink(&Json::Number(self.last.into())),
            Node::Literal(json) => sink(json),
            Node::Variable(name) => match self.variables.map(|all| all.member(name)) {
                Some(Some(value)) => sink(value),
                _ => bail!(UNDEFINED_OBJECT, "could not find jsonpath variable \"{name}\""),
            },
            Node::Steps(start, steps) => self.eval(start, &mut |item| self.follow(steps, item, true, sink)),
            Node::Sign(sign, operand) => self.operands(operand)?.iter().try_for_each(|item| match item {
                Json::Number(number) => {
                    sink(&Json::Number(if *sign == "-" { number.negated() } else { number.clone() }))
                }
                _ => {
                    bail!(SQL_JSON_NUMBER_NOT_FOUND, "operand of unary jsonpath operator {sign} is not a numeric value")
                }
            }),
            Node::Binary(operator, sides) if !node.is_condition() => {
                let ([Json::Number(a)], [Json::Number(b)]) =
                    (&self.operands(&sides[0])?[..], &self.operands(&sides[1])?[..])
                else {
                    bail!(
                        SINGLETON_SQL_JSON_ITEM_REQUIRED,
                        "an operand of jsonpath operator {operator} is not a single numeric value"
                    );
                };
                sink(&Json::Number(match *operator {
                    "+" => a.plus(b),
                    "-" => a.minus(b),
                    "*" => a.times(b),
                    "/" => a.divide(b),
                    _ => a.modulo(b),
                }?))
            }
            _ => sink(&self.test(node)?.map_or(Json::Null, Json::Bool)),
        }
    }

    fn misfit(self, state: SqlState, message: &str) -> Result<()> {
        if self.is_lenient { Ok(()) } else { Err(Error::new(state, message)) }
    }

    /// With `may_unwrap`, lax mode applies the first step to each element of an array if it expects none.
    fn follow(self, steps: &[Step], item: &Json, may_unwrap: bool, sink: Sink) -> Result<()> {
        if self.steps_taken.replace(self.steps_taken.get() + 1) % 1024 == 1023 {
            self.env.check_interrupt()?;
        }
        let [step, rest @ ..] = steps else { return sink(item) };
        let takes_arrays = matches!(
            step,
            Step::AnyElement | Step::Subscripts(_) | Step::Descendants(..) | Step::Method("type" | "size")
        );
        let is_array = matches!(item, Json::Array(_));
        if is_array && may_unwrap && !self.is_strict && !takes_arrays {
            return elements(item).iter().try_for_each(|element| self.follow(steps, element, false, sink));
        }
        let mut next = |item: &Json| self.follow(rest, item, true, sink);
        match (step, item) {
            (Step::Key(key), _) => match item.member(key) {
                Some(member) => next(member),
                None => self.misfit(
                    SqlState::SQL_JSON_MEMBER_NOT_FOUND,
                    &format!("JSON object does not contain key \"{key}\""),
                ),
            },
            (Step::AnyKey, Json::Object(members)) => members.iter().try_for_each(|(_, member)| next(member)),
            (Step::AnyKey, _) => self.misfit(
                SqlState::SQL_JSON_OBJECT_NOT_FOUND,
                "jsonpath wildcard member accessor can only be applied to an object",
            ),
            (Step::AnyElement | Step::Subscripts(_) | Step::Method("size"), _) if !is_array && self.is_strict => self
                .misfit(SqlState::SQL_JSON_ARRAY_NOT_FOUND, "jsonpath array accessor can only be applied to an array"),
            (Step::AnyElement, _) => elements(item).iter().try_for_each(next),
            (Step::Subscripts(all), _) => all.iter().try_for_each(|(from, to)| {
                self.slice(elements(item), from, to.as_ref())?.iter().try_for_each(&mut next)
            }),
            (Step::Descendants(first, last), _) => descend(item, 0, (*first, *last), &mut |item| {
                Scope { is_lenient: true, ..self }.follow(rest, item, true, sink)
            }),
            (Step::Filter(condition), _) => {
                if (Scope { current: item, ..self }).test(condition)? == Some(true) {
                    next(item)
                } else {
                    Ok(())
                }
            }
            (Step::Method("keyvalue"), Json::Object(members)) => {
                let id = Json::Number(
                    (if std::ptr::eq(item, self.root) { 0 } else { self.steps_taken.get() as i64 }).into(),
                );
                members.iter().try_for_each(|(key, value)| {
                    let pair = [("id", id.clone()), ("key", Json::String(key.clone())), ("value", value.clone())];
                    next(Json::Object(pair.map(|(name, it)| (name.to_owned(), it)).into()).checked()?.as_jsonb()?)
                })
            }
            (Step::Method(name), _) => next(&self.method(name, item)?),
        }
    }

    fn slice<'j>(self, items: &'j [Json], from: &Node, to: Option<&Node>) -> Result<&'j [Json]> {
        let last = items.len() as i64 - 1;
        let index = |node| {
            let mut found = Vec::new();
            Scope { last, ..self }.collect(node, false, &mut found)?;
            let number = if let [Json::Number(number)] = &found[..] {
                number.round(0, Rounding::TowardZero)?.to_i64()
            } else {
                None
            };
            number
                .filter(|it| i32::try_from(*it).is_ok())
                .ok_or_else(|| error!(INVALID_SQL_JSON_SUBSCRIPT, "jsonpath array subscript is not a single integer"))
        };
        let from = index(from)?;
        let to = to.map_or(Ok(from), index)?;
        if from < 0 || from > to || to > last {
            self.misfit(SqlState::INVALID_SQL_JSON_SUBSCRIPT, "jsonpath array subscript is out of bounds")?;
        }
        Ok(items.get(from.max(0) as usize..(to.min(last) + 1).max(0) as usize).unwrap_or_default())
    }

    fn method(self, name: &str, item: &Json) -> Result<Json> {
        let misfit =
            || error!(NON_NUMERIC_SQL_JSON_ITEM, "jsonpath item method .{name}() cannot be applied to this value");
        let float = |text: &str| {
            Value::from_text(text, Type::FLOAT8, self.env).and_then(|it| it.as_float()).ok().filter(|it| it.is_finite())
        };
        Ok(Json::Number(match (name, item) {
            ("type", _) => return Ok(Json::String(crate::json::document::Document::Tree(item).kind().to_owned())),
            ("keyvalue", _) => {
                bail!(SQL_JSON_OBJECT_NOT_FOUND, "jsonpath item method .keyvalue() can only be applied to an object")
            }
            ("size", _) => (elements(item).len() as i64).into(),
            ("double", Json::String(text)) => Numeric::from_float(float(text).ok_or_else(misfit)?, 15)?,
            ("double", Json::Number(number)) => {
                float(&number.to_string()).map(|_| number.clone()).ok_or_else(misfit)?
            }
            ("abs", Json::Number(number)) => number.abs(),
            ("floor", Json::Number(number)) => number.round(0, Rounding::Floor)?,
            ("ceiling", Json::Number(number)) => number.round(0, Rounding::Ceiling)?,
            _ => return Err(misfit()),
        }))
    }

    /// `None` is unknown.
    fn test(self, condition: &Node) -> Result<Option<bool>> {
        match self.test_strictly(condition) {
            Err(error) if is_soft(&error) => Ok(None),
            outcome => outcome,
        }
    }

    fn test_strictly(self, condition: &Node) -> Result<Option<bool>> {
        match condition {
            Node::Not(inner) => Ok(self.test(inner)?.map(|truth| !truth)),
            Node::IsUnknown(inner) => Ok(Some(self.test(inner)?.is_none())),
            Node::Exists(path) => {
                let mut is_found = false;
                let outcome = self.eval(path, &mut |_| {
                    is_found = true;
                    Ok(())
                });
                outcome
                    .or_else(|error| if is_found && !self.is_strict && is_soft(&error) { Ok(()) } else { Err(error) })
                    .map(|()| Some(is_found))
            }
            Node::Binary(operator @ ("&&" | "||"), sides) => {
                let (dominant, left) = (Some(*operator == "||"), self.test(&sides[0])?);
                let right = if left == dominant { left } else { self.test(&sides[1])? };
                Ok(if right == dominant { right } else { left.and(right) })
            }
            Node::Binary(operator, sides) => {
                let (left, right) = (self.operands(&sides[0])?, self.operands(&sides[1])?);
                self.any(left.iter().map(|a| self.any(right.iter().map(|b| Ok(compare(operator, a, b))))))
            }
            Node::LikeRegex(text, pattern, flags) => {
                let regex = regex(pattern, flags)?;
                self.any(self.operands(text)?.iter().map(|item| match item {
                    Json::String(text) => regex.search(text, self.env)?.is_match().map(Some),
                    _ => Ok(None),
                }))
            }
            _ => Err(Error::internal("a jsonpath has a value in place of a condition")),
        }
    }

    /// In strict mode an unknown outcome prevails, and in lax mode a true one.
    fn any(self, outcomes: impl Iterator<Item = Result<Option<bool>>>) -> Result<Option<bool>> {
        let (prevailing, mut result) = (if self.is_strict { None } else { Some(true) }, Some(false));
        for (outcome, count) in outcomes.zip(1_usize..) {
            if count.is_multiple_of(64) {
                self.env.check_interrupt()?;
            }
            match outcome? {
                outcome if outcome == prevailing => return Ok(outcome),
                Some(false) => {}
                outcome => result = outcome,
            }
        }
        Ok(result)
    }
}

/// `{last}` alone means the scalars at any level below the item.
fn descend(item: &Json, level: u32, levels @ (first, last): (u32, u32), sink: Sink) -> Result<()> {
    if level >= first || levels == (u32::MAX, u32::MAX) && level > 0 && item.is_scalar() {
        sink(item)?;
    }
    item.children().filter(|_| level < last).try_for_each(|(_, child)| descend(child, level + 1, levels, sink))
}

fn compare(operator: &str, a: &Json, b: &Json) -> Option<bool> {
    let order = match (a, b) {
        (Json::String(text), Json::String(prefix)) if operator == "starts with" => {
            return Some(text.starts_with(prefix));
        }
        _ if operator == "starts with" => return None,
        _ if a.is_scalar() && std::mem::discriminant(a) == std::mem::discriminant(b) => a.cmp(b),
        (Json::Null, _) | (_, Json::Null) => return Some(operator == "!="),
        _ => return None,
    };
    Some(match operator {
        "==" => order.is_eq(),
        "!=" => order.is_ne(),
        "<" => order.is_lt(),
        "<=" => order.is_le(),
        ">" => order.is_gt(),
        _ => order.is_ge(),
    })
}
