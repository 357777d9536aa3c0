//! Commands on positions, which are the scores of a sorted set.

pub(crate) mod geoadd;
pub(crate) mod geopos;
pub(crate) mod geosearch;
