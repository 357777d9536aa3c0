//! SQL over the protocol, on a server without a cluster.

mod cases;
mod connection;
