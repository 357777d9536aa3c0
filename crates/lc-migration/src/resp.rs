//! A client's side of RESP2: pipelines of requests, and the parser of replies.

use std::io::{self, Write};

use super::databases::Databases;

/// A reply, or a command of a replication stream.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Reply {
    Nil,
    Int(i64),
    Text(Vec<u8>),
    Error(String),
    Array(Vec<Reply>),
}

impl Reply {
    /// Empty for anything but text.
    pub(super) fn text(&self) -> &[u8] {
        if let Reply::Text(text) = self { text } else { b"" }
    }

    /// Empty for anything but an array.
    pub(super) fn items(&self) -> &[Reply] {
        if let Reply::Array(items) = self { items } else { &[] }
    }

    pub(super) fn error(&self) -> Option<&str> {
        if let Reply::Error(error) = self { Some(error) } else { None }
    }

    /// The bytes of all texts.
    pub(super) fn bytes(&self) -> usize {
        self.text().len() + self.items().iter().map(Reply::bytes).sum::<usize>()
    }

    /// The texts of an array.
    pub(super) fn into_texts(self) -> Vec<Vec<u8>> {
        let Reply::Array(items) = self else { return Vec::new() };
        items.into_iter().map(|item| if let Reply::Text(text) = item { text } else { Vec::new() }).collect()
    }

    /// Whether this is an error of the server's state, after which the same command may succeed.
    pub(super) fn is_temporary(&self) -> bool {
        const CODES: &str =
            "UNAVAILABLE NOHOME UNKNOWN NOACK NOQUORUM STALE BEHIND TRYAGAIN LOADING BUSY CLUSTERDOWN MASTERDOWN";
        self.error().is_some_and(|error| CODES.split(' ').any(|code| error.split(' ').next() == Some(code)))
    }
}

/// Parses replies from bytes that arrive in pieces. No byte is parsed twice, however large an array is.
#[derive(Default)]
pub(super) struct Parser {
    buffer: Vec<u8>,
    start: usize,
    /// The open arrays, each with its length.
    open: Vec<(Vec<Reply>, usize)>,
    /// The number of bytes that were parsed.
    pub parsed: u64,
}

impl Parser {
    /// The buffer to which new bytes are appended.
    pub(super) fn buffer(&mut self) -> &mut Vec<u8> {
        self.buffer.drain(..std::mem::take(&mut self.start));
        self.buffer.reserve(64 << 10);
        &mut self.buffer
    }

    /// The next complete reply.
    pub(super) fn next_reply(&mut self) -> io::Result<Option<Reply>> {
        let invalid = || super::fatal("the server does not speak the Redis protocol; check the port, and TLS");
        loop {
            let rest = &self.buffer[self.start..];
            let Some(end) = rest.iter().take(LINE_BYTES_MAX).position(|&byte| byte == b'\n') else {
                return if rest.len() < LINE_BYTES_MAX { Ok(None) } else { Err(invalid()) };
            };
            let (line, mut size) = (rest[..end].trim_ascii_end(), end + 1);
            let number =
                || std::str::from_utf8(&line[1..]).ok().and_then(|it| it.parse::<i64>().ok()).ok_or_else(invalid);
            let reply = match line.first() {
                // A master sends empty lines while it prepares a snapshot.
                None => None,
                Some(b'+') => Some(Reply::Text(line[1..].to_vec())),
                Some(b'-') => Some(Reply::Error(String::from_utf8_lossy(&line[1..]).into_owned())),
                Some(b':') => Some(Reply::Int(number()?)),
                Some(b'$' | b'*') if number()? < 0 => Some(Reply::Nil),
                Some(b'$') => {
                    let length = number()? as usize;
                    size += length + 2;
                    let Some(whole) = rest.get(..size) else { return Ok(None) };
                    Some(Reply::Text(whole[end + 1..size - 2].to_vec()))
                }
                Some(b'*') if number()? == 0 => Some(Reply::Array(Vec::new())),
                Some(b'*') if self.open.len() < DEPTH_MAX => {
                    self.open.push((Vec::new(), number()? as usize));
                    None
                }
                Some(_) => return Err(invalid()),
            };
            (self.start, self.parsed) = (self.start + size, self.parsed + size as u64);
            if let Some(reply) = reply.and_then(|reply| self.complete(reply)) {
                return Ok(Some(reply));
            }
        }
    }

    /// Adds an element to the open arrays. Returns the outermost reply once it is complete.
    fn complete(&mut self, mut reply: Reply) -> Option<Reply> {
        while let Some((items, length)) = self.open.last_mut() {
            items.push(reply);
            if items.len() < *length {
                return None;
            }
            reply = Reply::Array(self.open.pop()?.0);
        }
        Some(reply)
    }
}

/// Requests that are sent together. It selects their databases itself, so it can be repeated on any connection.
#[derive(Default)]
pub(super) struct Pipeline {
    pub bytes: Vec<u8>,
    /// For each request, whether it is such a `SELECT`, whose reply the caller does not get.
    pub is_select: Vec<bool>,
    database: Option<u64>,
    numbers: Databases,
}

impl Pipeline {
    /// A pipeline for a server that has other numbers for the databases.
    pub(super) fn renumbering(numbers: &Databases) -> Pipeline {
        Pipeline { numbers: numbers.clone(), ..Pipeline::default() }
    }

    pub(super) fn of(words: &[&[u8]]) -> Pipeline {
        let mut pipeline = Pipeline::default();
        pipeline.push(words);
        pipeline
    }

    /// The following requests go to this database.
    pub(super) fn select(&mut self, database: u64) -> &mut Pipeline {
        if self.database.replace(database) != Some(database) {
            self.encode(&[b"SELECT", self.numbers.renumbered(database).to_string().as_bytes()], true);
        }
        self
    }

    pub(super) fn push(&mut self, words: &[&[u8]]) -> &mut Pipeline {
        self.encode(words, false);
        self
    }

    fn encode(&mut self, words: &[&[u8]], is_select: bool) {
        // Writing to a Vec cannot fail.
        let _ = write!(self.bytes, "*{}\r\n", words.len());
        for word in words {
            let _ = write!(self.bytes, "${}\r\n", word.len());
            self.bytes.extend_from_slice(word);
            self.bytes.extend_from_slice(b"\r\n");
        }
        self.is_select.push(is_select);
    }
}

const LINE_BYTES_MAX: usize = 64 << 10;
const DEPTH_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::{Parser, Reply};

    #[test]
    fn replies_are_parsed_byte_by_byte() {
        let (bytes, mut parser, mut replies) =
            (b"\n*3\r\n$2\r\n\r\n\r\n*1\r\n:-2\r\n$-1\r\n-ERR no\r\n", Parser::default(), vec![]);
        for &byte in bytes {
            parser.buffer().push(byte);
            replies.extend(parser.next_reply().unwrap());
        }
        let array = Reply::Array(vec![Reply::Text(b"\r\n".to_vec()), Reply::Array(vec![Reply::Int(-2)]), Reply::Nil]);
        assert_eq!((replies, parser.parsed), (vec![array, Reply::Error("ERR no".into())], bytes.len() as u64));
        parser.buffer().extend(b"HTTP/1.1 400 Bad Request\r\n");
        assert!(parser.next_reply().is_err());
    }
}
