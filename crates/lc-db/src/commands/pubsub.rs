//! Commands that publish and subscribe.

pub(crate) mod publish;
pub(crate) mod subscribe;
