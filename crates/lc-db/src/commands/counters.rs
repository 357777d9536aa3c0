//! Commands that add to numbers.

pub(crate) mod incr;
pub(crate) mod incrbyfloat;
