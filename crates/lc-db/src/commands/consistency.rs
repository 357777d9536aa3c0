//! Commands for consistency levels, sessions and conflicts.

pub(crate) mod delex;
pub(crate) mod receipt;
pub(crate) mod resolve;
pub(crate) mod session;
pub(crate) mod siblings;
pub(crate) mod with;
