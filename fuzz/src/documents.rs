//! The messages of a Yjs editor: any bytes are applied or refused, and the accepted edits load on another server.

use bytes::Bytes;

/// The input is a list of messages, each after a byte with its length.
///
/// # Panics
/// If a panic of yrs reaches the server's code, or the stored edits do not load.
pub fn run(data: &[u8]) {
    lc_docs::testing::replay(messages(data));
}

/// Splits the input.
pub fn messages(mut data: &[u8]) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        let (&length, rest) = data.split_first()?;
        let (message, rest) = rest.split_at(rest.len().min(length.into()));
        data = rest;
        Some(Bytes::copy_from_slice(message))
    })
}
