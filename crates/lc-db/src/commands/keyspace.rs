//! Commands on keys of any type.

pub(crate) mod copy;
pub(crate) mod dbsize;
pub(crate) mod del;
pub(crate) mod dump;
pub(crate) mod exists;
pub(crate) mod expire;
pub(crate) mod flushall;
pub(crate) mod key_type;
pub(crate) mod keys;
pub(crate) mod object;
pub(crate) mod persist;
pub(crate) mod randomkey;
pub(crate) mod rename;
pub(crate) mod restore;
pub(crate) mod scan;
pub(crate) mod ttl;
