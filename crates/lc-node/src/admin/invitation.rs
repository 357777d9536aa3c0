//! The one-time token with which a node joins. It contains the authority to trust and the secret that proves the invitation.
//!
//! As bytes: version (1), the beginning of the authority's fingerprint (16), the secret (32); as text: those bytes in hexadecimal. The fingerprint
//! lets the joining node detect an impostor that answers in the cluster's place.

use std::fmt;

use lc_net::{Fingerprint, sha256};

use super::{Refusal, RefusalKind};

/// An invitation. Anyone with its text can join once, so never log it.
#[derive(Clone, PartialEq, Eq)]
pub struct Invitation {
    authority: [u8; AUTHORITY_BYTES],
    secret: [u8; SECRET_BYTES],
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Invitation (secret hidden)")
    }
}

impl Invitation {
    /// Creates an invitation to the cluster of this authority. The secret must come from the operating system's generator, and be used
    /// for this invitation only.
    pub fn new(authority: &Fingerprint, secret: [u8; SECRET_BYTES]) -> Invitation {
        Invitation { authority: beginning(authority), secret }
    }

    /// The token's text.
    pub fn text(&self) -> String {
        let bytes = std::iter::once(VERSION).chain(self.authority).chain(self.secret);
        bytes.map(|byte| format!("{byte:02x}")).collect()
    }

    /// Parses a token; white space around it is ignored.
    ///
    /// # Errors
    /// `Token` saying how the text differs from a complete token. The token itself is not repeated.
    pub fn parse(text: &str) -> Result<Invitation, Refusal> {
        let text = text.trim();
        let wrong = |why: String| {
            let text = format!("--token: {why}; copy the token that `lightcone region invite` printed");
            Refusal::new(RefusalKind::Token, text)
        };
        if text.len() != TEXT_CHARS {
            return Err(wrong(format!("it has {} characters, but a token has {TEXT_CHARS}", text.chars().count())));
        }
        let digits: Option<Vec<u8>> =
            text.chars().map(|c| c.to_digit(16).and_then(|digit| u8::try_from(digit).ok())).collect();
        let digits = digits.ok_or_else(|| wrong("a token contains only 0-9 and a-f".to_owned()))?;
        let mut bytes = digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]);
        match bytes.next() {
            Some(VERSION) => {}
            version => {
                return Err(wrong(format!(
                    "it has version {}, but this program reads {VERSION}",
                    version.unwrap_or(0)
                )));
            }
        }
        let mut invitation = Invitation { authority: [0; AUTHORITY_BYTES], secret: [0; SECRET_BYTES] };
        for (into, byte) in invitation.authority.iter_mut().chain(&mut invitation.secret).zip(bytes) {
            *into = byte;
        }
        Ok(invitation)
    }

    /// The hash that the cluster stores: enough to recognize the token, not to use it. The secret is random and as long as the hash, so a
    /// single round is enough.
    pub fn hash(&self) -> [u8; 32] {
        sha256(&[&b"lightcone invitation 1"[..], &self.authority, &self.secret].concat())
    }

    /// Whether the invitation is for the cluster of this authority.
    pub fn is_of(&self, authority: &Fingerprint) -> bool {
        self.authority == beginning(authority)
    }

    /// The beginning of the authority's fingerprint.
    pub fn authority_bytes(&self) -> [u8; AUTHORITY_BYTES] {
        self.authority
    }

    /// The same bytes in hexadecimal, for messages.
    pub fn authority(&self) -> String {
        self.authority.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

fn beginning(fingerprint: &Fingerprint) -> [u8; AUTHORITY_BYTES] {
    let mut authority = [0; AUTHORITY_BYTES];
    authority.copy_from_slice(&fingerprint.bytes()[..AUTHORITY_BYTES]);
    authority
}

const VERSION: u8 = 1;
/// Nobody can make a second certificate whose fingerprint begins with the same 128 bits.
const AUTHORITY_BYTES: usize = 16;
const SECRET_BYTES: usize = 32;
const TEXT_CHARS: usize = 2 * (1 + AUTHORITY_BYTES + SECRET_BYTES);

#[cfg(test)]
mod tests {
    use lc_net::{Authority, Fingerprint};

    use super::Invitation;

    const GOLDEN_HASH_1: &str = "8e70d7baafffe52451b1a32f5976c1115d36f0541aaf5ba0bbc9faed03f3f079";

    fn authority() -> Fingerprint {
        let authority = Authority::generate("test").expect("made");
        Fingerprint::of_certificate(&authority.certificate_pem()).expect("a certificate")
    }

    #[test]
    fn a_token_survives_being_copied() {
        let ours = authority();
        let invitation = Invitation::new(&ours, [7; 32]);
        let text = invitation.text();
        assert_eq!(text.len(), 98);
        for copied in [text.clone(), format!(" {text}\n"), text.to_uppercase()] {
            assert!(Invitation::parse(&copied).expect("a whole token") == invitation);
        }
        assert!(invitation.is_of(&ours) && !invitation.is_of(&authority()));
        assert!(ours.to_string().starts_with(&invitation.authority()));
    }

    /// A token in the format of earlier releases, with the hash that the cluster stores.
    #[test]
    fn the_token_of_an_earlier_release_is_read_and_has_its_hash() {
        let text = format!("01{}{}", "ab".repeat(16), "07".repeat(32));
        let invitation = Invitation::parse(&text).expect("this release reads version 1");
        assert_eq!(invitation.text(), text);
        assert_eq!(invitation.authority(), "ab".repeat(16));
        let hash: String = invitation.hash().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hash, GOLDEN_HASH_1);
    }

    #[test]
    fn each_token_has_a_hash_of_its_own_that_does_not_hold_the_secret() {
        let ours = authority();
        let (one, other) = (Invitation::new(&ours, [7; 32]), Invitation::new(&ours, [8; 32]));
        assert_ne!(one.hash(), other.hash());
        assert_ne!(one.hash(), Invitation::new(&authority(), [7; 32]).hash());
        assert_eq!(one.hash(), Invitation::parse(&one.text()).expect("whole").hash());
        assert!(!one.hash().windows(4).any(|bytes| bytes == [7; 4]));
        assert!(!format!("{one:?}").contains("0707"));
    }

    #[test]
    fn a_token_that_was_not_copied_whole_says_so_without_being_repeated() {
        let text = Invitation::new(&authority(), [7; 32]).text();
        for (wrong, said) in [
            (String::new(), "0 characters, but a token has 98"),
            (text[1..].to_owned(), "97 characters, but a token has 98"),
            (format!("{}g", &text[1..]), "a token contains only 0-9 and a-f"),
            (format!("02{}", &text[2..]), "it has version 2, but this program reads 1"),
            ("é".repeat(49), "only 0-9 and a-f"),
        ] {
            let error = Invitation::parse(&wrong).expect_err(&wrong).to_string();
            assert!(error.contains(said), "{error}");
            assert!(!error.contains("070707"), "{error}");
        }
    }
}
