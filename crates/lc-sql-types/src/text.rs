//! The text forms of values.

pub(crate) mod bytea;
pub(crate) mod containers;

use std::fmt::LowerExp;
use std::io::Write;
use std::num::IntErrorKind;
use std::str::FromStr;

use crate::json::parser;
use crate::{Environment, Error, Inet, Interval, Numeric, Result, Type, TypeKind, Value, time};

pub(crate) fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t'..='\r')
}

pub(crate) fn trimmed(text: &str) -> &str {
    text.trim_matches(is_space)
}

pub(crate) fn invalid_input(ty: Type, text: &str) -> Error {
    error!(INVALID_TEXT_REPRESENTATION, "invalid input syntax for type {ty}: \"{text}\"")
}

/// Checks that a client's bytes are UTF-8 without NUL.
pub fn utf8(bytes: &[u8]) -> Result<&str> {
    let byte = match std::str::from_utf8(bytes) {
        Ok(text) if !bytes.contains(&0) => return Ok(text),
        Ok(_) => 0,
        Err(error) => bytes[error.valid_up_to()],
    };
    bail!(CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\": 0x{byte:02x}")
}

/// Reads any of the spellings of true and false.
pub fn parse_bool(text: &str) -> Option<bool> {
    let text = trimmed(text);
    let begins = |word: &&str| word.get(..text.len()).is_some_and(|start| start.eq_ignore_ascii_case(text));
    let truth = ["true", "yes", "on", "1"].iter().any(begins);
    (truth != ["false", "no", "off", "0"].iter().any(begins)).then_some(truth)
}

/// The first 63 bytes, which is what a `name` holds.
pub fn truncate_name(name: &str) -> &str {
    (0..=name.len().min(63)).rev().find_map(|end| name.get(..end)).unwrap_or("")
}

/// A `"char"`, which is held in its text form.
pub(crate) fn char_from_byte(byte: u8) -> Value {
    match byte {
        0 => "".into(),
        1..128 => char::from(byte).to_string().into(),
        _ => format!("\\{byte:o}").into(),
    }
}

pub(crate) fn char_to_byte(text: &str) -> u8 {
    let octal = text
        .strip_prefix('\\')
        .filter(|digits| digits.len() == 3)
        .and_then(|digits| u8::from_str_radix(digits, 8).ok());
    octal.or(text.bytes().next()).unwrap_or(0)
}

impl Value {
    /// Reads the text form.
    pub fn from_text(text: &str, ty: Type, env: &dyn Environment) -> Result<Value> {
        if let Some(form) = ty.form() {
            return (form.parse)(text, ty, env);
        }
        Ok(match ty {
            Type::TEXT | Type::VARCHAR | Type::UNKNOWN | Type::ACLITEM | Type::REFCURSOR | Type::CSTRING => text.into(),
            Type::CITEXT => Value::Folded(text.into()),
            Type::XID8 => parse_integer(text, Type::INT8)?.into(),
            Type::TID => parse_tid(text).ok_or_else(|| invalid_input(ty, text))?.into(),
            Type::PG_NODE_TREE => return Err(Error::unsupported("a value of type pg_node_tree")),
            Type::INT2 | Type::INT4 | Type::INT8 | Type::OID | Type::XID => parse_integer(text, ty)?.into(),
            Type::BPCHAR => Value::Padded(text.into()),
            Type::NAME => truncate_name(text).into(),
            Type::CHAR => char_from_byte(char_to_byte(text)),
            Type::VOID => "".into(),
            Type::BOOL => parse_bool(text).ok_or_else(|| invalid_input(ty, text))?.into(),
            Type::FLOAT4 | Type::FLOAT8 => parse_float(text, ty)?.into(),
            Type::NUMERIC => Numeric::parse(text)?.into(),
            Type::BYTEA => text.strip_prefix("\\x").map_or_else(|| bytea::unescape(text), bytea::from_hex)?.into(),
            Type::UUID => Value::Uuid(parse_uuid(text).ok_or_else(|| invalid_input(ty, text))?),
            Type::DATE | Type::TIME | Type::TIMETZ | Type::TIMESTAMP | Type::TIMESTAMPTZ => {
                time::input::parse(text, ty, env)?
            }
            Type::INTERVAL => Interval::parse(text, None)?.into(),
            Type::INET | Type::CIDR => Inet::parse(text, ty)?.into(),
            Type::JSON => parser::validate(text).map(|()| text.into())?,
            Type::JSONB => parser::parse(text)?.into(),
            Type::INT2VECTOR | Type::OIDVECTOR => {
                let element = ty.element().unwrap_or(Type::OID);
                crate::array::collect(0, text.split_whitespace().map(|item| Value::from_text(item, element, env)))?
            }
            _ if ty.is_array() => containers::parse_array(text, ty.base(), env)?,
            _ if ty.kind() == TypeKind::Composite => containers::parse_record(text, ty, env)?,
            _ if ty.kind() == TypeKind::Enum => match env
                .enum_labels(ty.oid())?
                .iter()
                .find(|label| label.label == text)
            {
                Some(label) => label.rank.into(),
                None => {
                    bail!(INVALID_TEXT_REPRESENTATION, "invalid input value for enum {}: \"{text}\"", ty.display(env))
                }
            },
            _ if !ty.is_reg() => return Err(Error::unsupported(format_args!("input of type {ty}"))),
            _ if text == "-" => Value::Int(0),
            _ if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) => {
                parse_integer(text, Type::OID)?.into()
            }
            _ => env.object_oid(ty, text)?.into(),
        })
    }

    /// Reads a number in a statement, as the first of `int4`, `int8` and `numeric` that holds it.
    pub fn number_literal(text: &str) -> Result<(Value, Type)> {
        Ok(match text.parse::<i64>() {
            Ok(integer) => (integer.into(), if i32::try_from(integer).is_ok() { Type::INT4 } else { Type::INT8 }),
            Err(_) => (Numeric::parse(text)?.into(), Type::NUMERIC),
        })
    }

    /// Appends the text form.
    pub fn write_text(&self, ty: Type, env: &dyn Environment, out: &mut Vec<u8>) -> Result<()> {
        match self {
            Value::Text(text) | Value::Padded(text) | Value::Folded(text) => out.extend_from_slice(text.as_bytes()),
            // Writing to a vector cannot fail.
            Value::Int(integer) if ty.is_integer() => drop(write!(out, "{integer}")),
            _ => out.extend_from_slice(self.to_text(ty, env)?.as_bytes()),
        }
        Ok(())
    }

    /// The text form, which is empty for NULL.
    pub fn to_text(&self, ty: Type, env: &dyn Environment) -> Result<String> {
        if let Some(form) = ty.form().filter(|_| !self.is_null()) {
            return (form.print)(self, ty, env);
        }
        Ok(match self {
            Value::Null => String::new(),
            Value::Bool(truth) => if *truth { "t" } else { "f" }.to_owned(),
            Value::Int(rank) if ty.kind() == TypeKind::Enum => {
                let labels = env.enum_labels(ty.oid())?;
                let place = labels.binary_search_by_key(rank, |label| label.rank);
                labels[place
                    .map_err(|_| error!(INVALID_BINARY_REPRESENTATION, "invalid internal value for enum: {rank}"))?]
                .label
                .clone()
            }
            Value::Int(id) if ty == Type::TID => format!("({},{})", id.cast_unsigned() >> 16, id & 0xffff),
            Value::Int(0) if ty.is_reg() => "-".to_owned(),
            Value::Int(oid) if ty.is_reg() => {
                match (ty == Type::REGTYPE)
                    .then(|| Type::from_oid(*oid as u32))
                    .flatten()
                    .filter(|ty| ty.extension().is_none())
                {
                    Some(built_in) => built_in.to_string(),
                    None => env.object_name(ty, *oid as u32)?.unwrap_or_else(|| oid.to_string()),
                }
            }
            Value::Int(integer) => integer.to_string(),
            Value::Float(float) => float_text(*float, ty, env.style().extra_float_digits),
            Value::Numeric(number) => number.to_string(),
            Value::Text(text) | Value::Padded(text) | Value::Folded(text) => (**text).to_owned(),
            Value::Bytes(bytes) if env.style().escape_bytea => bytea::escape(bytes, 32..127)?,
            Value::Bytes(bytes) => format!("\\x{}", bytea::to_hex(bytes)?),
            Value::Uuid(bytes) => {
                let hex = bytea::to_hex(bytes)?;
                [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
            }
            Value::Date(date) => time::date_text(*date, ""),
            Value::Time(micros) => time::time_text(*micros),
            Value::TimeTz(time) => time::time_text(time.micros) + &time::offset_text(time.offset, false),
            Value::Timestamp(instant) => {
                time::timestamp_text(*instant, (ty == Type::TIMESTAMPTZ).then(|| env.time_zone()), false)
            }
            Value::Interval(interval) if env.style().iso_intervals => interval.to_iso_text(),
            Value::Interval(interval) => interval.to_text(),
            Value::Inet(inet) => inet.to_text(ty == Type::CIDR),
            Value::Jsonb(json) => json.to_text(false)?,
            Value::Array(array) => containers::array_text(array, ty, env)?,
            Value::Record(record) => containers::record_text(record, env)?,
        })
    }
}

fn parse_integer(text: &str, ty: Type) -> Result<i64> {
    let integer = match trimmed(text).parse::<i64>() {
        Err(error) if !matches!(error.kind(), IntErrorKind::PosOverflow | IntErrorKind::NegOverflow) => {
            return Err(invalid_input(ty, text));
        }
        Ok(negative @ -0x8000_0000..0) if !ty.is_integer() => Some((negative as u32).into()),
        parsed => parsed.ok().filter(|integer| crate::cast::fits(*integer, ty)),
    };
    integer.ok_or_else(|| error!(NUMERIC_VALUE_OUT_OF_RANGE, "value \"{text}\" is out of range for type {ty}"))
}

/// A `tid` is a row's id. Its low 16 bits are written as the second number.
fn parse_tid(text: &str) -> Option<i64> {
    let (high, low) = trimmed(text).strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
    let high = high.parse::<u64>().ok().filter(|high| high >> 48 == 0)?;
    Some((high << 16 | u64::from(low.parse::<u16>().ok()?)).cast_signed())
}

fn parse_float(text: &str, ty: Type) -> Result<f64> {
    let parsed = if ty == Type::FLOAT4 { trimmed(text).parse::<f32>().map(f64::from) } else { trimmed(text).parse() };
    let float = parsed.map_err(|_| invalid_input(ty, text))?;
    let mut mantissa = text.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
    if (float.is_infinite() || float == 0.0) && mantissa.any(|byte| matches!(byte, b'1'..=b'9')) {
        bail!(NUMERIC_VALUE_OUT_OF_RANGE, "\"{text}\" is out of range for type {ty}");
    }
    Ok(float)
}

/// With positive `extra_digits`, the shortest text that reads back as the same float.
fn float_text(float: f64, ty: Type, extra_digits: i32) -> String {
    let precision = (if ty == Type::FLOAT4 { 6 } else { 15 } + extra_digits.min(0)).max(1);
    let scientific = match ty {
        _ if extra_digits <= 0 => format!("{:.*e}", precision as usize - 1, float.abs()),
        Type::FLOAT4 => shortest(float.abs() as f32, f32::next_up),
        _ => shortest(float.abs(), f64::next_up),
    };
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return Numeric::special(float).to_string() };
    let (first, rest) = (&mantissa[..1], mantissa.get(2..).unwrap_or("").trim_end_matches('0'));
    let (sign, exponent) = (if float.is_sign_negative() { "-" } else { "" }, exponent.parse::<i32>().unwrap_or(0));
    let places = exponent.unsigned_abs() as usize;
    match exponent {
        -4..0 => format!("{sign}0.{first:0>places$}{rest}"),
        0.. if exponent < precision && rest.len() <= places => format!("{sign}{first}{rest:0<places$}"),
        0.. if exponent < precision => format!("{sign}{first}{}.{}", &rest[..places], &rest[places..]),
        _ => format!("{sign}{first}{}{rest}e{exponent:+03}", if rest.is_empty() { "" } else { "." }),
    }
}

/// Rust's shortest digits, except at ties: PostgreSQL rounds to an even digit, and never prints the number that is
/// halfway between two floats.
fn shortest<F: LowerExp + FromStr + PartialEq + Into<f64> + Copy>(float: F, next_up: fn(F) -> F) -> String {
    let (text, wide) = (format!("{float:e}"), float.into());
    let (decimals, gap) = (text.find('e').unwrap_or(0).saturating_sub(2), next_up(float).into() - wide);
    let can_tie = (decimals > 5 || gap > 1.0) && wide < 1e38 && (wide * f64::from(1 << 30)).fract() == 0.0;
    if !can_tie {
        return text;
    }
    let is_halfway = |text: &str| {
        let halves = [-1, 1].map(|side| Ok(Numeric::new(wide as i128 + side * gap as i128 / 2, 0)));
        gap > 1.0 && halves.contains(&Numeric::parse(text))
    };
    let mut candidates = (decimals..17).map(|decimals| format!("{float:.decimals$e}"));
    candidates.find(|text| text.parse().ok() == Some(float) && !is_halfway(text)).unwrap_or(text)
}

/// Braces are allowed, and so is a hyphen after any four digits.
fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let mut scanner =
        crate::scanner::Scanner(text.strip_prefix('{').map_or(Some(text), |inner| inner.strip_suffix('}'))?);
    let mut bits = 0u128;
    for index in 0..32 {
        if index > 0 && index % 4 == 0 {
            scanner.eat("-");
        }
        bits = bits << 4 | u128::from(scanner.advance()?.to_digit(16)?);
    }
    scanner.is_done().then(|| bits.to_be_bytes())
}
