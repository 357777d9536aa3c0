//! Signatures with a node's certificate, for data that travels without a link.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

use crate::certificate::{Identity, NodeName};
use crate::error::Error;

impl Identity {
    /// Signs a message. Returns the signature, followed by the certificates that prove it.
    ///
    /// # Errors
    /// `Certificate` if the key cannot sign, or the certificate is not valid at `now_ms`.
    pub fn sign(&self, message: &[u8], now_ms: u64) -> Result<Vec<Vec<u8>>, Error> {
        self.check(now_ms)?;
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let key = provider.key_provider.load_private_key(self.key.clone_key()).map_err(failed(SIGN))?;
        let signer = key.choose_scheme(&provider.signature_verification_algorithms.supported_schemes());
        let signer = signer.ok_or("the type of the key is not supported").map_err(failed(SIGN))?;
        let signature = signer.sign(message).map_err(failed(SIGN))?;
        let chain = self.chain.iter().filter(|certificate| !self.authorities.contains(certificate));
        Ok(std::iter::once(signature).chain(chain.map(|certificate| certificate.to_vec())).collect())
    }

    /// Checks the output of [`Identity::sign`] against this node's authorities, as of `signed_ms`. Returns the signer.
    ///
    /// # Errors
    /// `Certificate` if the certificate is not trusted, or the signature does not match.
    pub fn verify(&self, message: &[u8], proof: &[Vec<u8>], signed_ms: u64) -> Result<NodeName, Error> {
        let [signature, own, others @ ..] = proof else { return Err(failed(VERIFY)("the certificate is missing")) };
        let own = CertificateDer::from(own.as_slice());
        let others: Vec<CertificateDer<'_>> = others.iter().map(|bytes| bytes.as_slice().into()).collect();
        let anchors: Result<Vec<_>, _> = self.authorities.iter().map(anchor_from_trusted_cert).collect();
        let anchors = anchors.map_err(failed(VERIFY))?;
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
        let certificate = EndEntityCert::try_from(&own).map_err(failed(VERIFY))?;
        let at = UnixTime::since_unix_epoch(Duration::from_millis(signed_ms));
        certificate
            .verify_for_usage(algorithms, &anchors, &others, at, KeyUsage::client_auth(), None, None)
            .map_err(failed(VERIFY))?;
        if !algorithms.iter().any(|algorithm| certificate.verify_signature(*algorithm, message, signature).is_ok()) {
            return Err(failed(VERIFY)("the signature does not match"));
        }
        NodeName::of_certificate(&own)
    }
}

fn failed<E: ToString>(what: &'static str) -> impl Fn(E) -> Error {
    move |error| Error::Certificate { what, reason: error.to_string() }
}

const SIGN: &str = "sign with the node's key";
const VERIFY: &str = "verify the signature";
