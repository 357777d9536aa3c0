//! Commands that group other commands into one write.

pub(crate) mod conditional;
pub(crate) mod multi;
