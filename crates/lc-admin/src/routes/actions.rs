//! Operators' actions, each a method of the node. An action goes on if its client hangs up, so that no change is abandoned half-way.
//!
//! The generic functions only box the action. Everything else is compiled once, instead of once for each route.

use std::sync::Arc;

use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::work::{self, Work, carry_out};
use lc_node::Node;
use lc_node::admin::Refusal;
use serde::Serialize;

/// Answers with what the node says, for actions that change nothing.
pub(super) fn look<A, F, T>(asked: &mut Asked, action: A) -> impl Future<Output = Result<Response, Problem>>
where
    A: FnOnce(Arc<Node>) -> F,
    F: Future<Output = Result<T, Refusal>> + Send + 'static,
    T: Serialize + 'static,
{
    let work = prepare(asked, action);
    answer_look(asked, work)
}

/// Answers with the result of a change, or with its preview. The answer names the cluster, so that nobody changes the wrong one by mistake.
pub(super) fn change<A, F, T>(
    asked: &mut Asked,
    status: StatusCode,
    action: A,
) -> impl Future<Output = Result<Response, Problem>>
where
    A: FnOnce(Arc<Node>) -> F,
    F: Future<Output = Result<T, Refusal>> + Send + 'static,
    T: Serialize + 'static,
{
    let work = prepare(asked, action);
    answer_change(asked, status, work)
}

fn prepare<A, F, T>(asked: &Asked, action: A) -> Result<Work, Problem>
where
    A: FnOnce(Arc<Node>) -> F,
    F: Future<Output = Result<T, Refusal>> + Send + 'static,
    T: Serialize + 'static,
{
    Ok(work::boxed(action(asked.exchange.node()?)))
}

async fn answer_look(asked: &mut Asked, work: Result<Work, Problem>) -> Result<Response, Problem> {
    let answer = carry_out(work?).await?;
    asked.answer(StatusCode::OK, &answer)
}

async fn answer_change(
    asked: &mut Asked,
    status: StatusCode,
    work: Result<Work, Problem>,
) -> Result<Response, Problem> {
    let mut answer = carry_out(work?).await?;
    if let Some(members) = answer.as_object_mut() {
        members.insert("cluster".to_owned(), asked.exchange.node()?.config().cluster.clone().into());
    }
    asked.answer(status, &answer)
}
