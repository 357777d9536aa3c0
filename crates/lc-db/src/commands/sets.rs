//! Commands on sets.

pub(crate) mod sadd;
pub(crate) mod scard;
pub(crate) mod sdiff;
pub(crate) mod set_algebra;
pub(crate) mod sinter;
pub(crate) mod sintercard;
pub(crate) mod sismember;
pub(crate) mod smembers;
pub(crate) mod smismember;
pub(crate) mod smove;
pub(crate) mod spop;
pub(crate) mod srandmember;
pub(crate) mod srem;
pub(crate) mod sscan;
pub(crate) mod sunion;
