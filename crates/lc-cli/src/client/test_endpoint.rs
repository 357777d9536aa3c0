//! For tests: an HTTP endpoint with prepared answers, that records the requests.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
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
        let service = service_fn(move |request: Request<Incoming>| {
            let (remembered, answer) = (remembered.clone(), answer.clone());
            async move {
                let question = format!("{} {}", request.method(), request.uri());
                let bytes = request.into_body().collect().await.expect("a whole body").to_bytes();
                let body = serde_json::from_slice(&bytes).unwrap_or_default();
                let said = answer(&question, &body);
                remembered.lock().expect("no test panics inside").push((question, body));
                Ok::<_, Infallible>(respond(said))
            }
        });
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
            }
        });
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

fn respond((status, body): (u16, Value)) -> Response<String> {
    let kind = if status < 300 { "application/json" } else { "application/problem+json" };
    let body = if body.is_null() { String::new() } else { body.to_string() };
    Response::builder().status(status).header(CONTENT_TYPE, kind).body(body).expect("a status")
}
