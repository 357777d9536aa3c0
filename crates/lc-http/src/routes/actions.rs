//! Operators' actions, each a method of the node. An action goes on if its client hangs up, so that no change is abandoned half-way.

use std::future::Future;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use lc_node::Node;
use lc_node::admin::Refusal;
use serde::Serialize;
use serde_json::Value;

use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;

/// Answers with what the node says, for actions that change nothing.
pub(super) async fn look<A, F, T>(asked: &mut Asked, action: A) -> Result<Response, Problem>
where
    A: FnOnce(Arc<Node>) -> F,
    F: Future<Output = Result<T, Refusal>> + Send + 'static,
    T: Serialize + Send + 'static,
{
    let answer = carry_out(asked, action).await?;
    asked.answer(StatusCode::OK, &answer)
}

/// Answers with the result of a change, or with its preview. The answer names the cluster, so that nobody changes the wrong one by mistake.
pub(super) async fn change<A, F, T>(asked: &mut Asked, status: StatusCode, action: A) -> Result<Response, Problem>
where
    A: FnOnce(Arc<Node>) -> F,
    F: Future<Output = Result<T, Refusal>> + Send + 'static,
    T: Serialize + Send + 'static,
{
    let cluster = asked.exchange.node()?.config().cluster.clone();
    let mut answer = carry_out(asked, action).await?;
    if let Some(members) = answer.as_object_mut() {
        members.insert("cluster".to_owned(), cluster.into());
    }
    asked.answer(status, &answer)
}

/// The result of an action, as JSON. A new action returns a type of `lc-api`.
pub(super) async fn carry_out<A, F, T>(asked: &mut Asked, action: A) -> Result<Value, Problem>
where
    A: FnOnce(Arc<Node>) -> F,
    F: Future<Output = Result<T, Refusal>> + Send + 'static,
    T: Serialize + Send + 'static,
{
    let work = tokio::spawn(action(asked.exchange.node()?));
    let done =
        work.await.map_err(|error| Problem::new(Kind::INTERNAL, format!("the request's task failed: {error}")))?;
    Ok(lc_api::to_json(&done?))
}
