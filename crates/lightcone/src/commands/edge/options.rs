//! The command line of `lightcone edge`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, value_parser};
use lc_core::duration_ms;

use crate::commands::serving_options::ServingOptions;

/// `lightcone edge`.
#[derive(Args, Debug)]
pub struct EdgeOptions {
    /// Comma-separated Redis URLs of nodes, in order of preference: redis://HOST:PORT or rediss://HOST:PORT. The edge
    /// uses the first healthy one.
    #[arg(long, value_name = "URLS", value_delimiter = ',', required = true)]
    pub of: Vec<String>,
    /// Address to listen on for Redis clients. A non-loopback address requires --certificate-file, --key-file and
    /// --password-file.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:6379")]
    pub listen: SocketAddr,
    /// Cache only keys that match this pattern, such as 'catalog:*'. Can be repeated. Default: all keys.
    #[arg(long, value_name = "PATTERN")]
    pub cache: Vec<String>,
    /// Also cache tables with strong reads, such as the default table. Their reads may then lack writes for up to
    /// --max-age, so choose the keys with --cache. Without this option, the edge forwards these reads.
    #[arg(long)]
    pub cache_strong: bool,
    /// Memory for cached replies, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 256 << 20, value_parser = value_parser!(u64).range(65_536..))]
    pub cache_bytes: u64,
    /// Keep each reply for this long instead of having the node invalidate it.
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    pub ttl: Option<u64>,
    /// Answer STALE instead of data that may be older than this. At least 500ms. Default: 5s more than --ttl, or 5s.
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    pub max_age: Option<u64>,
    /// Serve data beyond --max-age instead of STALE. Its receipt reports that.
    #[arg(long)]
    pub serve_stale: bool,
    /// Also cache the restricted tables that this region may store. Use it only if the edge is in the same
    /// jurisdiction.
    #[arg(long, value_name = "REGION")]
    pub counts_as: Option<String>,
    /// Acknowledge a plain SET of a matching key once it is on the edge's disk, and send it to the region later. Can be
    /// repeated.
    #[arg(long, value_name = "PATTERN", requires = "data")]
    pub write_behind: Vec<String>,
    /// Directory for the write-behind queue.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Encrypt the write-behind queue with the key in the `[encryption]` section of this TOML file.
    #[arg(long, value_name = "FILE", requires = "data")]
    pub key_config: Option<PathBuf>,
    /// Size of the write-behind queue, in bytes. Further writes are refused.
    #[arg(long, value_name = "BYTES", default_value_t = 64 << 20, value_parser = value_parser!(u64).range(1024..1 << 40))]
    pub write_behind_bytes: u64,
    /// Sign in at the nodes as this user instead of the default user. The edge then serves only named users.
    #[arg(long, value_name = "NAME", requires = "password_file")]
    pub user: Option<String>,
    /// Stop answering named users from the cache when no node has confirmed their permissions for this long. At least
    /// 500ms.
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = duration_ms)]
    pub permissions_max_age: u64,
    /// File with the password of --user on its first line. Without --user: the nodes' Redis password, which clients of
    /// the edge need too.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// For rediss://: the CA certificate (PEM) that signed the nodes' certificates.
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    /// TLS and shutdown.
    #[command(flatten)]
    pub serving: ServingOptions,
}
