//! The headers that a proxy must remove or add.

use std::net::IpAddr;

use hyper::HeaderMap;
use hyper::header::{self, HeaderName, HeaderValue};

/// In requests and responses: the region whose application handles the request.
pub(crate) const REGION: HeaderName = HeaderName::from_static("lightcone-region");
/// In requests and responses: the region may lack some of the user's writes.
pub(crate) const SESSION_LOST: HeaderName = HeaderName::from_static("lightcone-session-lost");
pub(crate) const GATEWAY_ERROR: HeaderName = HeaderName::from_static("lightcone-gateway-error");
pub(crate) const HOP: HeaderName = HeaderName::from_static("lightcone-hop");
/// RFC 8586. The gateway adds its service on the way to the application.
pub(crate) const LOOP: HeaderName = HeaderName::from_static("cdn-loop");
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Removes the headers that describe one connection (RFC 9110, section 7.6.1).
pub(crate) fn remove_hop_by_hop(headers: &mut HeaderMap) {
    let is_hop_by_hop = |name: &&HeaderName| {
        let names = ["connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade", "expect"];
        names.contains(&name.as_str())
    };
    let listed = items(headers, &header::CONNECTION).filter(|item| !item.eq_ignore_ascii_case(b"keep-alive"));
    let mut names: Vec<HeaderName> = listed.filter_map(|item| HeaderName::from_bytes(item).ok()).collect();
    names.extend(headers.keys().filter(is_hop_by_hop).cloned());
    // With both headers, the next server could disagree with this one about where the body ends.
    if names.contains(&header::TRANSFER_ENCODING) {
        names.push(header::CONTENT_LENGTH);
    }
    remove_all(headers, names);
}

/// Removes the headers that only a gateway may set, and those with which a client could misstate its origin.
pub(crate) fn remove_reserved(headers: &mut HeaderMap, trusts_forwarded: bool) {
    let is_reserved = |name: &&HeaderName| {
        // WSGI and CGI do not distinguish '_' from '-'.
        let is = |prefix: &str| {
            let normal = name.as_str().bytes().map(|byte| if byte == b'_' { b'-' } else { byte });
            normal.take(prefix.len()).eq(prefix.bytes())
        };
        is("lightcone-region")
            || is("lightcone-session-lost")
            || is("lightcone-gateway-error")
            || !trusts_forwarded && (is("x-forwarded-") || is("x-real-ip") || *name == header::FORWARDED)
    };
    let names: Vec<HeaderName> = headers.keys().filter(is_reserved).cloned().collect();
    remove_all(headers, names);
}

fn remove_all(headers: &mut HeaderMap, names: Vec<HeaderName>) {
    for name in names {
        headers.remove(name);
    }
}

/// Removes one line of a header, and keeps its other lines.
pub(crate) fn remove_line(headers: &mut HeaderMap, name: &HeaderName, line: &HeaderValue) {
    let kept: Vec<_> =
        headers.get_all(name).iter().filter(|it| *it != line).map(|it| (name.clone(), it.clone())).collect();
    headers.remove(name);
    headers.extend(kept);
}

/// Adds the client's address and scheme, unless a trusted proxy has done so.
pub(crate) fn add_forwarded(headers: &mut HeaderMap, address: &HeaderValue, is_tls: bool) {
    headers.entry(FORWARDED_FOR).or_insert_with(|| address.clone());
    headers.entry(FORWARDED_PROTO).or_insert(HeaderValue::from_static(if is_tls { "https" } else { "http" }));
}

/// The address that the nearest proxy saw. Earlier entries come from the client, and prove nothing.
pub(crate) fn forwarded_for(headers: &HeaderMap) -> Option<IpAddr> {
    str::from_utf8(items(headers, &FORWARDED_FOR).last()?).ok()?.parse().ok()
}

pub(crate) fn is_https(headers: &HeaderMap) -> bool {
    has_item(headers, &FORWARDED_PROTO, b"https")
}

/// Other upgrades are not passed on: after `h2c`, a client could send requests that the gateway does not see.
pub(crate) fn is_websocket(headers: &HeaderMap) -> bool {
    has_item(headers, &header::UPGRADE, b"websocket") && has_item(headers, &header::CONNECTION, b"upgrade")
}

pub(crate) fn add_websocket(headers: &mut HeaderMap) {
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
}

/// Whether a comma-separated header has this item.
pub(crate) fn has_item(headers: &HeaderMap, name: &HeaderName, wanted: &[u8]) -> bool {
    items(headers, name).any(|item| item.eq_ignore_ascii_case(wanted))
}

fn items<'a>(headers: &'a HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    headers
        .get_all(name)
        .into_iter()
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b','))
        .map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use hyper::HeaderMap;

    use super::{forwarded_for, remove_hop_by_hop, remove_reserved};

    fn headers(lines: &[(&str, &str)]) -> HeaderMap {
        lines.iter().map(|(name, value)| (name.parse().expect("a name"), value.parse().expect("a value"))).collect()
    }

    #[test]
    fn the_headers_of_a_connection_are_removed() {
        let kept = ("accept", "*/*");
        let framing = [("transfer-encoding", "chunked"), ("content-length", "3")];
        let mut all =
            headers(&[&[("connection", "close, X-A"), ("x-a", "1"), ("upgrade", "h2c"), kept], &framing[..]].concat());
        remove_hop_by_hop(&mut all);
        assert_eq!(all, headers(&[kept]));
    }

    #[test]
    fn only_a_trusted_proxy_may_name_the_client() {
        let forwarded = [("x-forwarded-for", "10.0.0.1, 192.0.2.7"), ("x_forwarded_proto", "https")];
        let mut all = headers(&[&forwarded[..], &[("lightcone_session_lost", "1")]].concat());
        remove_reserved(&mut all, true);
        assert_eq!((forwarded_for(&all), &all), (Some([192, 0, 2, 7].into()), &headers(&forwarded)));
        remove_reserved(&mut all, false);
        assert!(all.is_empty());
    }
}
