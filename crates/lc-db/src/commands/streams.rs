//! Commands on streams and consumer groups.

pub(crate) mod xack;
pub(crate) mod xadd;
pub(crate) mod xdelex;
pub(crate) mod xgroup;
pub(crate) mod xinfo;
pub(crate) mod xrange;
pub(crate) mod xread;
