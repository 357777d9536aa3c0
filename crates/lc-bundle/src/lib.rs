//! The file format of bundles: compressed and encrypted chunks, followed by a signed envelope that lists their hashes.
//!
//! In:    parts and a manifest as bytes, a key and a salt; or a file.
//! Out:   the bytes of a file; or verified and decrypted parts.
//! Never: the meaning of parts, certificates, sockets, clocks, randomness.
//! Proof: the tests in file.rs; tests/remote with real processes.
//! Start: [`Writer`] and [`scan`] in file.rs. docs/formats/bundle.md specifies the bytes.

mod cipher;
mod envelope;
mod file;

pub use cipher::Cipher;
pub use envelope::{Envelope, Header};
pub use file::{CHUNK_BYTES_MAX, Writer, open_chunks, read_chunk, scan};

/// Why a file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file is something else.
    #[error("the file is not a bundle")]
    NotABundle,
    /// The file has a later format.
    #[error("the bundle has format {0}, and this release reads format 1")]
    Version(u32),
    /// The file ends early.
    #[error("the bundle is truncated; copy it again")]
    Truncated,
    /// The file's bytes are not those that were written.
    #[error("the bundle is damaged; copy it again")]
    Damaged,
    /// The key does not decrypt the bundle.
    #[error("the bundle was encrypted with another key")]
    WrongKey,
    /// A part does not fit into a chunk.
    #[error("a part of the bundle exceeds the limit of 16 MiB")]
    TooLarge,
    /// The file cannot be read.
    #[error(transparent)]
    Io(std::io::Error),
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        if error.kind() == std::io::ErrorKind::UnexpectedEof { Error::Truncated } else { Error::Io(error) }
    }
}

impl From<lc_core::wire::Malformed> for Error {
    fn from(_: lc_core::wire::Malformed) -> Error {
        Error::Damaged
    }
}
