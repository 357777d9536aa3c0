//! Commands on strings.

pub(crate) mod condition;
pub(crate) mod get;
pub(crate) mod getex;
pub(crate) mod getrange;
pub(crate) mod getset;
pub(crate) mod lcs;
pub(crate) mod mget;
pub(crate) mod mset;
pub(crate) mod set;
pub(crate) mod setex;
pub(crate) mod setnx;
pub(crate) mod setrange;
