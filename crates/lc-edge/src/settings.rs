//! An edge's settings, and the reasons why it may not start.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use lc_net::ListenerTls;

use crate::Address;

/// The settings of an edge.
pub struct Settings {
    /// The address for Redis clients.
    pub listen: SocketAddr,
    /// TLS for clients.
    pub tls: Option<ListenerTls>,
    /// The nodes to use, in order of preference; at least one.
    pub nodes: Vec<Address>,
    /// The edge's own user; `None`: the default user.
    pub user: Option<String>,
    /// That user's password. Without `user`, the edge's clients sign in as the default user with the same one.
    pub password: Option<String>,
    /// How long a user's permissions are relied on after the node has last confirmed them.
    pub permissions_max_age: Duration,
    /// Patterns of the keys to cache; empty: all keys.
    pub patterns: Vec<String>,
    /// Whether tables with `read=strong` are cached too, so that their reads may be as old as `max_age`.
    pub caches_strong: bool,
    /// The memory for cached replies.
    pub cache_bytes: usize,
    /// How long a reply is cached; `None`: until the node invalidates it.
    pub ttl: Option<Duration>,
    /// The greatest age of an answer.
    pub max_age: Duration,
    /// Whether an answer beyond `max_age` is better than an error.
    pub serve_stale: bool,
    /// The region whose restricted tables the edge may hold.
    pub counts_as: Option<String>,
    /// `None`: every write waits for the node.
    pub write_behind: Option<WriteBehindSettings>,
}

impl Settings {
    /// The name of the edge's own user.
    pub(crate) fn user_name(&self) -> &[u8] {
        self.user.as_ref().map_or(DEFAULT_USER, String::as_bytes)
    }
}

/// Which writes an edge acknowledges by itself, and where it keeps them.
pub struct WriteBehindSettings {
    /// Patterns of their keys.
    pub patterns: Vec<String>,
    /// The directory of the queue.
    pub directory: PathBuf,
    /// The size of the queue.
    pub bytes_max: usize,
    /// The keys that encrypt the queue, if any.
    pub keys: Option<std::sync::Arc<dyn lc_env::encryption::Keys>>,
}

/// Why an edge cannot start or continue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address cannot be used.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// The write-behind queue cannot be opened.
    #[error("cannot open the write-behind queue in {}: {why}", directory.display())]
    Queue {
        /// Its directory.
        directory: PathBuf,
        /// The cause.
        why: String,
    },
    /// The first node that answered refuses an edge with these settings.
    #[error("{0}")]
    Refused(String),
}

/// Whether a key matches one of the patterns.
pub(crate) fn matches_any(patterns: &[String], key: &[u8]) -> bool {
    patterns.iter().any(|pattern| lc_db::matches_pattern(pattern.as_bytes(), key))
}

pub(crate) const DEFAULT_USER: &[u8] = b"default";
