//! Commands on lists.

pub(crate) mod list_ranges;
pub(crate) mod lmove;
pub(crate) mod lmpop;
pub(crate) mod lpop;
pub(crate) mod lpos;
pub(crate) mod lpush;
pub(crate) mod lrange;
pub(crate) mod lset;
pub(crate) mod sort;
