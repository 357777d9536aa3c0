//! Percent-encoding, in which paths and queries carry arbitrary bytes.

/// Decodes `%XX`; `None` if a `%` is not followed by two hex digits.
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    // The library passes a malformed escape through, which would give one key two spellings.
    let is_escape = |rest: &str| rest.as_bytes().get(..2).is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit));
    text.split('%').skip(1).all(is_escape).then(|| percent_encoding::percent_decode_str(text).collect())
}

/// Decodes a name or value of a query, where `+` may stand for a blank.
pub(crate) fn decode_query(text: &str) -> Option<String> {
    String::from_utf8(decode(&text.replace('+', " "))?).ok()
}

#[cfg(test)]
mod tests {
    use super::{decode, decode_query};

    #[test]
    fn any_byte_can_be_written() {
        assert_eq!(decode("a%2Fb%3a%ff+"), Some(b"a/b:\xff+".to_vec()));
        assert_eq!(decode_query("a+b%2B%C3%A9"), Some("a b+é".to_owned()));
    }

    #[test]
    fn half_an_escape_is_refused() {
        for text in ["%", "a%2", "%zz", "%+1"] {
            assert_eq!(decode(text), None, "{text}");
        }
        assert_eq!(decode_query("%ff"), None);
    }
}
