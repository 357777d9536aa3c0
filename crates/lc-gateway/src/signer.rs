//! Signs cookies and hop headers. Each is `REGION.DETAIL.SIGNATURE`, and none is secret.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::Error;

/// The keys of one service.
pub(crate) struct Signer {
    /// The first key signs. Each has already absorbed the service's name.
    keys: Vec<Hmac<Sha256>>,
}

impl Signer {
    pub(crate) fn new(service: &str, secrets: &[String]) -> Result<Signer, Error> {
        if secrets.is_empty() || secrets.iter().any(|secret| secret.len() < SECRET_BYTES_MIN) {
            return Err(Error::Invalid(format!(
                "each line of --secret-file must have at least {SECRET_BYTES_MIN} characters; create a secret with \
                 `openssl rand -hex 32`"
            )));
        }
        let key = |secret: &String| {
            absorb(Hmac::new_from_slice(secret.as_bytes()).expect("HMAC takes a key of any length"), &[service])
        };
        Ok(Signer { keys: secrets.iter().map(key).collect() })
    }

    /// The signed text. It is valid only in the same `context`, which is not part of the text.
    pub(crate) fn sign(&self, context: &[&str], region: &str, detail: &str) -> String {
        let mac = absorb(absorb(self.keys[0].clone(), context), &[region, detail]).finalize().into_bytes();
        [region, ".", detail, ".", &URL_SAFE_NO_PAD.encode(&mac[..SIGNATURE_BYTES])].concat()
    }

    /// The region and the detail, if the signature is valid. The comparison takes constant time.
    pub(crate) fn verify<'a>(&self, context: &[&str], text: &'a str) -> Option<(&'a str, &'a str)> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (region, detail) = signed.rsplit_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok().filter(|bytes| bytes.len() == SIGNATURE_BYTES)?;
        let is_signed_by = |key: &Hmac<Sha256>| {
            absorb(absorb(key.clone(), context), &[region, detail]).verify_truncated_left(&signature).is_ok()
        };
        self.keys.iter().any(is_signed_by).then_some((region, detail))
    }
}

/// Ends each part with a byte that UTF-8 never has, so that different lists of parts never give the same input.
fn absorb(mut mac: Hmac<Sha256>, parts: &[&str]) -> Hmac<Sha256> {
    for part in parts {
        mac.update(part.as_bytes());
        mac.update(&[0xff]);
    }
    mac
}

const SECRET_BYTES_MIN: usize = 32;
const SIGNATURE_BYTES: usize = 16;

#[cfg(test)]
pub(crate) mod tests {
    use super::Signer;

    pub(crate) fn signer(service: &str, letters: &str) -> Signer {
        let secrets: Vec<String> = letters.chars().map(|letter| letter.to_string().repeat(32)).collect();
        Signer::new(service, &secrets).expect("long secrets")
    }

    #[test]
    fn a_signature_holds_only_for_its_text_service_context_and_secret() {
        let (shop, text) = (signer("shop", "a"), signer("shop", "a").sign(&["x"], "eu", "7"));
        assert_eq!(shop.verify(&["x"], &text), Some(("eu", "7")));
        assert_eq!(signer("shop", "ba").verify(&["x"], &text), Some(("eu", "7")), "the previous secret still counts");
        assert_eq!(signer("shop", "b").verify(&["x"], &text), None);
        assert_eq!(signer("blog", "a").verify(&["x"], &text), None);
        assert_eq!(shop.verify(&["y"], &text), None);
        assert_eq!(shop.verify(&["x"], &text.replacen("eu", "us", 1)), None);
        for length in 0..text.len() {
            assert_eq!(shop.verify(&["x"], &text[..length]), None);
        }
    }

    #[test]
    fn a_short_secret_is_refused() {
        assert!(Signer::new("shop", &["short".to_owned()]).is_err() && Signer::new("shop", &[]).is_err());
    }
}
