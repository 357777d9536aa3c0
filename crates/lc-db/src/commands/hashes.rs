//! Commands on hashes.

pub(crate) mod hdel;
pub(crate) mod hexpire;
pub(crate) mod hget;
pub(crate) mod hgetall;
pub(crate) mod hgetex;
pub(crate) mod hincrby;
pub(crate) mod hrandfield;
pub(crate) mod hscan;
pub(crate) mod hset;
