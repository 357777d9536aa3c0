//! The path of a client's request: its connection, its user, and everything that it may wait for.

pub(crate) mod access;
pub(crate) mod backpressure;
pub(crate) mod call;
pub mod changes;
pub(crate) mod clients;
pub(crate) mod conditional_write;
pub(crate) mod connection;
pub(crate) mod host;
pub(crate) mod inbox;
pub(crate) mod record_access;
pub(crate) mod sign_in;
pub(crate) mod slices;
pub(crate) mod tracking;
pub(crate) mod turn;
pub(crate) mod waiting;
pub(crate) mod write_queue;
