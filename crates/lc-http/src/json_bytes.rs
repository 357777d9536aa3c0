//! Bytes of records as JSON: text if they are UTF-8, base64 otherwise.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Number, Value, json};

/// Bytes as a JSON value: a string, or `{"base64": ...}`.
pub(crate) fn show(bytes: &[u8]) -> Value {
    match std::str::from_utf8(bytes) {
        Ok(text) => Value::from(text),
        Err(_) => json!({ "base64": BASE64_STANDARD.encode(bytes) }),
    }
}

/// Named values as a JSON object, or as a list of pairs if a name is not UTF-8, because names in an object have to be.
pub(crate) fn show_named(pairs: &[(Bytes, Bytes)]) -> Value {
    let named: Option<serde_json::Map<String, Value>> =
        pairs.iter().map(|(name, value)| Some((String::from_utf8(name.to_vec()).ok()?, show(value)))).collect();
    match named {
        Some(object) => Value::Object(object),
        None => pairs.iter().map(|(name, value)| json!([show(name), show(value)])).collect(),
    }
}

/// A score as a JSON number, without a decimal point if it is whole; `"inf"` and `"-inf"` for infinity, which JSON numbers cannot express.
pub(crate) fn show_score(score: f64) -> Value {
    if score.fract() == 0.0 && score.abs() < EXACT_BELOW {
        return Value::from(score as i64);
    }
    Number::from_f64(score).map_or_else(|| Value::from(lc_db::float::format(score)), Value::Number)
}

/// A number that a command returned as text. It stays text if most JSON parsers would round it.
pub(crate) fn show_number(text: &str) -> Value {
    if let Ok(whole) = text.parse::<i64>() {
        return Value::from(whole);
    }
    let is_same = |number: &f64| number.to_string() == text;
    text.parse().ok().filter(is_same).map_or_else(|| Value::from(text), show_score)
}

/// Bytes in a request's body: a string, `{"base64": ...}`, or a number, which stands for its digits.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sent(pub Bytes);

impl<'de> Deserialize<'de> for Sent {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Sent, D::Error> {
        // As text, because a parsed number is a float, which keeps 17 digits at most.
        let raw = Box::<RawValue>::deserialize(from)?;
        let text = raw.get();
        if text.starts_with(|first: char| first == '-' || first.is_ascii_digit()) {
            return Ok(Sent(digits(text).into()));
        }
        let sent = serde_json::Deserializer::from_str(text).deserialize_any(SentVisitor);
        sent.map_err(|error| {
            // This place is one within the value; the place within the body is added later.
            let place = format!(" at line {} column {}", error.line(), error.column());
            de::Error::custom(error.to_string().trim_end_matches(&place))
        })
    }
}

/// The digits of a JSON number. A decimal gets its shortest form, so that `1.0` can be counted on; none of its digits is rounded away.
fn digits(sent: &str) -> String {
    let is_whole = !sent.contains(['.', 'e', 'E']);
    let shortest =
        sent.parse().ok().map(lc_db::float::format).filter(|text| !is_whole && magnitude(text) == magnitude(sent));
    shortest.unwrap_or_else(|| sent.to_owned())
}

/// The digits of a number from the first to the last that is not 0, and the power of ten of the last; `None` if that is beyond all bounds.
fn magnitude(number: &str) -> Option<(String, i64)> {
    let (mantissa, power) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, decimals) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{}{decimals}", whole.trim_start_matches('-'));
    let digits = all.trim_end_matches('0');
    let power = power.parse::<i64>().ok()?.checked_add((all.len() - digits.len()) as i64 - decimals.len() as i64)?;
    let digits = digits.trim_start_matches('0').to_owned();
    Some(if digits.is_empty() { (digits, 0) } else { (digits, power) })
}

/// Refuses other JSON at its first character, because parsing it into a tree would take many times the body's size.
struct SentVisitor;

impl<'de> Visitor<'de> for SentVisitor {
    type Value = Sent;

    fn expecting(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        text.write_str(
            "a string, a number or {\"base64\": \"...\"} (send a JSON document's text as application/octet-stream)",
        )
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Sent, E> {
        Ok(Sent(Bytes::copy_from_slice(text.as_bytes())))
    }

    fn visit_string<E: de::Error>(self, text: String) -> Result<Sent, E> {
        Ok(Sent(text.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Sent, A::Error> {
        let wrong = || de::Error::custom("bytes must be {\"base64\": \"...\"}, in the standard alphabet, with padding");
        let bytes = match map.next_key::<String>()?.as_deref() {
            Some("base64") => BASE64_STANDARD.decode(map.next_value::<String>()?).map_err(|_| wrong())?,
            _ => return Err(wrong()),
        };
        match map.next_key::<String>()? {
            None => Ok(Sent(bytes.into())),
            Some(_) => Err(wrong()),
        }
    }
}

/// Below this, every whole number has an exact float.
const EXACT_BELOW: f64 = 9_007_199_254_740_992.0;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use serde_json::{Value, json};

    use super::{Sent, show, show_named, show_number, show_score};

    fn sent(value: Value) -> Option<Bytes> {
        serde_json::from_value::<Sent>(value).ok().map(|sent| sent.0)
    }

    #[test]
    fn what_is_shown_can_be_sent_back() {
        for bytes in [&b"hello"[..], "\u{e9}\n\0".as_bytes(), b"", b"\xff\x00", b"{}"] {
            assert_eq!(sent(show(bytes)).as_deref(), Some(bytes));
        }
        assert_eq!(show(b"\xff"), json!({ "base64": "/w==" }));
    }

    #[test]
    fn a_number_stands_for_its_digits_and_other_json_is_refused() {
        assert_eq!(sent(json!(42)).as_deref(), Some(&b"42"[..]));
        assert_eq!(sent(json!(1.5)).as_deref(), Some(&b"1.5"[..]));
        for wrong in [json!(null), json!(true), json!([1]), json!({ "a": 1 }), json!({ "base64": "%" }), json!({})] {
            assert_eq!(sent(wrong), None);
        }
    }

    #[test]
    fn no_digit_of_a_number_is_rounded_away() {
        let sent =
            |text: &str| serde_json::from_str::<Sent>(text).map(|sent| String::from_utf8_lossy(&sent.0).into_owned());
        for (number, digits) in [
            ("12345678901234567.25", "12345678901234567.25"),
            ("36028797018963971.5", "36028797018963971.5"),
            ("-0.1234567890123456789", "-0.1234567890123456789"),
            ("123456789012345678901234567890", "123456789012345678901234567890"),
            ("100000000000000000000", "100000000000000000000"),
            ("1.0", "1"),
            ("19.90", "19.9"),
            ("-2.5E3", "-2500"),
            ("0.0", "0"),
            ("1e400", "1e400"),
        ] {
            assert_eq!(sent(number).ok().as_deref(), Some(digits), "{number}");
        }
        let error = sent("[1]").expect_err("a list").to_string();
        assert!(
            error.starts_with("invalid type: sequence, expected a string, a number")
                && !error.contains(" at line 1 column 1 at"),
            "{error}"
        );
    }

    #[test]
    fn names_that_are_no_text_make_a_list_of_pairs() {
        let pair = |name: &'static [u8]| (Bytes::from_static(name), Bytes::from_static(b"v"));
        assert_eq!(show_named(&[pair(b"a")]), json!({ "a": "v" }));
        assert_eq!(show_named(&[pair(b"a"), pair(b"\xff")]), json!([["a", "v"], [{ "base64": "/w==" }, "v"]]));
    }

    #[test]
    fn numbers_keep_their_digits() {
        assert_eq!(show_score(3.0).to_string(), "3");
        assert_eq!(show_score(2.5).to_string(), "2.5");
        assert_eq!(show_score(f64::INFINITY), json!("inf"));
        assert_eq!(show_number("9223372036854775807").to_string(), "9223372036854775807");
        assert_eq!(show_number("0.3").to_string(), "0.3");
        assert_eq!(show_number("36028797018963971.5").to_string(), r#""36028797018963971.5""#);
    }

    #[test]
    fn base64_with_wrong_padding_spare_bits_or_other_characters_is_refused() {
        for text in ["Zg", "Zg=", "Zg==Zg==", "Z===", "====", "Zh==", "Zm9=", "Zm 9", "Zm9-", "é9v="] {
            assert!(serde_json::from_value::<super::Sent>(json!({ "base64": text })).is_err(), "{text}");
        }
    }
}
