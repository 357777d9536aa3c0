//! The certificate authority of a cluster. It signs the certificates that tell nodes apart.

use std::fmt;
use std::fs;
use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, PublicKeyData,
};
use webpki::EndEntityCert;

use crate::certificate::{NodeCertificate, NodeName, certificates, each_pem, is_under_root, write_private};
use crate::error::Error;
use crate::signing_request;

/// A certificate authority, generated or loaded from its files. Whoever holds its key determines which nodes belong to the cluster.
///
/// Its certificates carry no real expiry: a link must not fail because a node's clock is wrong.
pub struct Authority {
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authority (key hidden)")
    }
}

impl Authority {
    /// Makes a new authority with a new key.
    ///
    /// # Errors
    /// `Certificate` if the key or certificate cannot be made.
    pub fn generate(cluster_name: &str) -> Result<Authority, Error> {
        let mut params = CertificateParams::default();
        let name = format!("Lightcone authority of {cluster_name}");
        params.distinguished_name.push(DnType::CommonName, name);
        // The authority signs node certificates directly, without an intermediate one.
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(|e| not_made("generate the CA key", &e))?;
        let certificate = params.self_signed(&key).map_err(|e| not_made("create the CA", &e))?;
        Ok(Authority { certificate_pem: certificate.pem(), issuer: Issuer::new(params, key) })
    }

    /// Loads an authority from its key and certificates, both PEM. While one authority replaces another, nodes trust several certificates; the one that
    /// belongs to the key is used.
    ///
    /// # Errors
    /// `Certificate` saying which of the two is unreadable, that the key belongs to none of the certificates, or that its
    /// certificate may not sign others.
    pub fn load(certificates_pem: &str, key_pem: &str) -> Result<Authority, Error> {
        let what = "load the CA";
        let failed = |reason: String| Error::Certificate { what, reason };
        // The parser's own words could quote the key, so they are left out.
        let key = KeyPair::from_pem(key_pem).map_err(|_| failed("the key cannot be read".to_owned()))?;
        let mut own = None;
        for (certificate, text) in certificates(what, certificates_pem)?.into_iter().zip(each_pem(certificates_pem)) {
            let parsed = EndEntityCert::try_from(&certificate).map_err(|e| failed(e.to_string()))?;
            if parsed.subject_public_key_info().as_ref() == key.subject_public_key_info() {
                own = Some((certificate.clone(), text));
            }
        }
        let (certificate, certificate_pem) =
            own.ok_or_else(|| failed("the key belongs to another certificate".to_owned()))?;
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(|e| not_made(what, &e))?;
        let usages = issuer.key_usages();
        if !usages.is_empty() && !usages.contains(&KeyUsagePurpose::KeyCertSign) {
            return Err(failed("the certificate's key usage does not allow signing certificates".to_owned()));
        }
        Ok(Authority { certificate_pem, issuer })
    }

    /// The authority's certificate, which every node trusts.
    pub fn certificate_pem(&self) -> String {
        self.certificate_pem.clone()
    }

    /// The authority's private key, PEM; never log or send it.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// Makes a certificate and a new key for one node, good for both ends of a link.
    ///
    /// # Errors
    /// `Certificate` if the key or certificate cannot be made.
    pub fn issue(&self, name: &NodeName) -> Result<NodeCertificate, Error> {
        let key =
            KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(|e| not_made("generate the node's key", &e))?;
        Ok(NodeCertificate { certificate_pem: self.certify(name, None, &key)?, key_pem: key.serialize_pem() })
    }

    /// Signs a node's request, and returns the certificate as PEM. Only the public key is taken from the request: names, usages and validity are set
    /// here, whatever the request asks for. With `host`, the IP address or name of the node's machine, the certificate is also valid for the node's
    /// listeners.
    ///
    /// # Errors
    /// `Request` if the text is no request, is too long, has another kind of key than [`crate::SigningRequest`] makes, or is not signed with its own
    /// key; `Certificate` if signing fails.
    pub fn sign(&self, request_pem: &str, name: &NodeName, host: Option<&str>) -> Result<String, Error> {
        let key = signing_request::public_key(request_pem)?;
        self.certify(name, host, &key)
    }

    /// Writes both files; the key's can be read by its owner only (mode 0600). Existing files are replaced.
    ///
    /// # Errors
    /// `File` if one cannot be written.
    pub fn write(&self, certificate: &Path, key: &Path) -> Result<(), Error> {
        let failed = |what, path: &Path| {
            let path = path.to_owned();
            move |source| Error::File { what, path, source }
        };
        write_private(key, self.key_pem().as_bytes()).map_err(failed("write the CA key", key))?;
        fs::write(certificate, &self.certificate_pem).map_err(failed("write the CA certificate", certificate))
    }

    fn certify(&self, name: &NodeName, host: Option<&str>, key: &impl PublicKeyData) -> Result<String, Error> {
        let mut names = vec![name.dns_name(), name.region().to_owned()];
        // A host name below the nodes' root is left out: it would make the certificate valid for another node's links.
        names.extend(host.map(|host| host.trim_end_matches('.').to_owned()).filter(|host| !is_under_root(host)));
        let mut params = CertificateParams::new(names).map_err(|e| not_made("set the node's name", &e))?;
        params.distinguished_name.push(DnType::CommonName, name.dns_name());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let certificate =
            params.signed_by(key, &self.issuer).map_err(|e| not_made("sign the node's certificate", &e))?;
        Ok(certificate.pem())
    }
}

fn not_made(what: &'static str, error: &rcgen::Error) -> Error {
    Error::Certificate { what, reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};

    use super::{Authority, Error, NodeName, fs};
    use crate::{CertificateFacts, Identity, SigningRequest};

    fn files(authority: &Authority) -> (String, String) {
        let dir = tempfile::tempdir().unwrap();
        let (certificate, key) = (dir.path().join("ca.pem"), dir.path().join("ca.key"));
        authority.write(&certificate, &key).unwrap();
        assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
        (fs::read_to_string(&certificate).unwrap(), fs::read_to_string(&key).unwrap())
    }

    fn oslo() -> NodeName {
        NodeName::new("oslo", 4).unwrap()
    }

    #[test]
    fn a_loaded_authority_signs_what_the_one_that_was_written_is_trusted_for() {
        let made = Authority::generate("test").unwrap();
        let (certificate, key) = files(&made);
        let loaded = Authority::load(&certificate, &key).unwrap();
        assert_eq!(loaded.certificate_pem(), made.certificate_pem());
        let request = SigningRequest::generate().unwrap();
        let signed = loaded.sign(request.request_pem(), &oslo(), None).unwrap();
        let identity = Identity::from_pem(&signed, &request.key_pem(), &made.certificate_pem()).unwrap();
        assert_eq!(identity.name(), &oslo());
        identity.check(NOW_MS).unwrap();
    }

    #[test]
    fn names_and_rights_that_a_request_wishes_for_are_not_granted() {
        let authority = Authority::generate("test").unwrap();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut wish = CertificateParams::new(vec!["node-1.paris.lightcone".to_owned(), "paris".to_owned()]).unwrap();
        wish.distinguished_name.push(DnType::CommonName, "node-1.paris.lightcone");
        wish.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let request = wish.serialize_request(&key).unwrap().pem().unwrap();
        let signed = authority.sign(&request, &oslo(), None).unwrap();
        let identity = Identity::from_pem(&signed, &key.serialize_pem(), &authority.certificate_pem()).unwrap();
        assert_eq!(identity.name(), &oslo());
        // A node's certificate must not work as an authority.
        let upstart = Authority::load(&signed, &key.serialize_pem());
        assert!(upstart.unwrap_err().to_string().contains("does not allow signing"));
    }

    #[test]
    fn a_request_that_is_none_or_not_signed_by_its_key_is_refused() {
        let authority = Authority::generate("test").unwrap();
        let good = SigningRequest::generate().unwrap();
        let pem = good.request_pem();
        let lines: Vec<&str> = pem.lines().collect();
        // The last line but one contains the end of the signature.
        let (last, signature) = (lines.len() - 2, lines[lines.len() - 2]);
        let swapped = |c: char| if c == 'A' { 'B' } else { 'A' };
        let middle = signature.len() / 2;
        let flipped: String =
            signature.chars().enumerate().map(|(at, c)| if at == middle { swapped(c) } else { c }).collect();
        let forged = [&lines[..last], &[flipped.as_str()], &lines[last + 1..]].concat().join("\n");
        let cut = [&lines[..2], &lines[last + 1..]].concat().join("\n");
        let wide = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
        let wide = CertificateParams::default().serialize_request(&wide).unwrap().pem().unwrap();
        let long = format!("{pem}{}", " ".repeat(20_000));
        for wrong in ["", "junk", &cut, &forged, &authority.certificate_pem(), &good.key_pem(), &wide, &long] {
            let error = authority.sign(wrong, &oslo(), None).expect_err("no request of a node");
            assert!(matches!(error, Error::Request { .. }), "{error}");
            assert!(!error.to_string().contains("PRIVATE"), "{error}");
        }
    }

    #[test]
    fn an_authority_without_its_own_key_is_not_loaded() {
        let (ours, theirs) = (Authority::generate("test").unwrap(), Authority::generate("test").unwrap());
        let (certificate, key) = files(&ours);
        let (_, other_key) = files(&theirs);
        let refused = |certificate: &str, key: &str| Authority::load(certificate, key).unwrap_err().to_string();
        assert!(refused(&certificate, &other_key).contains("the key belongs to another certificate"));
        assert!(refused(&certificate, "junk").contains("the key cannot be read"));
        assert!(refused("junk", &key).contains("no CERTIFICATE"));
    }

    #[test]
    fn of_several_trusted_certificates_the_one_of_the_key_signs() {
        let (old, new) = (Authority::generate("test").unwrap(), Authority::generate("test").unwrap());
        let both = format!("# the old one\n{}\n# the new one\n{}", old.certificate_pem(), new.certificate_pem());
        for authority in [&old, &new] {
            let loaded = Authority::load(&both, &authority.key_pem()).unwrap();
            assert_eq!(loaded.certificate_pem(), authority.certificate_pem());
            let issued = loaded.issue(&oslo()).unwrap();
            let trusting = |pem: &str| Identity::from_pem(&issued.certificate_pem, &issued.key_pem, pem).unwrap();
            trusting(&both).check(NOW_MS).unwrap();
            trusting(&authority.certificate_pem()).check(NOW_MS).unwrap();
        }
    }

    #[test]
    fn a_machine_s_name_stands_in_the_certificate_unless_it_is_that_of_a_node() {
        let authority = Authority::generate("test").unwrap();
        let request = SigningRequest::generate().unwrap();
        let names = |host| {
            let signed = authority.sign(request.request_pem(), &oslo(), Some(host)).unwrap();
            CertificateFacts::of_each(&signed).unwrap().remove(0).names
        };
        let own = ["node-4.oslo.lightcone", "oslo"];
        for (host, shown) in [("db1.example.org", "db1.example.org"), ("db1.", "db1"), ("::1", "::1")] {
            assert_eq!(names(host), [own[0], own[1], shown]);
        }
        for host in ["node-1.paris.lightcone", "Node-1.Paris.Lightcone.", "lightcone"] {
            assert_eq!(names(host), own, "{host}");
        }
    }

    /// Some day in 2026.
    const NOW_MS: u64 = 1_780_000_000_000;
}
