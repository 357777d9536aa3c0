//! The operator's commands. Each has a module of its name, with its command-line options in `options.rs`.

pub(crate) mod alarms;
pub(crate) mod archive;
pub(crate) mod availability;
pub(crate) mod backup;
pub(crate) mod certificate;
pub(crate) mod cluster;
pub(crate) mod conflicts;
pub(crate) mod cost;
pub(crate) mod dashboards;
pub(crate) mod drill;
pub(crate) mod home;
pub(crate) mod join;
pub(crate) mod monitoring_options;
pub(crate) mod new_node;
pub(crate) mod plan;
pub(crate) mod region;
pub(crate) mod repair;
pub(crate) mod restore;
pub(crate) mod rpo;
pub(crate) mod session;
pub(crate) mod shell_help;
pub(crate) mod stamps;
pub(crate) mod status;
pub(crate) mod stranded;
pub(crate) mod table;
pub(crate) mod top;
