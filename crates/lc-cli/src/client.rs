//! How commands call a node's HTTP API.

pub mod endpoint;
mod exchange;
pub mod http;
pub mod options;
#[cfg(test)]
pub(crate) mod test_endpoint;
