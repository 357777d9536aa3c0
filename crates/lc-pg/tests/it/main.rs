//! SQL over the protocol, on a server without a cluster.

mod cases;
mod connection;
mod descriptors;
mod encodings;
#[path = "../../../../tests/golden_file.rs"]
mod golden_file;
mod schema_versions;
