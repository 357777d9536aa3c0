//! The HTTP interface of a process that takes orders: its state, and one order at a time.

use std::future::Future;
use std::sync::Arc;

use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Problem, guard};

/// The process behind a control endpoint.
pub trait Control: Send + Sync + 'static {
    /// The state.
    type View: Serialize + Send;
    /// An order.
    type Order: DeserializeOwned + Send + 'static;
    /// The result of an order.
    type Done: Serialize + Send + 'static;

    /// The current state.
    fn view(&self) -> impl Future<Output = Self::View> + Send;

    /// Carries out an order. Runs to its end even if the caller hangs up.
    fn obey(&self, order: Self::Order) -> impl Future<Output = Result<Self::Done, Problem>> + Send;
}

/// `GET /world` and `POST /orders`, for callers on this machine.
pub fn control_router<C: Control>(control: Arc<C>) -> Router {
    let routes = Router::new()
        .route("/world", get(view::<C>))
        .route("/orders", post(obey::<C>))
        .fallback(|| async {
            Problem::not_found(
                "this is a dev cluster's control port, which serves /world and /orders; use a node's HTTP port",
            )
        })
        .with_state(control);
    guard(routes, None)
}

async fn view<C: Control>(State(control): State<Arc<C>>) -> Json<C::View> {
    Json(control.view().await)
}

async fn obey<C: Control>(
    State(control): State<Arc<C>>,
    order: Result<Json<C::Order>, JsonRejection>,
) -> Result<Json<C::Done>, Problem> {
    let Json(order) = order?;
    let work = tokio::spawn(async move { control.obey(order).await });
    let done = work.await.map_err(|error| Problem::unavailable(format!("the command failed: {error}")))??;
    Ok(Json(done))
}
