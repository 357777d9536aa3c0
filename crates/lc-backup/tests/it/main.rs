//! The rules of restores, without a server.

mod erasures;
mod plans;
