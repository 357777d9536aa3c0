//! The commands that need more than `lc-cli` has. Each has a module of its name, with its command-line options in `options.rs`.

pub(crate) mod alarms;
pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod bucket;
pub(crate) mod certificate;
pub(crate) mod cluster;
pub(crate) mod dashboards;
pub(crate) mod docs;
pub(crate) mod edge;
pub(crate) mod erase;
pub(crate) mod gateway;
pub(crate) mod join;
pub(crate) mod keys;
pub(crate) mod migration;
pub(crate) mod monitoring_options;
pub(crate) mod new_node;
pub(crate) mod region;
pub(crate) mod restore;
pub(crate) mod serving_options;
pub(crate) mod shard;
pub(crate) mod shell_help;
pub(crate) mod start;
