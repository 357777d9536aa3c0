//! The HTTP gateway: a reverse proxy in front of an application that runs in several regions.
//!
//! In:    HTTP requests of users and of other gateways; the route map and session tokens, from nodes' HTTP API.
//! Out:   each request, sent to the local application or to one other region's gateway; signed cookies.
//! Never: records, links between nodes; the ranking of regions, which is in `lc-route`; an undeclared upstream.
//! Proof: unit tests beside each file; tests/routing/test_gateway.py with real nodes and a Flask application.
//! Start: proxy.rs for the path of a request.

mod access_log;
mod body;
mod breaker;
mod client;
mod cluster;
mod connection;
mod cookies;
mod declaration;
mod destination;
mod error;
mod headers;
mod hop;
mod https_redirect;
mod key_template;
mod metrics;
mod proxy;
mod refusal;
mod reports;
mod retry_budget;
mod server;
mod sessions;
mod settings;
mod shares;
mod signer;
mod socket;

pub use error::Error;
pub use key_template::KeyTemplate;
pub use server::Gateway;
pub use settings::{Address, CookieSettings, Redirect, SameSite, SessionMode, Settings};
