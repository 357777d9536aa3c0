//! How commands call a node's HTTP API.

pub(crate) mod endpoint;
mod exchange;
pub(crate) mod http;
pub(crate) mod options;
pub(crate) mod receiver;
#[cfg(test)]
pub(crate) mod test_endpoint;
