//! The command line of `lightcone documents`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::commands::serving_options::ServingOptions;

/// `lightcone documents`. Without a subcommand, it serves documents.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct DocsOptions {
    /// The action. Default: serve documents.
    #[command(subcommand)]
    pub action: Option<DocsAction>,
    /// The table of the documents. The room `42` is stored under the key `TABLE:42`.
    #[arg(long, value_name = "TABLE", required = true)]
    pub table: Option<String>,
    /// The nodes.
    #[command(flatten)]
    pub nodes: NodeOptions,
    /// Address to listen on for editors. A non-loopback address requires --certificate-file, --key-file and
    /// --secret-file.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:1234")]
    pub listen: SocketAddr,
    /// File with the secret that signs tickets on its first line: at least 32 bytes, the same in every region.
    #[arg(long, value_name = "FILE", required_unless_present = "no_tickets")]
    pub secret_file: Option<PathBuf>,
    /// Let every program and web page on this machine edit every document. For development only.
    #[arg(long, conflicts_with = "secret_file")]
    pub no_tickets: bool,
    /// TLS and shutdown.
    #[command(flatten)]
    pub serving: ServingOptions,
}

/// The subcommands of `lightcone documents`.
#[derive(Subcommand, Debug)]
pub enum DocsAction {
    /// Print a ticket for one document.
    Ticket {
        /// The document's key, such as notes:42.
        key: String,
        /// Allow edits. Without it, the ticket is read-only.
        #[arg(long)]
        write: bool,
        /// How long the ticket is valid.
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = duration_ms)]
        for_ms: u64,
        /// File with the servers' secret on its first line.
        #[arg(long, value_name = "FILE")]
        secret_file: PathBuf,
        /// Print the ticket and its claims as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Print a document: its text if it has only one, or else JSON.
    Show {
        /// The document's key.
        key: String,
        /// The nodes.
        #[command(flatten)]
        nodes: NodeOptions,
        /// Always print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Delete a document in every region, and disconnect its editors.
    Delete {
        /// The document's key.
        key: String,
        /// The nodes.
        #[command(flatten)]
        nodes: NodeOptions,
        /// Print the result as JSON.
        #[arg(long)]
        json: bool,
    },
}

/// How to reach the nodes that hold the documents.
#[derive(Args, Debug)]
pub struct NodeOptions {
    /// Comma-separated Redis URLs of nodes, in order of preference: redis://HOST:PORT or rediss://HOST:PORT.
    #[arg(long, value_name = "URLS", value_delimiter = ',', default_value = "redis://127.0.0.1:7001")]
    pub of: Vec<String>,
    /// The user at the nodes.
    #[arg(long, value_name = "NAME", requires = "password_file")]
    pub user: Option<String>,
    /// File with the Redis password on its first line.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// For rediss://: the CA certificate (PEM) that signed the nodes' certificates.
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
}
