//! Commands on sets.

pub(crate) mod sadd;
pub(crate) mod set_algebra;
pub(crate) mod sinter;
pub(crate) mod smembers;
pub(crate) mod smove;
pub(crate) mod spop;
pub(crate) mod srandmember;
pub(crate) mod srem;
pub(crate) mod sscan;
