//! Certificates by ACME (RFC 8555) with the DNS challenge: their names, orders, files and renewal times.
//!
//! In:    the directory URL of a certificate authority, the wanted names, the time.
//! Out:   the TXT values to publish; a key and its certificate chain in one file; when to renew, and when to alarm.
//! Never: nodes, DNS servers and listeners; a default certificate authority.
//! Proof: unit tests beside each file; tests/routing/test_acme.py against Pebble.
//! Start: [`Renewal`] for the timing, [`Authority::order`] for the protocol.

mod authority;
mod error;
mod https;
mod names;
mod renewal;
mod store;

pub use authority::{Authority, Challenge, Order};
pub use error::Error;
pub use https::DirectoryUrl;
pub use names::{Names, certificate_name};
pub use renewal::{Alarm, Held, Renewal};
pub use store::{Store, Stored};
