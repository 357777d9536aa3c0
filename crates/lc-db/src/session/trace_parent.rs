//! The `traceparent` value of W3C Trace Context, by which a caller makes a command part of its own trace.

/// The caller's span.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TraceParent {
    /// The caller's trace.
    pub trace_id: [u8; 16],
    /// The span that sent the command.
    pub span_id: [u8; 8],
    /// Whether the caller records this trace.
    pub is_sampled: bool,
}

impl TraceParent {
    /// Parses `00-TRACE-SPAN-FLAGS`. Later versions may have further fields, which are ignored.
    pub fn parse(text: &[u8]) -> Option<TraceParent> {
        let mut fields = text.split(|byte| *byte == b'-');
        let [version] = from_hex(fields.next()?)?;
        let (trace_id, span_id) = (from_hex(fields.next()?)?, from_hex(fields.next()?)?);
        let [flags] = from_hex(fields.next()?)?;
        let is_known = version != 0xff && (version > 0 || fields.next().is_none());
        let parent = TraceParent { trace_id, span_id, is_sampled: flags & 1 == 1 };
        (is_known && trace_id != [0; 16] && span_id != [0; 8]).then_some(parent)
    }
}

/// The standard allows only lowercase digits.
fn from_hex<const BYTES: usize>(text: &[u8]) -> Option<[u8; BYTES]> {
    let digit = |byte: u8| b"0123456789abcdef".iter().position(|known| *known == byte).map(|value| value as u8);
    if text.len() != 2 * BYTES {
        return None;
    }
    let mut bytes = [0; BYTES];
    for (byte, pair) in bytes.iter_mut().zip(text.chunks(2)) {
        *byte = digit(pair[0])? << 4 | digit(pair[1])?;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::TraceParent;

    const VALID: &str = "00-0102030405060708090a0b0c0d0e0f10-a1a2a3a4a5a6a7a8-01";

    #[test]
    fn a_value_has_two_ids_and_a_sampling_flag() {
        let parent = TraceParent::parse(VALID.as_bytes()).expect("valid");
        assert_eq!((parent.trace_id[15], parent.span_id[0], parent.is_sampled), (0x10, 0xa1, true));
        let later = format!("01{}02-more", &VALID[2..53]);
        assert_eq!(TraceParent::parse(later.as_bytes()), Some(TraceParent { is_sampled: false, ..parent }));
    }

    #[test]
    fn malformed_values_are_rejected() {
        for text in [
            String::new(),
            VALID.to_uppercase(),
            VALID[..54].to_owned(),
            format!("{VALID}-more"),
            VALID.replacen("00", "ff", 1),
            VALID.replace("a1a2a3a4a5a6a7a8", "0000000000000000"),
        ] {
            assert_eq!(TraceParent::parse(text.as_bytes()), None, "{text}");
        }
    }
}
