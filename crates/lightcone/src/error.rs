//! Errors of the program's commands, with the next step where there is one.

use std::io;

use lc_core::Fault;

/// A failed command.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration cannot be used.
    #[error(transparent)]
    Config(#[from] crate::server::config::Error),
    /// A plan cannot be read, or names a region that nobody knows.
    #[error(transparent)]
    Plan(#[from] lc_plan::Error),
    /// The node did not start.
    #[error(transparent)]
    Node(#[from] lc_node::Error),
    /// Certificates cannot be made or used.
    #[error(transparent)]
    Certificates(#[from] lc_net::Error),
    /// The RESP listener did not open.
    #[error("RESP listener: {0}; stop the process that uses this address, or change resp.listen")]
    Resp(#[from] lc_resp::Error),
    /// The HTTP listener did not open.
    #[error("HTTP listener: {0}; stop the process that uses this address, or change http.listen")]
    Http(#[from] lc_http::Error),
    /// The name server did not start.
    #[error(transparent)]
    Dns(#[from] lc_dns::Error),
    /// An encryption key is not available.
    #[error("encryption: {0}")]
    Key(#[from] lc_keys::Error),
    /// An operation with a file, a process or a signal failed.
    #[error("{what}: {source}")]
    System {
        /// The operation that failed, as a verb phrase.
        what: String,
        /// The cause.
        source: io::Error,
    },
    /// A request to a node or to the dev cluster failed.
    #[error("{0}")]
    Asked(String),
    /// A node answered with a problem document.
    #[error("{text}")]
    Refused {
        /// The problem's stable code.
        code: String,
        /// The node's message, and the next step.
        text: String,
    },
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
}

impl From<lc_cli::Error> for Error {
    fn from(error: lc_cli::Error) -> Error {
        match error {
            lc_cli::Error::Plan(error) => Error::Plan(error),
            lc_cli::Error::Certificates(error) => Error::Certificates(error),
            lc_cli::Error::System { what, source } => Error::System { what, source },
            lc_cli::Error::Asked(text) => Error::Asked(text),
            lc_cli::Error::Refused { code, text } => Error::Refused { code, text },
            lc_cli::Error::Usage(text) => Error::Usage(text),
        }
    }
}

impl From<lc_backup::Error> for Error {
    fn from(error: lc_backup::Error) -> Error {
        match error {
            lc_backup::Error::Refused(text) => Error::Usage(text),
            lc_backup::Error::LiftsRestriction(why) => {
                Error::Asked(format!("{why}; restore a later state, or pass --roll-back restrictions"))
            }
            lc_backup::Error::Invalid(_) | lc_backup::Error::Records(_) => Error::Node(error.into()),
        }
    }
}

impl Error {
    /// Adds the failed operation to an error of the operating system.
    pub fn system(what: impl Into<String>) -> impl FnOnce(io::Error) -> Error {
        let what = what.into();
        move |source| Error::System { what, source }
    }

    /// The caller's options.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Config(error) => error.fault(),
            Error::Plan(error) => error.fault(),
            Error::Dns(lc_dns::Error::Listen { .. }) => Fault::Stop,
            Error::Usage(_) | Error::Dns(_) => Fault::Caller,
            Error::Key(lc_keys::Error::WrongKey { .. } | lc_keys::Error::File { .. }) => Fault::Caller,
            Error::Asked(_) | Error::Refused { .. } | Error::Key(_) => Fault::Unavailable,
            Error::Node(_) | Error::Certificates(_) | Error::Resp(_) | Error::Http(_) | Error::System { .. } => {
                Fault::Stop
            }
        }
    }

    /// 2 if the command line or the configuration is wrong, 1 for everything else.
    pub fn exit_code(&self) -> u8 {
        if self.fault() == Fault::Caller { 2 } else { 1 }
    }
}
