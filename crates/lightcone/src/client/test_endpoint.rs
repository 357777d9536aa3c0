//! For tests: an HTTP endpoint with prepared answers, served by lc-http, that records the requests.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tokio::net::TcpListener;

/// A request as `PATCH /v1/tables/carts?dry_run=true`, with its body.
pub type Asked = (String, Value);

/// A running endpoint.
pub struct TestEndpoint {
    pub address: SocketAddr,
    asked: Arc<Mutex<Vec<Asked>>>,
}

impl TestEndpoint {
    /// Opens an endpoint. `answer` returns a status and a body for each request.
    pub async fn open(answer: impl Fn(&str, &Value) -> (u16, Value) + Send + Sync + 'static) -> TestEndpoint {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it listens");
        let asked: Arc<Mutex<Vec<Asked>>> = Arc::default();
        let (remembered, answer) = (asked.clone(), Arc::new(answer));
        let router = Router::new().fallback(move |request: Request| {
            let (remembered, answer) = (remembered.clone(), answer.clone());
            async move {
                let question = format!("{} {}", request.method(), request.uri());
                let bytes = axum::body::to_bytes(request.into_body(), 1 << 20).await.expect("a short body");
                let body = serde_json::from_slice(&bytes).unwrap_or_default();
                let said = answer(&question, &body);
                remembered.lock().expect("no test panics inside").push((question, body));
                respond(said)
            }
        });
        tokio::spawn(lc_http::serve_router(listener, router, std::future::pending()));
        TestEndpoint { address, asked }
    }

    /// The endpoint's URL, for a command's option.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// All requests so far.
    pub fn asked(&self) -> Vec<Asked> {
        self.asked.lock().expect("no test panics inside").clone()
    }
}

/// A problem document with this code.
pub fn problem(status: u16, code: &str, detail: &str) -> (u16, Value) {
    (status, json!({ "title": "A problem", "status": status, "code": code, "detail": detail }))
}

fn respond((status, body): (u16, Value)) -> Response {
    let kind = if status < 300 { "application/json" } else { "application/problem+json" };
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let status = StatusCode::from_u16(status).expect("a status");
    (status, [(header::CONTENT_TYPE, kind)], body).into_response()
}
