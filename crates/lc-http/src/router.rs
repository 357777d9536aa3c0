//! The router: each route behind the guard that it needs.

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware;
use lc_db::Credential;

use crate::admission::{Admission, Tokens, admit};
use crate::asked::Behind;
use crate::route::{self, Guard, Route};
use crate::{Problem, console, shard_scope};

/// The router for all routes, with authorization. Routes that need a database are left out if there is none.
pub(crate) fn router(behind: Behind, tokens: &Tokens) -> Router {
    let (behind, token) = (Arc::new(behind), tokens.full.as_ref());
    shard_scope::accept_relayed(&behind);
    let offered = |route: &&Route| behind.database.is_some() || !route.needs_database();
    let behind_guard = |guard: Guard| {
        let routes = behind.api.routes().filter(offered).filter(move |route| route.guard() == guard);
        route::router(routes, &behind).method_not_allowed_fallback(|| async { Problem::method() })
    };
    let guarded = behind_guard(Guard::Token)
        .fallback(|| async { Problem::not_found("no such path; GET /v1/openapi.json lists all paths") });
    let invited =
        behind_guard(Guard::Invitation).layer(middleware::from_fn_with_state(Admission::of_invited(token), admit));
    let admission = Admission::of_all(tokens, behind.database.as_ref().and_then(|database| database.node()));
    behind_guard(Guard::Nothing).merge(console::router()).merge(invited).merge(guarded_by(guarded, admission))
}

/// Requires the token. Without a configured token, rejects requests that a web page could have forged. Also bounds the size of bodies.
pub fn guard(router: Router, token: Option<&Credential>) -> Router {
    guarded_by(router, Admission::new(token))
}

fn guarded_by(router: Router, admission: Admission) -> Router {
    router
        .method_not_allowed_fallback(|| async { Problem::method() })
        .layer(middleware::from_fn_with_state(admission, admit))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
}

/// Enough for an order, which is a name or two.
const BODY_BYTES_MAX: usize = 64 * 1024;
