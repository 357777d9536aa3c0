//! The headers that a proxy must remove or add.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{self, HeaderName, HeaderValue};
use hyper::{HeaderMap, Uri, Version};

/// In requests and responses: the region whose application handles the request.
pub(crate) const REGION: HeaderName = HeaderName::from_static("lightcone-region");
/// In requests and responses: the region may lack some of the user's writes.
pub(crate) const SESSION_LOST: HeaderName = HeaderName::from_static("lightcone-session-lost");
/// In responses of the application: the request has written, although its method is safe.
const WROTE: HeaderName = HeaderName::from_static("lightcone-wrote");
pub(crate) const GATEWAY_ERROR: HeaderName = HeaderName::from_static("lightcone-gateway-error");
pub(crate) const HOP: HeaderName = HeaderName::from_static("lightcone-hop");
/// RFC 8586. The gateway adds its service on the way to the application.
pub(crate) const LOOP: HeaderName = HeaderName::from_static("cdn-loop");
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const HOP_BY_HOP: [&str; 7] =
    ["connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade", "expect"];

/// Removes the headers that describe one connection (RFC 9110, section 7.6.1).
pub(crate) fn remove_hop_by_hop(headers: &mut HeaderMap) {
    let mut is_present = [false; HOP_BY_HOP.len()];
    for name in headers.keys() {
        if let Some(at) = HOP_BY_HOP.iter().position(|known| *known == name.as_str()) {
            is_present[at] = true;
        }
    }
    if !is_present.contains(&true) {
        return;
    }
    let listed = items(headers, &header::CONNECTION).filter(|item| !item.eq_ignore_ascii_case(b"keep-alive"));
    let listed: Vec<HeaderName> = listed.filter_map(|item| HeaderName::from_bytes(item).ok()).collect();
    // With both headers, the next server could disagree with this one about where the body ends.
    if headers.contains_key(header::TRANSFER_ENCODING) {
        headers.remove(header::CONTENT_LENGTH);
    }
    for name in listed {
        headers.remove(name);
    }
    for (name, _) in HOP_BY_HOP.into_iter().zip(is_present).filter(|(_, is_present)| *is_present) {
        headers.remove(name);
    }
}

/// Removes the headers that only a gateway may set, and those with which a client could misstate its origin.
pub(crate) fn remove_reserved(headers: &mut HeaderMap, trusts_forwarded: bool) {
    let is_reserved = |name: &&HeaderName| {
        if !matches!(name.as_str().as_bytes().first(), Some(b'l' | b'x' | b'f')) {
            return false;
        }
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

/// The value for the one `Host` header of a request. `None` if the request is invalid (RFC 9112, section 3.2).
pub(crate) fn host(headers: &HeaderMap, uri: &Uri, version: Version) -> Option<HeaderValue> {
    let mut lines = headers.get_all(header::HOST).iter();
    let host = match (lines.next(), uri.authority()) {
        (None, _) if version == Version::HTTP_11 => return None,
        (_, Some(authority)) => HeaderValue::from_str(authority.as_str().rsplit('@').next()?).ok()?,
        (Some(line), None) => line.clone(),
        // HTTP/1.0 does not require the header, but the destination gets HTTP/1.1.
        (None, None) if version == Version::HTTP_10 => HeaderValue::from_static("localhost"),
        (None, None) => return None,
    };
    let is_allowed = |byte: &u8| byte.is_ascii_graphic() && !matches!(byte, b'/' | b'\\' | b'?' | b'#' | b'@');
    (lines.next().is_none() && host.as_bytes().iter().all(is_allowed)).then_some(host)
}

/// Whether the body has no transfer coding but `chunked`, the only one that the gateway decodes.
pub(crate) fn has_plain_framing(headers: &HeaderMap) -> bool {
    let mut codings = items(headers, &header::TRANSFER_ENCODING);
    codings.next().is_none_or(|first| first.eq_ignore_ascii_case(b"chunked")) && codings.next().is_none()
}

/// States where the body of a request ends, whatever its method and whatever the client has stated.
pub(crate) fn set_framing(headers: &mut HeaderMap, length: Option<u64>) {
    match length {
        Some(0) if !headers.contains_key(header::CONTENT_LENGTH) => {}
        Some(length) => {
            headers.insert(header::CONTENT_LENGTH, HeaderValue::from(length));
        }
        None => {
            headers.remove(header::CONTENT_LENGTH);
            headers.insert(header::TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
    }
}

/// HTTP/2 has a line for each cookie, but HTTP/1.1 allows only one (RFC 9113, section 8.2.3).
pub(crate) fn join_cookies(headers: &mut HeaderMap) {
    let lines: Vec<&[u8]> = headers.get_all(header::COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if lines.len() > 1
        && let Ok(joined) = HeaderValue::from_bytes(&lines.join(&b"; "[..]))
    {
        headers.insert(header::COOKIE, joined);
    }
}

/// Names this gateway, and the protocol with which it received the request (RFC 9110, section 7.6.3).
pub(crate) fn add_via(headers: &mut HeaderMap, version: Version) {
    let line = match version {
        Version::HTTP_10 => "1.0 lightcone",
        Version::HTTP_2 => "2 lightcone",
        _ => "1.1 lightcone",
    };
    headers.append(header::VIA, HeaderValue::from_static(line));
}

/// Whether a response shows that its request has written. The application says so with a header, which is removed, or
/// it redirects and sets a cookie, as a login does.
pub(crate) fn take_write_mark(headers: &mut HeaderMap) -> bool {
    headers.remove(WROTE).is_some()
        || headers.contains_key(header::LOCATION) && headers.contains_key(header::SET_COOKIE)
}

/// Whether a response consists of server-sent events, and so may never end.
pub(crate) fn is_event_stream(headers: &HeaderMap) -> bool {
    headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"))
}

/// Adds the client's address and scheme, unless a trusted proxy has done so.
pub(crate) fn add_forwarded(headers: &mut HeaderMap, address: &HeaderValue, is_tls: bool) {
    headers.entry(FORWARDED_FOR).or_insert_with(|| address.clone());
    headers.entry(FORWARDED_PROTO).or_insert(HeaderValue::from_static(if is_tls { "https" } else { "http" }));
}

/// The address that the outermost trusted proxy saw, if the proxies have appended this many. Earlier entries come from
/// the client, and prove nothing. Some load balancers add the port.
pub(crate) fn forwarded_for(headers: &HeaderMap, appended: usize) -> Option<IpAddr> {
    let all = || items(headers, &FORWARDED_FOR);
    let text = str::from_utf8(all().nth(all().count().saturating_sub(appended))?).ok()?;
    let address = text.trim_matches(['[', ']']).parse().or_else(|_| text.parse().map(|it: SocketAddr| it.ip()));
    address.ok().map(|address: IpAddr| address.to_canonical())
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
    use hyper::{HeaderMap, Version};

    use super::{
        forwarded_for, has_plain_framing, host, join_cookies, remove_hop_by_hop, remove_reserved, set_framing,
    };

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
    fn a_request_has_one_valid_host() {
        let of = |lines: &[(&str, &str)], uri: &str, version| host(&headers(lines), &uri.parse().expect(uri), version);
        let shop = ("host", "shop.test:80");
        assert_eq!(of(&[shop], "/", Version::HTTP_11).expect("valid"), "shop.test:80");
        assert_eq!(of(&[], "https://me@blog.test/", Version::HTTP_2).expect("valid"), "blog.test");
        assert_eq!(of(&[], "/", Version::HTTP_10).expect("valid"), "localhost");
        assert_eq!(of(&[], "/", Version::HTTP_11), None);
        assert_eq!(of(&[shop, shop], "http://shop.test/", Version::HTTP_11), None);
        assert_eq!(of(&[("host", "shop.test/admin")], "/", Version::HTTP_11), None);
    }

    #[test]
    fn the_framing_follows_the_body() {
        let chunked = ("transfer-encoding", "chunked");
        for (length, expected) in [(None, chunked), (Some(0), ("content-length", "0"))] {
            let mut all = headers(&[("content-length", "0"), ("content-length", "5")]);
            set_framing(&mut all, length);
            assert_eq!(all, headers(&[expected]));
        }
        assert!(has_plain_framing(&headers(&[])) && has_plain_framing(&headers(&[chunked])));
        assert!(!has_plain_framing(&headers(&[("transfer-encoding", "gzip, chunked")])));
        assert!(!has_plain_framing(&headers(&[chunked, chunked])));
    }

    #[test]
    fn the_cookies_of_http2_become_one_line() {
        let mut all = headers(&[("cookie", "a=1"), ("cookie", "b=2")]);
        join_cookies(&mut all);
        assert_eq!(all, headers(&[("cookie", "a=1; b=2")]));
    }

    #[test]
    fn the_user_is_found_behind_each_load_balancer() {
        for (value, appended, user) in [
            ("10.0.0.1,192.0.2.7,198.51.100.1", 2, "192.0.2.7"),
            ("10.0.0.1, 192.0.2.7:50123", 1, "192.0.2.7"),
            ("[2001:db8::7]:50123", 1, "2001:db8::7"),
            ("2001:db8::7", 2, "2001:db8::7"),
            ("192.0.2.7, unknown", 1, ""),
        ] {
            assert_eq!(forwarded_for(&headers(&[("x-forwarded-for", value)]), appended), user.parse().ok(), "{value}");
        }
    }

    #[test]
    fn only_a_trusted_proxy_may_name_the_client() {
        let forwarded = [("x-forwarded-for", "10.0.0.1, 192.0.2.7"), ("x_forwarded_proto", "https")];
        let mut all = headers(&[&forwarded[..], &[("lightcone_session_lost", "1")]].concat());
        remove_reserved(&mut all, true);
        assert_eq!((forwarded_for(&all, 1), &all), (Some([192, 0, 2, 7].into()), &headers(&forwarded)));
        remove_reserved(&mut all, false);
        assert!(all.is_empty());
    }
}
