//! Commands about the node.

pub(crate) mod acl;
pub(crate) mod cluster;
pub(crate) mod command;
pub(crate) mod config;
pub(crate) mod info;
pub(crate) mod latency;
pub(crate) mod memory;
pub(crate) mod monitor;
pub(crate) mod role;
pub(crate) mod slowlog;
pub(crate) mod time;
