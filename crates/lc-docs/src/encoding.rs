//! The integers and byte strings of lib0, the encoding of Yjs.

/// Why bytes are not what they claim to be.
pub(crate) type Malformed = &'static str;

/// The bytes that are left to read.
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn take(&mut self, count: u64) -> Result<&'a [u8], Malformed> {
        let parts = usize::try_from(count).ok().and_then(|count| self.0.split_at_checked(count));
        let taken;
        (taken, self.0) = parts.ok_or("it ends too early")?;
        Ok(taken)
    }

    pub(crate) fn byte(&mut self) -> Result<u8, Malformed> {
        Ok(self.take(1)?[0])
    }

    /// An unsigned integer that JavaScript can hold.
    pub(crate) fn number(&mut self) -> Result<u64, Malformed> {
        let mut number = 0;
        for shift in (0..56).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 && number < 1 << 53 {
                return Ok(number);
            }
        }
        Err("a number is too large")
    }

    /// Bytes after their length.
    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.number()?;
        self.take(length)
    }

    pub(crate) fn text(&mut self) -> Result<&'a str, Malformed> {
        std::str::from_utf8(self.bytes()?).map_err(|_| "a string is not UTF-8")
    }

    /// A string that every editor will pass to `JSON.parse`.
    pub(crate) fn json(&mut self) -> Result<&'a str, Malformed> {
        let text = self.text()?;
        serde_json::from_str::<serde::de::IgnoredAny>(text).map(|_| text).map_err(|_| "a value is not JSON")
    }

    pub(crate) fn end(&self) -> Result<(), Malformed> {
        if self.0.is_empty() { Ok(()) } else { Err("bytes follow its end") }
    }
}

pub(crate) fn push_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub(crate) fn push_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    push_number(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}
