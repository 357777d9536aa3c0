//! The bytes between an edge and its node: finds replies in a stream, and converts RESP3 replies to RESP2.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

/// One value of a reply, or the header of an aggregate.
pub(crate) struct Token<'a> {
    pub kind: u8,
    /// A string's content, or the rest of the line.
    pub text: &'a [u8],
    /// The number of values that follow as its elements.
    children: usize,
    bytes: &'a [u8],
}

/// Parses the token at the start of `bytes`; `None` if it is incomplete.
fn token(bytes: &[u8]) -> io::Result<Option<Token<'_>>> {
    let malformed = || io::Error::other("the reply is not in the Redis protocol");
    if bytes.first().is_some_and(|kind| !b"$=*~>%+-:,#_".contains(kind)) {
        return Err(malformed());
    }
    let Some(end) = memchr::memchr(b'\n', bytes) else { return Ok(None) };
    let line = bytes.get(1..end).and_then(|line| line.strip_suffix(b"\r")).ok_or_else(malformed)?;
    let mut token = Token { kind: bytes[0], text: line, children: 0, bytes: &bytes[..=end] };
    if !b"$=*~>%".contains(&token.kind) || line == b"-1" {
        return Ok(Some(token));
    }
    let count =
        std::str::from_utf8(line).ok().and_then(|text| text.parse::<u32>().ok()).ok_or_else(malformed)? as usize;
    match token.kind {
        b'%' => token.children = 2 * count,
        b'*' | b'~' | b'>' => token.children = count,
        _ => {
            let Some(whole) = bytes.get(..end + 1 + count + 2) else { return Ok(None) };
            (token.text, token.bytes) = (&whole[end + 1..end + 1 + count], whole);
        }
    }
    Ok(Some(token))
}

/// The tokens of a complete reply.
pub(crate) fn tokens(mut reply: &[u8]) -> impl Iterator<Item = Token<'_>> {
    std::iter::from_fn(move || {
        let next = token(reply).ok()??;
        reply = &reply[next.bytes.len()..];
        Some(next)
    })
}

/// The text of a string or an error.
pub(crate) fn text_of(reply: &[u8]) -> String {
    let text = tokens(reply).next().map_or(&[][..], |token| token.text);
    String::from_utf8_lossy(text.strip_prefix(b"txt:").unwrap_or(text)).into_owned()
}

/// An error's text as a log may have it: only the code of a node's error, because the rest may name a key.
pub fn loggable(error: &str) -> &str {
    let is_code = |word: &&str| word.len() > 2 && word.bytes().all(|byte| byte.is_ascii_uppercase());
    error.split(' ').next().filter(is_code).unwrap_or(error)
}

pub(crate) fn is_error(reply: &[u8]) -> bool {
    reply.first() == Some(&b'-')
}

/// Appends a request.
pub(crate) fn push_request(words: &[&[u8]], out: &mut Vec<u8>) {
    push_header(b'*', words.len(), out);
    words.iter().for_each(|word| push_bulk(&[word], out));
}

/// Appends one string that consists of these parts.
pub(crate) fn push_bulk(parts: &[&[u8]], out: &mut Vec<u8>) {
    push_header(b'$', parts.iter().map(|part| part.len()).sum(), out);
    parts.iter().for_each(|part| out.extend_from_slice(part));
    out.extend_from_slice(b"\r\n");
}

pub(crate) fn push_header(kind: u8, count: usize, out: &mut Vec<u8>) {
    out.push(kind);
    let (start, mut left) = (out.len(), count);
    loop {
        out.push(b'0' + (left % 10) as u8);
        left /= 10;
        if left == 0 {
            break;
        }
    }
    out[start..].reverse();
    out.extend_from_slice(b"\r\n");
}

/// Appends a RESP3 reply in RESP2. With `has_scores`, the reply is a list of pairs, which RESP2 flattens.
pub(crate) fn push_resp2(reply: &[u8], has_scores: bool, out: &mut Vec<u8>) {
    if reply.first() == Some(&b'$') {
        return out.extend_from_slice(reply);
    }
    for (at, token) in tokens(reply).enumerate() {
        match token.kind {
            b'*' if has_scores && at == 0 => push_header(b'*', 2 * token.children, out),
            b'*' if has_scores => {}
            b'%' | b'~' => push_header(b'*', token.children, out),
            b'_' => out.extend_from_slice(b"$-1\r\n"),
            b',' => push_bulk(&[token.text], out),
            b'#' => push_header(b':', usize::from(token.text == b"t"), out),
            _ => out.extend_from_slice(token.bytes),
        }
    }
}

/// Splits a stream into replies. A reply that arrives in pieces is scanned only once.
#[derive(Default)]
pub(crate) struct Replies {
    buffer: BytesMut,
    scanned: usize,
    /// Values that the current reply still lacks, after its first token.
    missing: usize,
}

impl Replies {
    /// Reads the next reply. Fails if no byte arrives for `silence_max`. Dropping the future loses nothing.
    pub(crate) async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        silence_max: Option<Duration>,
    ) -> io::Result<Bytes> {
        loop {
            if let Some(reply) = self.take()? {
                return Ok(reply);
            }
            if self.buffer.is_empty() && self.buffer.capacity() > 16 * READ_BYTES {
                self.buffer = BytesMut::new();
            }
            self.buffer.reserve(READ_BYTES);
            let read = stream.read_buf(&mut self.buffer);
            let count = match silence_max {
                None => read.await?,
                Some(limit) => tokio::time::timeout(limit, read).await.map_err(|_| io::Error::other(SILENT))??,
            };
            if count == 0 {
                return Err(io::Error::other("the node closed the connection"));
            }
        }
    }

    /// The next reply, if it has been read already.
    pub(crate) fn take(&mut self) -> io::Result<Option<Bytes>> {
        while let Some(token) = token(&self.buffer[self.scanned..])? {
            self.scanned += token.bytes.len();
            self.missing = self.missing.saturating_sub(1) + token.children;
            if self.missing == 0 {
                return Ok(Some(self.buffer.split_to(std::mem::take(&mut self.scanned)).freeze()));
            }
        }
        Ok(None)
    }
}

const READ_BYTES: usize = 16 << 10;
const SILENT: &str = "the node does not respond";

#[cfg(test)]
mod tests {
    use super::{Replies, push_resp2};

    #[test]
    fn replies_are_found_wherever_the_stream_is_split() {
        let sent: [&[u8]; 5] =
            [b"%1\r\n$2\r\n\r\n\r\n*2\r\n_\r\n*0\r\n", b"$-1\r\n", b"*-1\r\n", b">2\r\n+a\r\n,1.5\r\n", b"$0\r\n\r\n"];
        let (mut replies, mut found) = (Replies::default(), Vec::new());
        for byte in sent.concat() {
            replies.buffer.extend_from_slice(&[byte]);
            found.extend(replies.take().expect("valid"));
        }
        assert_eq!(found, sent);
    }

    #[test]
    fn another_protocol_is_an_error() {
        for garbage in ["HTTP/1.1 400", "$x\r\n", "*-7\r\n", "+\n", "$99999999999\r\n"] {
            let mut replies = Replies { buffer: garbage.into(), ..Replies::default() };
            assert!(replies.take().is_err(), "{garbage}");
        }
    }

    #[test]
    fn resp2_has_flat_lists_and_no_doubles() {
        let convert = |reply: &str, has_scores| {
            let mut out = Vec::new();
            push_resp2(reply.as_bytes(), has_scores, &mut out);
            String::from_utf8(out).expect("text")
        };
        assert_eq!(convert("%1\r\n+a\r\n_\r\n", false), "*2\r\n+a\r\n$-1\r\n");
        assert_eq!(convert("*1\r\n*2\r\n+a\r\n,1.5\r\n", true), "*2\r\n+a\r\n$3\r\n1.5\r\n");
    }
}
