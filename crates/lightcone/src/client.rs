//! HTTP clients: that of `lc-cli` for nodes, and one for other programs' servers.

pub(crate) mod receiver;
#[cfg(test)]
#[path = "../../lc-cli/src/client/test_endpoint.rs"]
pub(crate) mod test_endpoint;

pub(crate) use lc_cli::client::{endpoint, http, options};
