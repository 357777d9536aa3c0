//! Commands on the bits of strings.

pub(crate) mod bitcount;
pub(crate) mod bitfield;
pub(crate) mod bitop;
pub(crate) mod setbit;
