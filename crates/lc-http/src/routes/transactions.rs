//! Transactions: comparisons, then one of two lists of commands, as one atomic write.

use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use lc_api::transactions::{self, Transaction, TransactionResult};
use lc_db::{Comparison, Conditional, Reply, Test};
use serde_json::{Value, json};

use super::parameters::WRITES;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::json_bytes::{self, Sent};
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;
use crate::{Problem, reply_shape};

/// The route for transactions.
pub static ROUTES: &[Route] = &[Route {
    verb: Verb::Post,
    path: "/v1/transactions",
    group: Group::Records,
    right: Needs::Commands,
    scope: Scope::Keys,
    summary: "Runs the commands of `then` if all comparisons hold, and those of `else` otherwise, as one atomic write. \
        An error in any command undoes all of them.",
    query: &[],
    headers: WRITES,
    takes: Takes::Json("Transaction"),
    gives: &[Gives { status: 200, meaning: "One of the two lists ran.", body: Body::Json("TransactionResult") }],
    problems: &[Kind::WRONG_TYPE, Kind::CHANGED, Kind::ELSEWHERE],
    answer: |asked| Box::pin(run(asked)),
}];

async fn run(asked: &mut Asked) -> Result<Response, Problem> {
    let Transaction { compare, then, otherwise } = asked.record_json::<Transaction<Sent>>().await?;
    let bytes = |commands: Vec<Vec<Sent>>| -> Vec<Vec<Bytes>> {
        commands.into_iter().map(|words| words.into_iter().map(|Sent(word)| word).collect()).collect()
    };
    let compare = compare.into_iter().enumerate().map(comparison).collect::<Result<_, _>>()?;
    let words = Conditional { compare, then: bytes(then), otherwise: bytes(otherwise) }.words()?;
    let mut parts = reply_shape::list(asked.exchange.call(words).await?)?.into_iter();
    let (Some(holds), Some(replies)) = (parts.next(), parts.next()) else {
        return Err(Problem::invalid("Idempotency-Key: this key was already used for another kind of request"));
    };
    let replies = reply_shape::list(replies)?.iter().map(show).collect();
    let result = TransactionResult { succeeded: reply_shape::int(holds)? == 1, replies };
    asked.answer(StatusCode::OK, &lc_api::to_json(&result))
}

fn comparison((index, given): (usize, transactions::Comparison<Sent>)) -> Result<Comparison, Problem> {
    let presence = |exists| (if exists { Test::Exists } else { Test::Missing }, Bytes::new());
    let with = |test, operand: Option<Sent>| operand.map(|Sent(operand)| (test, operand));
    let tests = [
        given.exists.map(presence),
        with(Test::Equals, given.equals),
        with(Test::NotEquals, given.not_equals),
        with(Test::LessThan, given.less_than),
        with(Test::AtMost, given.at_most),
        with(Test::GreaterThan, given.greater_than),
        with(Test::AtLeast, given.at_least),
        given.context.map(|context| (Test::Context, context.into())),
    ];
    let mut tests = tests.into_iter().flatten();
    let (Some((test, operand)), None) = (tests.next(), tests.next()) else {
        return Err(Problem::invalid(format!(
            "compare[{index}]: give exactly one of exists, equals, not_equals, less_than, at_most, greater_than, \
                at_least and context"
        )));
    };
    Ok(Comparison { key: given.key.0, field: given.field.map(|Sent(field)| field), test, operand })
}

/// A reply as JSON. A map is a list of pairs, because its names need not be text.
fn show(reply: &Reply) -> Value {
    match reply {
        Reply::Word(word) => json!(word),
        Reply::Text(text) => json!(text),
        Reply::Int(number) => json!(number),
        Reply::Bool(yes) => json!(yes),
        Reply::Double(number) => json_bytes::show_score(*number),
        Reply::Bulk(bytes) => json_bytes::show(bytes),
        Reply::Nil | Reply::NilArray => Value::Null,
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Several(items) => {
            items.iter().map(show).collect()
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Named(pairs) => {
            pairs.iter().map(|(name, value)| json!([show(name), show(value)])).collect()
        }
        Reply::ByProtocol(both) => show(&both[0]),
        Reply::Error(error) => json!({ "error": error.line() }),
    }
}
