//! Bytes as letters, digits, `-` and `_` (RFC 4648, section 5, without padding): safe in headers, commands and URLs.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

/// Four letters for three bytes.
pub(super) fn encode(bytes: &[u8]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes the output of [`encode`]. `None` for any other text, including spare bits that are not 0, so that each value
/// has exactly one text.
pub(super) fn decode(text: &[u8]) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop, proptest};
    use proptest::prop_assert_eq;

    use super::{decode, encode};

    #[test]
    fn the_vectors_of_the_standard_hold() {
        let vectors = [("", ""), ("f", "Zg"), ("fo", "Zm8"), ("foo", "Zm9v"), ("foob", "Zm9vYg"), ("fooba", "Zm9vYmE")];
        for (bytes, text) in vectors {
            assert_eq!((encode(bytes.as_bytes()).as_str(), decode(text.as_bytes()).unwrap()), (text, bytes.into()));
        }
        assert_eq!(encode(&[0xfb, 0xff, 0xfe]), "-__-");
        // Spare bits that are not 0, a single letter, padding, and letters of the other alphabet.
        for text in ["Zh", "Z", "Zg==", "+//+"] {
            assert_eq!(decode(text.as_bytes()), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn bytes_come_back_and_have_one_text(bytes in prop::collection::vec(any::<u8>(), 0..40), text in "[A-Za-z0-9_-]{0,12}") {
            prop_assert_eq!(decode(encode(&bytes).as_bytes()), Some(bytes));
            if let Some(bytes) = decode(text.as_bytes()) {
                prop_assert_eq!(encode(&bytes), text);
            }
        }
    }
}
