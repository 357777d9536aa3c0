//! Commands that block until there is an element.

pub(crate) mod blpop;
