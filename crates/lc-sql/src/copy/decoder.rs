//! Converts the input of `COPY` to UTF-8 before it is split, because a character's later bytes can look like ASCII.

use lc_sql_types::{Encoding, Error};

pub(super) struct Decoder {
    encoding: Encoding,
    /// The first bytes of a character with which the last chunk has ended.
    pending: Vec<u8>,
    /// Why the conversion has stopped. It is reported after the earlier records, so that it has the right line.
    pub error: Option<Error>,
}

impl Decoder {
    pub fn new(encoding: Encoding) -> Decoder {
        Decoder { encoding, pending: Vec::new(), error: None }
    }

    pub fn push(&mut self, chunk: &[u8], is_last: bool, out: &mut Vec<u8>) {
        if self.error.is_some() {
            return;
        }
        let (bytes, mut text) = ([&self.pending, chunk].concat(), String::new());
        match self.encoding.decode_chunk(&bytes, is_last, &mut text) {
            Ok(rest) => self.pending = rest.to_vec(),
            Err(error) => self.error = Some(error),
        }
        out.extend_from_slice(text.as_bytes());
    }
}
