//! The request of a joining node for a certificate: its public key, signed with the private key, which never leaves the node.

use std::fmt;

use rcgen::{
    CertificateParams, CertificateSigningRequestParams, DistinguishedName, KeyPair, PKCS_ECDSA_P256_SHA256, PublicKey,
    PublicKeyData,
};

use crate::error::Error;

/// A new key, and a request for its certificate (PKCS #10). The request names no node: the authority chooses the name.
pub struct SigningRequest {
    key: KeyPair,
    request_pem: String,
}

impl fmt::Debug for SigningRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningRequest (key hidden)")
    }
}

impl SigningRequest {
    /// Makes a key (ECDSA on P-256) and a request.
    ///
    /// # Errors
    /// `Certificate` if one cannot be made.
    pub fn generate() -> Result<SigningRequest, Error> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(|e| not_made(e.to_string()))?;
        SigningRequest::of_key(key)
    }

    /// Makes a request for an existing key, PEM.
    ///
    /// # Errors
    /// `Certificate` if the key cannot be read, or is of another kind than ECDSA on P-256.
    pub fn with_key(key_pem: &str) -> Result<SigningRequest, Error> {
        // The parser's own words could quote the key, so they are left out.
        let key = KeyPair::from_pem(key_pem).map_err(|_| not_made("the key cannot be read".to_owned()))?;
        if !key.is_compatible(&PKCS_ECDSA_P256_SHA256) {
            return Err(not_made("the key is not ECDSA on P-256".to_owned()));
        }
        SigningRequest::of_key(key)
    }

    /// Checks that a CA would sign this request, PEM.
    ///
    /// # Errors
    /// `Request` with its defect.
    pub fn check(request_pem: &str) -> Result<(), Error> {
        public_key(request_pem).map(drop)
    }

    fn of_key(key: KeyPair) -> Result<SigningRequest, Error> {
        let failed = |e: rcgen::Error| not_made(e.to_string());
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        let request_pem = params.serialize_request(&key).and_then(|request| request.pem()).map_err(failed)?;
        Ok(SigningRequest { key, request_pem })
    }

    /// The request, PEM; no secret.
    pub fn request_pem(&self) -> &str {
        &self.request_pem
    }

    /// The private key, PEM; never log or send it.
    pub fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }
}

fn not_made(reason: String) -> Error {
    Error::Certificate { what: "create a signing request", reason }
}

/// The public key of a request. The request may come from anyone, so its signature and its kind of key are checked.
pub(crate) fn public_key(request_pem: &str) -> Result<PublicKey, Error> {
    let refused = |reason: String| Error::Request { reason };
    if request_pem.len() > REQUEST_BYTES_MAX {
        return Err(refused(format!("it has {} bytes; the limit is {REQUEST_BYTES_MAX}", request_pem.len())));
    }
    if !request_pem.trim_start().starts_with("-----BEGIN CERTIFICATE REQUEST-----") {
        return Err(refused("no CERTIFICATE REQUEST in PEM".to_owned()));
    }
    let request = CertificateSigningRequestParams::from_pem(request_pem).map_err(|e| refused(e.to_string()))?;
    let key = request.public_key;
    // The algorithm comes from the signature, the point from the key itself: 4 and two coordinates of 32 bytes on P-256.
    let is_p256_point = key.der_bytes().len() == 65 && key.der_bytes().first() == Some(&4);
    if key.algorithm() != &PKCS_ECDSA_P256_SHA256 || !is_p256_point {
        return Err(refused("its key is not ECDSA on P-256".to_owned()));
    }
    Ok(key)
}

/// A request of `generate` has 400 bytes; names and extensions of other tools fit too.
const REQUEST_BYTES_MAX: usize = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::{SigningRequest, public_key};

    #[test]
    fn a_request_shows_its_public_key_and_nothing_else() {
        let request = SigningRequest::generate().unwrap();
        assert!(public_key(request.request_pem()).is_ok());
        assert!(request.request_pem().len() < 500 && !request.request_pem().contains("PRIVATE"));
        assert!(!format!("{request:?}").contains("PRIVATE"));
        assert_ne!(request.key_pem(), SigningRequest::generate().unwrap().key_pem());
    }

    #[test]
    fn a_key_that_is_there_can_ask_again() {
        let key = SigningRequest::generate().unwrap().key_pem();
        let again = SigningRequest::with_key(&key).unwrap();
        assert_eq!(again.key_pem(), key);
        assert!(public_key(again.request_pem()).is_ok());
        let wide = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap().serialize_pem();
        assert!(SigningRequest::with_key(&wide).unwrap_err().to_string().contains("not ECDSA on P-256"));
        assert!(SigningRequest::with_key("junk").is_err());
    }
}
