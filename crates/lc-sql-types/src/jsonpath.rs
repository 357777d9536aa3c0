//! `jsonpath`, which is held as its normalized text: the tree, its printer, and the functions.

mod eval;
mod parser;

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;

use crate::array::collect;
use crate::functions::{Call, Definition, bool_or, ok, scalar, set, unnest};
use crate::json::write_string;
use crate::types::form::Form;
use crate::{Json, Result, Value};

pub(crate) const FORM: Form = Form::of_text(|text, _, _| ok(parser::parse(text)?.to_string()));

const TO_BOOL: &str = "(jsonb, jsonpath, jsonb?, bool?) bool";
const TO_JSONB: &str = "(jsonb, jsonpath, jsonb?, bool?) jsonb";

/// The variants for time zones differ only for `datetime()`, which is refused.
pub(crate) const TABLE: &[Definition] = &[
    scalar("@?", "(jsonb, jsonpath) bool", |c, a| exists(c, a, true)),
    scalar("@@", "(jsonb, jsonpath) bool", |c, a| is_true(c, a, true)),
    scalar("jsonb_path_exists jsonb_path_exists_tz", TO_BOOL, |c, a| exists(c, a, bool_or(a, 3, false)?)),
    scalar("jsonb_path_match jsonb_path_match_tz", TO_BOOL, |c, a| is_true(c, a, bool_or(a, 3, false)?)),
    set("jsonb_path_query jsonb_path_query_tz", TO_JSONB, |c, a| unnest(collect(1, items(c, a)?.into_iter().map(ok))?)),
    scalar("jsonb_path_query_array jsonb_path_query_array_tz", TO_JSONB, |c, a| Json::Array(items(c, a)?).checked()),
    scalar("jsonb_path_query_first jsonb_path_query_first_tz", TO_JSONB, |c, a| ok(items(c, a)?.into_iter().next())),
];

struct Path {
    is_strict: bool,
    root: Node,
}

enum Node {
    Root,
    Current,
    Last,
    Literal(Json),
    Variable(String),
    Steps(Box<Node>, Vec<Step>),
    /// `-` or `+`.
    Sign(&'static str, Box<Node>),
    /// Arithmetic, a comparison, `&&`, `||` or `starts with`.
    Binary(&'static str, Box<[Node; 2]>),
    Not(Box<Node>),
    IsUnknown(Box<Node>),
    Exists(Box<Node>),
    /// With the pattern and the flags.
    LikeRegex(Box<Node>, String, String),
}

enum Step {
    Key(String),
    AnyKey,
    AnyElement,
    Subscripts(Vec<(Node, Option<Node>)>),
    /// `.**`, with the first and the last level. The greatest number is `last`.
    Descendants(u32, u32),
    Filter(Node),
    Method(&'static str),
}

/// The priority of comparisons. Those of conditions are at most this.
const COMPARISON: u8 = 2;

fn priority(operator: &str) -> u8 {
    match operator {
        "||" => 0,
        "&&" => 1,
        "+" | "-" => 3,
        "*" | "/" | "%" => 4,
        _ => COMPARISON,
    }
}

impl Node {
    fn is_condition(&self) -> bool {
        match self {
            Node::Binary(operator, _) => priority(operator) <= COMPARISON,
            other => matches!(other, Node::Not(_) | Node::IsUnknown(_) | Node::Exists(_) | Node::LikeRegex(..)),
        }
    }

    /// With parentheses unless it binds more tightly than an operator of this priority.
    fn operand(&self, outer: u8) -> String {
        match self {
            Node::Binary(operator, _) if priority(operator) <= outer => format!("({self})"),
            Node::Sign(..) if outer >= 5 => format!("({self})"),
            _ => self.to_string(),
        }
    }
}

fn quoted(text: &str) -> String {
    let mut out = String::new();
    _ = write_string(text, &mut out);
    out
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let root =
            if let Node::LikeRegex(..) = self.root { format!("({})", self.root) } else { self.root.operand(u8::MAX) };
        write!(f, "{}{root}", if self.is_strict { "strict " } else { "" })
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Node::Root => f.write_str("$"),
            Node::Current => f.write_str("@"),
            Node::Last => f.write_str("last"),
            Node::Literal(json) => f.write_str(&json.to_text(false).unwrap_or_default()),
            Node::Variable(name) => write!(f, "${}", quoted(name)),
            Node::Steps(start, steps) => {
                let is_open = start.is_condition() || matches!(**start, Node::Literal(Json::Number(_)));
                if is_open { write!(f, "({start})") } else { f.write_str(&start.operand(u8::MAX)) }?;
                steps.iter().try_for_each(|step| step.fmt(f))
            }
            Node::Sign(sign, operand) => write!(f, "{sign}{}", operand.operand(5)),
            Node::Binary(operator, sides) => {
                write!(
                    f,
                    "{} {operator} {}",
                    sides[0].operand(priority(operator)),
                    sides[1].operand(priority(operator))
                )
            }
            Node::Not(condition) => write!(f, "!({condition})"),
            Node::IsUnknown(condition) => write!(f, "({condition}) is unknown"),
            Node::Exists(path) => write!(f, "exists ({path})"),
            Node::LikeRegex(text, pattern, flags) => {
                write!(f, "{} like_regex {}", text.operand(u8::MAX), quoted(pattern))?;
                if flags.is_empty() { Ok(()) } else { write!(f, " flag \"{flags}\"") }
            }
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let level = |level: &u32| if *level == u32::MAX { "last".to_owned() } else { level.to_string() };
        match self {
            Step::Key(key) => write!(f, ".{}", quoted(key)),
            Step::AnyKey => f.write_str(".*"),
            Step::AnyElement => f.write_str("[*]"),
            Step::Subscripts(all) => {
                let text = |(from, to): &(Node, Option<Node>)| {
                    to.as_ref().map_or_else(|| from.to_string(), |to| format!("{from} to {to}"))
                };
                write!(f, "[{}]", Vec::from_iter(all.iter().map(text)).join(","))
            }
            Step::Descendants(0, u32::MAX) => f.write_str(".**"),
            Step::Descendants(first, last) if first == last => write!(f, ".**{{{}}}", level(first)),
            Step::Descendants(first, last) => write!(f, ".**{{{} to {}}}", level(first), level(last)),
            Step::Filter(condition) => write!(f, "?({condition})"),
            Step::Method(name) => write!(f, ".{name}()"),
        }
    }
}

/// The items that a path finds, and whether it has ended without an error. Only `is_silent` can hide an error.
fn run(call: &Call, args: &[Value], is_silent: bool, is_first_enough: bool) -> Result<(Vec<Json>, bool)> {
    // A statement mostly applies one path to all rows.
    thread_local!(static LAST: RefCell<Option<(Value, Rc<Path>)>> = const { RefCell::new(None) });
    let path = LAST.with_borrow_mut(|last| match last.as_ref().filter(|(text, _)| *text == args[1]) {
        Some((_, path)) => Ok(path.clone()),
        None => parser::parse(args[1].as_str()?).map(|path| last.insert((args[1].clone(), Rc::new(path))).1.clone()),
    })?;
    let variables = args.get(2).map(Value::as_jsonb).transpose()?;
    if variables.is_some_and(|it| !matches!(it, Json::Object(_))) {
        bail!(INVALID_PARAMETER_VALUE, "\"vars\" argument is not an object");
    }
    let (items, outcome) = eval::run(&path, args[0].as_jsonb()?, variables, call.env);
    match outcome {
        Err(error) if eval::is_soft(&error) && is_first_enough && !path.is_strict && !items.is_empty() => {
            Ok((items, true))
        }
        Err(error) if !is_silent || !eval::is_soft(&error) => Err(error),
        outcome => Ok((items, outcome.is_ok())),
    }
}

fn items(call: &Call, args: &[Value]) -> Result<Vec<Json>> {
    run(call, args, bool_or(args, 3, false)?, false).map(|(items, _)| items)
}

fn exists(call: &Call, args: &[Value], is_silent: bool) -> Result<Value> {
    run(call, args, is_silent, true).map(|(items, is_complete)| is_complete.then_some(!items.is_empty()).into())
}

fn is_true(call: &Call, args: &[Value], is_silent: bool) -> Result<Value> {
    match run(call, args, is_silent, false)?.0[..] {
        [Json::Bool(truth)] => ok(truth),
        [Json::Null] => Ok(Value::Null),
        _ if is_silent => Ok(Value::Null),
        _ => bail!(SINGLETON_SQL_JSON_ITEM_REQUIRED, "single boolean result is expected"),
    }
}
