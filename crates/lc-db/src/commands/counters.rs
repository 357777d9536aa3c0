//! Commands that add to numbers.

pub(crate) mod decr;
pub(crate) mod incr;
pub(crate) mod incrby;
pub(crate) mod incrbyfloat;
