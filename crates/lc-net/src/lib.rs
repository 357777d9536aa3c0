//! Links: opaque frames from node to node, in order, encrypted and compressed, over a WAN that loses, delays and cuts.
//!
//! In:    frames to send; where peers are; this node's certificate; the shape of an emulated WAN.
//! Out:   link up, link down, frames received; counters.
//! Never: what a frame means, which entries a peer lacks (lc-repl), what to do after a loss (lc-node).
//! Proof: tests/it/links.rs over real sockets; unit tests of each decision; examples/link_throughput.rs for numbers.
//! Start: `Links::start` in link.rs; one connection's life is session.rs; certificates are certificate.rs,
//!        authority.rs signs them.
//!
//! For each pair of nodes there is one connection: the one with the smaller id dials, and after a while without a link the other one, too.

mod accept;
mod address;
mod addresses;
mod authority;
mod backlog;
mod certificate;
mod congestion;
mod connect;
mod delays;
mod error;
mod express;
mod farewell;
mod fingerprint;
mod frame_stream;
mod hello;
mod inbox;
mod link;
mod listener_tls;
mod moment;
mod names;
mod node;
mod outbox;
mod own;
mod peer;
mod probe_tls;
mod random;
mod rival;
mod session;
mod shard_tls;
mod signature;
mod signing_request;
mod tls;
mod transport;
mod urgent;
mod wan;
mod worth;

pub use address::{Address, NoAddress};
pub use authority::Authority;
pub use backlog::Backlog;
pub use certificate::{CertificateFacts, Identity, NodeCertificate, NodeName, Validity};
pub use error::{Error, SendError};
pub use express::Express;
pub use farewell::Farewell;
pub use fingerprint::{Fingerprint, sha256};
pub use inbox::Unread;
pub use link::{Config, Limits, LinkEvent, Links, PeerAddress, Refusals};
pub use listener_tls::{BlockingStream, ListenerStream, ListenerTls, PublicTls, TlsFailure, VisitorStream, VisitorTls};
pub use names::{Found, Names, SystemNames};
pub use peer::PeerStats;
pub use probe_tls::probe_tls;
pub use shard_tls::{ShardStream, ShardTls};
pub use signing_request::SigningRequest;
pub use wan::{LinkShape, WanEmulation};
