//! The amount by which a counter, a field or a score is incremented.

use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use lc_db::Reply;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use crate::asked::{Asked, said};
use crate::{Problem, reply_shape};

/// Body of every `increment`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Increment {
    /// A number or its text, unparsed: a float would lose digits.
    by: Box<RawValue>,
}

impl Default for Increment {
    fn default() -> Increment {
        Increment { by: RawValue::from_string("1".to_owned()).expect("a number is JSON") }
    }
}

impl Increment {
    /// Chooses the command for whole numbers or the one for decimals, and returns it with the amount as its argument.
    pub(super) fn choose(self, whole: &'static str, decimal: &'static str) -> Result<(&'static str, Bytes), Problem> {
        let sent = self.by.get();
        let by = serde_json::from_str::<String>(sent).unwrap_or_else(|_| sent.to_owned());
        if let Ok(by) = by.parse::<i64>() {
            return Ok((whole, said(by)));
        }
        if by.parse::<u64>().is_ok() {
            return Err(Problem::invalid(format!("by {sent}: a whole number must fit in a signed 64-bit integer")));
        }
        match by.parse::<f64>() {
            Ok(number) if number.is_finite() => Ok((decimal, said(by))),
            _ => Err(Problem::invalid(format!("by {sent}: must be a number, or a string that contains a number"))),
        }
    }
}

/// Answers with the new value, as a number and as text, because many programs read every number as a float and round it beyond 2^53.
pub(super) fn answer_sum(asked: &Asked, sum: Reply) -> Result<Response, Problem> {
    let text = reply_shape::digits(&sum)?;
    asked.answer(StatusCode::OK, &json!({ "value": reply_shape::number(sum)?, "text": text }))
}
