//! Redis' serialization format: RDB files, and the payloads of `DUMP` and `RESTORE`.
//!
//! In:    bytes that Redis (RDB versions 1 to 14) or Valkey (version 80) has written, which may be corrupt or hostile.
//! Out:   a [`Value`] for each key; and values as bytes, in the plainest encoding that keeps all of the value.
//! Never: a file, a socket, a clock; an allocation whose size only a length field justifies.
//! Proof: tests.rs; the fuzz target `rdb`; tests/redis/test_import.py with real servers.
//! Start: value.rs for the data model, file.rs for the layout of a file, decode.rs for the encodings.

mod cbor;
mod checksum;
mod compare;
mod decode;
mod encode;
mod error;
mod file;
mod input;
mod packed;
mod payload;
mod stream;
#[cfg(test)]
mod tests;
mod value;

pub use error::{Error, FileError};
pub use file::{Item, Reader, Record, Writer};
pub use payload::{dump, restore};
pub use value::{Consumer, Dialect, Field, Group, PendingEntry, Stream, StreamId, Value};
