//! Commands on sorted sets.

pub(crate) mod score_algebra;
pub(crate) mod score_bounds;
pub(crate) mod score_range;
pub(crate) mod zadd;
pub(crate) mod zcount;
pub(crate) mod zincrby;
pub(crate) mod zinter;
pub(crate) mod zmpop;
pub(crate) mod zpopmin;
pub(crate) mod zrandmember;
pub(crate) mod zrange;
pub(crate) mod zrank;
pub(crate) mod zrem;
pub(crate) mod zscan;
pub(crate) mod zscore;
