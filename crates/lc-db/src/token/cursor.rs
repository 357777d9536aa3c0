//! Signs the cursors of change feeds with the session key. docs/formats/change-cursor.md has the bytes.

use hmac::Mac;

use super::{MAC_BYTES, SessionKey, base64url};

impl SessionKey {
    /// The key for the cursors of the catalogue with this cluster id. All shards share the session key, but a restored
    /// shard has a new id, and lacks writes that its earlier cursors have passed.
    #[must_use]
    pub fn for_cluster(&self, id: [u8; 16]) -> SessionKey {
        SessionKey::new(self.mac(&[KEY_LABEL, &id].concat()).finalize().into_bytes().into())
    }

    /// The text of a cursor with this content.
    pub fn seal_cursor(&self, content: &[u8]) -> String {
        let mac = self.mac(&[LABEL, content].concat()).finalize().into_bytes();
        base64url::encode(&[content, &mac[..MAC_BYTES]].concat())
    }

    /// The content of a cursor; `None` unless this key has signed it.
    pub fn open_cursor(&self, text: &str) -> Option<Vec<u8>> {
        let (content, mac) = SessionKey::split_cursor(text)?;
        self.mac(&[LABEL, &content].concat()).verify_truncated_left(&mac).ok().map(|()| content)
    }

    /// The unverified content of a cursor, and its signature.
    pub fn split_cursor(text: &str) -> Option<(Vec<u8>, Vec<u8>)> {
        let mut content = base64url::decode(text.as_bytes())?;
        let mac = content.split_off(content.len().checked_sub(MAC_BYTES)?);
        Some((content, mac))
    }
}

/// No session token begins with a zero byte, so neither can pass for the other.
const LABEL: &[u8] = b"\0lightcone change cursor\0";
const KEY_LABEL: &[u8] = b"\0lightcone cursor key\0";

#[cfg(test)]
mod tests {
    use lc_core::VersionVector;

    use crate::{SessionKey, Token};

    #[test]
    fn only_an_unchanged_cursor_of_the_same_key_opens() {
        let (key, other) = (SessionKey::new([1; 32]), SessionKey::new([2; 32]));
        let text = key.seal_cursor(b"content");
        assert_eq!(key.open_cursor(&text).as_deref(), Some(&b"content"[..]));
        assert_eq!(other.open_cursor(&text), None);
        for wrong in [&text[1..], &text.replacen('Y', "Z", 1), "", &Token::seal(&VersionVector::new(), &key)] {
            assert_eq!(key.open_cursor(wrong), None, "{wrong}");
        }
    }
}
