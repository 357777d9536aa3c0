//! Errors of links, and what the caller can do about each.

use std::net::SocketAddr;
use std::path::PathBuf;

use lc_core::Fault;

use crate::certificate::NodeName;

/// A link, or the start of all links, failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A name that cannot stand in a certificate.
    #[error("region {region:?}: use 1 to 40 of a-z, 0-9 and '-', not beginning or ending with '-'")]
    RegionName {
        /// The invalid name.
        region: String,
    },
    /// A setting out of its bounds.
    #[error("link setting {setting}: {reason}")]
    Setting {
        /// The setting's name.
        setting: &'static str,
        /// The defect.
        reason: String,
    },
    /// The certificate, key or authority could not be made, read or used.
    #[error("certificate: {what}: {reason}")]
    Certificate {
        /// The operation that failed.
        what: &'static str,
        /// Why it failed.
        reason: String,
    },
    /// A request for a certificate cannot be granted.
    #[error("signing request refused: {reason}")]
    Request {
        /// The defect.
        reason: String,
    },
    /// A certificate or key file could not be read or written.
    #[error("{what} {path}: {source}")]
    File {
        /// The operation that failed.
        what: &'static str,
        /// Which file.
        path: PathBuf,
        /// Why it failed.
        source: std::io::Error,
    },
    /// The certificate names another node than was expected.
    #[error("the peer's certificate is for {presented}, expected {expected}")]
    Identity {
        /// The node that the certificate names.
        presented: NodeName,
        /// The nodes that may be at this end.
        expected: String,
    },
    /// The address is in use, or does not belong to this machine.
    #[error("listen for links on {address} (udp): {source}")]
    Listen {
        /// The configured address.
        address: SocketAddr,
        /// Why it failed.
        source: std::io::Error,
    },
    /// No answer within the dial time-out.
    #[error("no response from {address} within {waited_ms} ms")]
    NoAnswer {
        /// The dialled address.
        address: SocketAddr,
        /// The time waited, in milliseconds.
        waited_ms: u128,
    },
    /// No address of a host name could be dialled.
    #[error("cannot resolve {name}: {reason}")]
    Name {
        /// The host name.
        name: String,
        /// The reason.
        reason: String,
    },
    /// The peer was dialled at several addresses, without success.
    #[error("{reasons}")]
    Nowhere {
        /// The failure at each address.
        reasons: String,
    },
    /// A peer of an earlier release accepts links only from nodes with smaller ids.
    #[error(
        "{peer} runs an earlier release, which must open the connection itself, but it does not know this \
         node's address or cannot reach it"
    )]
    EarlierRelease {
        /// The peer.
        peer: NodeName,
    },
    /// The peer answers, but the first control frames do not match.
    #[error("refused: {reason}")]
    Refused {
        /// The mismatch.
        reason: String,
    },
    /// The connection ended.
    #[error("connection lost: {reason}")]
    Lost {
        /// The reason given by QUIC or the peer.
        reason: String,
    },
    /// The peer sent bytes that are not valid frames.
    #[error("malformed frames from peer: {reason}")]
    Malformed {
        /// The defect.
        reason: String,
    },
    /// A newer connection of the same peer replaced this one.
    #[error("replaced by a newer connection from the same peer")]
    Replaced,
    /// Another connection linked the two nodes meanwhile.
    #[error("already linked by another connection")]
    Linked,
    /// The peer rejects this node's certificate.
    #[error("the peer rejected this node's certificate: {reason}")]
    CertificateRefused {
        /// The peer's reason.
        reason: String,
    },
    /// The peer rejects this node's certificate, and the certificate is indeed invalid.
    #[error("this node's own certificate {trouble}: renew [link] certificate_file")]
    OwnCertificate {
        /// The defect of the certificate.
        trouble: String,
    },
    /// Another process runs under the peer's id, and its link is alive.
    #[error("{node} is already connected from {from}; two processes are using the same node id, so stop one of them")]
    ConnectedAlready {
        /// The node id that both processes claim.
        node: NodeName,
        /// The address of the process whose link is alive.
        from: SocketAddr,
    },
    /// The peer has a link with another process of this node's id.
    #[error("peer reports: {reason}")]
    TurnedAway {
        /// The peer's reason.
        reason: String,
    },
    /// The node at the other end was removed from the cluster; it is told so.
    #[error("{words}")]
    Left {
        /// The message for that node.
        words: String,
    },
    /// A node of the cluster reports that this one was removed.
    #[error("{words}")]
    Removed {
        /// The other node's message.
        words: String,
    },
    /// The peer's address changed while it was dialled.
    #[error("the peer's address changed")]
    Moved,
    /// This node ended the link: it is closing, or the peer was removed or moved.
    #[error("link closed by this node")]
    Stopped,
    /// The operating system or a library lacks a resource.
    #[error("{what}: {source}")]
    System {
        /// The operation that failed.
        what: &'static str,
        /// Why it failed.
        source: std::io::Error,
    },
}

impl Error {
    /// The caller's options. No `_` arm: a new variant has to choose.
    pub fn fault(&self) -> Fault {
        match self {
            Self::RegionName { .. }
            | Self::Setting { .. }
            | Self::Certificate { .. }
            | Self::Request { .. }
            | Self::OwnCertificate { .. }
            | Self::Identity { .. } => Fault::Caller,
            Self::File { .. } | Self::Listen { .. } | Self::System { .. } => Fault::Unavailable,
            Self::NoAnswer { .. }
            | Self::Name { .. }
            | Self::Nowhere { .. }
            | Self::EarlierRelease { .. }
            | Self::Linked
            | Self::CertificateRefused { .. }
            | Self::Refused { .. }
            | Self::Lost { .. }
            | Self::Malformed { .. }
            | Self::Replaced
            | Self::Moved
            | Self::ConnectedAlready { .. }
            | Self::TurnedAway { .. }
            | Self::Left { .. }
            | Self::Removed { .. }
            | Self::Stopped => Fault::Retry,
        }
    }
}

impl Error {
    /// Combines the errors of all attempts to dial a peer.
    pub(crate) fn all(mut failures: Vec<Error>) -> Error {
        match failures.len() {
            0 => Error::Nowhere { reasons: "the peer's address is unknown".to_owned() },
            1 => failures.remove(0),
            _ => {
                let reasons: Vec<String> = failures.iter().map(Error::to_string).collect();
                Error::Nowhere { reasons: reasons.join("; ") }
            }
        }
    }

    /// Replaces the error where a peer of an earlier release refuses this node for its id.
    pub(crate) fn of_earlier_release(self, peer: &NodeName) -> Error {
        match self {
            Error::Lost { reason } if reason.contains(SMALLER_IDS_ONLY) => Error::EarlierRelease { peer: peer.clone() },
            other => other,
        }
    }
}

impl From<quinn::ConnectionError> for Error {
    fn from(error: quinn::ConnectionError) -> Error {
        let reason = match error {
            // This node closes a connection itself only for a newer one, or when the peer was stopped, which was checked before.
            quinn::ConnectionError::LocallyClosed => return Error::Replaced,
            quinn::ConnectionError::ApplicationClosed(closed)
                if closed.error_code == CLOSE_CONNECTED_ALREADY.into() =>
            {
                return Error::TurnedAway { reason: presentable(&String::from_utf8_lossy(&closed.reason)) };
            }
            quinn::ConnectionError::ApplicationClosed(closed) if closed.error_code == CLOSE_LEFT.into() => {
                return Error::Removed {
                    words: one_line(&String::from_utf8_lossy(&closed.reason), FAREWELL_CHARS_MAX),
                };
            }
            quinn::ConnectionError::ApplicationClosed(closed) if !closed.reason.is_empty() => {
                format!("peer reports: {}", presentable(&String::from_utf8_lossy(&closed.reason)))
            }
            quinn::ConnectionError::ConnectionClosed(closed)
                if CERTIFICATE_ALERTS.contains(&u64::from(closed.error_code)) =>
            {
                return Error::CertificateRefused { reason: presentable(&String::from_utf8_lossy(&closed.reason)) };
            }
            quinn::ConnectionError::TimedOut => "the peer timed out".to_owned(),
            other => presentable(&other.to_string()),
        };
        Error::Lost { reason }
    }
}

/// Reduces a text, which anyone on the network may have written, to one bounded line.
fn presentable(text: &str) -> String {
    one_line(text, TEXT_CHARS_MAX)
}

fn one_line(text: &str, chars_max: usize) -> String {
    let shown = |c: char| if c.is_control() { '?' } else { c };
    text.chars().take(chars_max).map(shown).collect()
}

/// The close code for a second process with the same node id.
pub(crate) const CLOSE_CONNECTED_ALREADY: u32 = 4;
/// The close code for a node that was removed from the cluster.
pub(crate) const CLOSE_LEFT: u32 = 5;
/// The refusal of earlier releases that let only nodes with smaller ids dial.
const SMALLER_IDS_ONLY: &str = "a node with a smaller id, for those dial";
/// Alerts of TLS (RFC 8446, 6) about the certificate that was shown, as QUIC numbers them (RFC 9001, 4.8): from "bad" to "unknown authority".
const CERTIFICATE_ALERTS: std::ops::RangeInclusive<u64> = 0x100 + 42..=0x100 + 48;
/// Enough for this release's longest reason, with two names in it.
const TEXT_CHARS_MAX: usize = 400;
/// More than one packet holds.
const FAREWELL_CHARS_MAX: usize = 1500;

impl From<quinn::WriteError> for Error {
    fn from(error: quinn::WriteError) -> Error {
        match error {
            quinn::WriteError::ConnectionLost(lost) => lost.into(),
            other => Error::Lost { reason: other.to_string() },
        }
    }
}

impl From<quinn::ReadError> for Error {
    fn from(error: quinn::ReadError) -> Error {
        match error {
            quinn::ReadError::ConnectionLost(lost) => lost.into(),
            other => Error::Lost { reason: other.to_string() },
        }
    }
}

/// A frame was not accepted; no part of it was sent.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// No such peer is configured.
    #[error("node {peer} is not a peer of this node")]
    UnknownPeer {
        /// The node id asked for.
        peer: u16,
    },
    /// There is no connection at the moment; a `LinkEvent::Up` will report the next one.
    #[error("the link to node {peer} is down")]
    Down {
        /// The node id asked for.
        peer: u16,
    },
    /// The peer's queue is full: send again when `Links::queued_bytes` has fallen.
    #[error("{queued_bytes} bytes are already queued for node {peer}; the limit is {limit_bytes}")]
    Full {
        /// The node id asked for.
        peer: u16,
        /// Bytes queued at the moment.
        queued_bytes: usize,
        /// The bound.
        limit_bytes: usize,
    },
    /// The frame is larger than any peer would accept.
    #[error("a frame has {frame_bytes} bytes; the limit is {limit_bytes}")]
    TooLarge {
        /// The frame's length.
        frame_bytes: usize,
        /// The bound.
        limit_bytes: usize,
    },
}

impl SendError {
    /// The caller's options. No `_` arm: a new variant has to choose.
    pub fn fault(&self) -> Fault {
        match self {
            Self::UnknownPeer { .. } | Self::TooLarge { .. } => Fault::Caller,
            Self::Down { .. } => Fault::Unavailable,
            Self::Full { .. } => Fault::Retry,
        }
    }
}
