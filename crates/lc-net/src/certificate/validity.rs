//! The validity period of certificates.

use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;

use crate::error::Error;

/// The period in which all certificates of a chain are valid, Unix ms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Validity {
    /// Beginning of the period.
    pub begins_ms: u64,
    /// End of the period.
    pub ends_ms: u64,
}

impl Validity {
    pub(crate) fn of_chain(chain: &[CertificateDer<'_>]) -> Result<Validity, Error> {
        let mut all = Validity { begins_ms: 0, ends_ms: u64::MAX };
        for certificate in chain {
            let (_, parsed) = x509_parser::parse_x509_certificate(certificate)
                .map_err(|e| Error::Certificate { what: "read a certificate's expiry time", reason: e.to_string() })?;
            let one = Validity::of_parsed(&parsed);
            all = Validity { begins_ms: all.begins_ms.max(one.begins_ms), ends_ms: all.ends_ms.min(one.ends_ms) };
        }
        Ok(all)
    }

    pub(super) fn of_parsed(certificate: &X509Certificate<'_>) -> Validity {
        // Times before 1970 count as 0.
        let ms = |seconds: i64| u64::try_from(seconds).unwrap_or(0).saturating_mul(1000);
        let validity = certificate.validity();
        Validity { begins_ms: ms(validity.not_before.timestamp()), ends_ms: ms(validity.not_after.timestamp()) }
    }

    /// Why the certificates are not valid at this time, phrased to follow "the certificate"; `None` if they are.
    pub fn trouble(&self, now_ms: u64) -> Option<String> {
        if now_ms > self.ends_ms {
            Some(format!("expired {} ago", span(now_ms - self.ends_ms)))
        } else if now_ms < self.begins_ms {
            Some(format!("is not valid for another {}, according to this node's clock", span(self.begins_ms - now_ms)))
        } else {
            None
        }
    }
}

/// A duration in the largest unit of which it has at least two.
fn span(ms: u64) -> String {
    let seconds = ms / 1000;
    let units = [(24 * 60 * 60, "days"), (60 * 60, "hours"), (60, "minutes")];
    let fitting = units.into_iter().find(|(unit, _)| seconds >= 2 * unit);
    let (unit, name) = fitting.unwrap_or((1, "seconds"));
    format!("{} {name}", seconds / unit)
}

#[cfg(test)]
mod tests {
    use super::Validity;

    const DAY_MS: u64 = 24 * 60 * 60 * 1000;

    #[test]
    fn a_certificate_says_how_long_ago_it_ended_and_nothing_while_it_holds() {
        let validity = Validity { begins_ms: 10 * DAY_MS, ends_ms: 100 * DAY_MS };
        assert_eq!(validity.trouble(50 * DAY_MS), None);
        assert_eq!(validity.trouble(103 * DAY_MS).unwrap(), "expired 3 days ago");
        assert_eq!(validity.trouble(100 * DAY_MS + 90_000).unwrap(), "expired 90 seconds ago");
        assert_eq!(
            validity.trouble(9 * DAY_MS).unwrap(),
            "is not valid for another 24 hours, according to this node's clock"
        );
    }
}
