//! Work that goes on if its client hangs up. It is boxed, because Tokio compiles its tasks again for each type of future.

use lc_node::admin::Refusal;
use serde::Serialize;
use serde_json::Value;

use crate::errors::Kind;
use crate::{BoxFuture, Problem};

/// A call of the node, with its result as JSON.
pub type Work = BoxFuture<'static, Result<Value, Refusal>>;

/// Boxes a call of the node without starting it.
pub fn boxed<T: Serialize + 'static>(call: impl Future<Output = Result<T, Refusal>> + Send + 'static) -> Work {
    Box::pin(async move { Ok(lc_api::to_json(&call.await?)) })
}

/// Starts the work in a task of its own. Dropping the future gives up the wait, never the work.
pub fn carry_out(work: Work) -> BoxFuture<'static, Result<Value, Problem>> {
    let task = tokio::spawn(work);
    Box::pin(async move {
        let failed = |error| Problem::new(Kind::INTERNAL, format!("the request's task failed: {error}"));
        Ok(task.await.map_err(failed)??)
    })
}
