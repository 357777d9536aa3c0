//! How commands call a node's HTTP API.

pub(crate) mod endpoint;
mod exchange;
pub(crate) mod http;
pub(crate) mod options;
#[cfg(test)]
pub(crate) mod test_endpoint;
