//! The header that marks a request as forwarded by another gateway. Such a request is never forwarded again.

use hyper::header::HeaderValue;
use hyper::{Method, Uri};

use crate::refusal::Refusal;
use crate::signer::Signer;

/// The header for one request to the gateway of `region`.
pub(crate) fn sign(signer: &Signer, (method, uri): (&Method, &Uri), region: &str, now_s: u64) -> Option<HeaderValue> {
    HeaderValue::try_from(signer.sign(&context(method, uri), region, &now_s.to_string())).ok()
}

/// Checks that a gateway of this service has recently sent this request to `region`.
pub(crate) fn verify(
    signer: &Signer,
    header: &HeaderValue,
    (method, uri): (&Method, &Uri),
    region: &str,
    now_s: u64,
) -> Result<(), Refusal> {
    let signed = header.to_str().ok().and_then(|text| signer.verify(&context(method, uri), text));
    let is_recent = |sent: &str| sent.parse().is_ok_and(|sent_s| now_s.abs_diff(sent_s) <= AGE_S_MAX);
    match signed {
        Some((target, sent)) if is_recent(sent) && target == region => Ok(()),
        Some((_, sent)) if is_recent(sent) => Err(Refusal::Loop),
        _ => Err(Refusal::BadHop),
    }
}

fn context<'a>(method: &'a Method, uri: &'a Uri) -> [&'a str; 4] {
    ["hop", method.as_str(), uri.path(), uri.query().unwrap_or_default()]
}

/// Limits the replay of a captured header, and tolerates the skew of clocks.
const AGE_S_MAX: u64 = 60;

#[cfg(test)]
mod tests {
    use hyper::{Method, Uri};

    use super::{sign, verify};
    use crate::refusal::Refusal;
    use crate::signer::tests::signer;

    #[test]
    fn a_hop_is_valid_for_one_request_region_and_minute() {
        let (signer, cart, admin) = (signer("shop", "a"), Uri::from_static("/cart"), Uri::from_static("/admin"));
        let header = sign(&signer, (&Method::GET, &cart), "eu", 1000).expect("a header");
        let check = |method, uri, region, now_s| verify(&signer, &header, (&method, uri), region, now_s);
        assert_eq!(check(Method::GET, &cart, "eu", 1060), Ok(()));
        assert_eq!(check(Method::GET, &cart, "eu", 1061), Err(Refusal::BadHop));
        assert_eq!(check(Method::POST, &cart, "eu", 1000), Err(Refusal::BadHop));
        assert_eq!(check(Method::GET, &admin, "eu", 1000), Err(Refusal::BadHop));
        assert_eq!(check(Method::GET, &cart, "us", 1000), Err(Refusal::Loop));
    }
}
