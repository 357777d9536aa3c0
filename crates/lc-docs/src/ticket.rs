//! Access tickets: JSON Web Tokens signed with HS256, so that an application can create them with any JWT library.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::Sha256;

use crate::protocol::Close;

/// What the holder of a ticket may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// Read the document, and show a cursor.
    Read,
    /// Also edit it.
    Write,
}

/// The claims of a ticket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ticket {
    /// The document's key, such as `notes:42`.
    pub doc: String,
    /// What the holder may do.
    pub access: Access,
    /// When the ticket expires, in Unix seconds.
    pub exp: u64,
}

/// The key that signs tickets.
pub struct Secret(Hmac<Sha256>);

impl Secret {
    /// `None` if the secret has fewer than 32 bytes.
    pub fn new(bytes: &[u8]) -> Option<Secret> {
        Hmac::new_from_slice(bytes).ok().filter(|_| bytes.len() >= 32).map(Secret)
    }

    /// The text of a ticket.
    pub fn sign(&self, ticket: &Ticket) -> String {
        let parts = [json!({ "alg": "HS256", "typ": "JWT" }), json!(ticket)];
        let signed = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.0.clone().chain_update(&signed).finalize().into_bytes();
        format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
    }

    /// The claims of a ticket that is valid for this document now.
    pub(crate) fn verify(&self, text: &str, key: &str, now_ms: u64) -> Result<Ticket, Close> {
        const FORGED: Close = Close::Unauthorized("the ticket was not signed with this server's secret");
        let (signed, signature) = text.rsplit_once('.').ok_or(FORGED)?;
        let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).map_err(|_| FORGED)?;
        self.0.clone().chain_update(signed).verify_slice(&signature).map_err(|_| FORGED)?;
        let parts =
            signed.split_once('.').filter(|(header, _)| decode::<Value>(header).is_some_and(|it| it["alg"] == "HS256"));
        match parts.and_then(|(_, claims)| decode::<Ticket>(claims)) {
            None => Err(Close::Unauthorized("a ticket needs the algorithm HS256 and the claims doc, access and exp")),
            Some(ticket) if ticket.exp <= now_ms / 1000 => Err(EXPIRED),
            Some(ticket) if ticket.doc != key => Err(Close::Forbidden("the ticket is for another document")),
            Some(ticket) => Ok(ticket),
        }
    }
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

pub(crate) const EXPIRED: Close = Close::Unauthorized("the ticket has expired; reconnect with a new one");

#[cfg(test)]
mod tests {
    use super::{Access, EXPIRED, Secret, Ticket};

    #[test]
    fn a_ticket_is_valid_only_unchanged_for_its_document_and_until_it_expires() {
        let [secret, other] = [1, 2].map(|byte| Secret::new(&[byte; 32]).expect("long enough"));
        let ticket = Ticket { doc: "notes:1".to_owned(), access: Access::Read, exp: 10 };
        let text = secret.sign(&ticket);
        assert_eq!(secret.verify(&text, "notes:1", 9999), Ok(ticket));
        assert_eq!(secret.verify(&text, "notes:1", 10_000), Err(EXPIRED));
        assert!(secret.verify(&text, "notes:2", 0).is_err() && other.verify(&text, "notes:1", 0).is_err());
        for at in 0..text.len() {
            let mut changed = text.clone();
            changed.replace_range(at..=at, if &text[at..=at] == "A" { "B" } else { "A" });
            assert!(
                secret.verify(&changed, "notes:1", 0).is_err() && secret.verify(&text[..at], "notes:1", 0).is_err()
            );
        }
        assert!(Secret::new(b"short").is_none());
    }
}
