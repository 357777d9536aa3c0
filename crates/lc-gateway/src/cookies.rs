//! The gateway's two cookies.
//!
//! They are separate so that the response to a slow read cannot overwrite the token of a newer write.

use std::sync::Arc;

use hyper::HeaderMap;
use hyper::header::{COOKIE, HeaderValue};

use crate::signer::Signer;
use crate::{CookieSettings, SameSite};

/// Reads and writes the cookies of one service.
pub(crate) struct Cookies {
    affinity_name: String,
    session_name: String,
    attributes: String,
    /// Browsers refuse `SameSite=None` without `Secure`.
    is_always_secure: bool,
    session_lifetime_s: u64,
}

/// The cookies that one connection has presented last. Its next requests in the same second need no verification.
#[derive(Default)]
pub(crate) struct LastRead {
    now_s: u64,
    values: [Option<Vec<u8>>; 2],
    presented: Arc<Presented>,
}

/// The cookies of one request.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct Presented {
    /// The region that served the user recently.
    pub affinity: Option<String>,
    pub session: Session,
    /// How many cookies had an invalid signature.
    pub invalid: u64,
}

/// What the user has written.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) enum Session {
    /// Nothing.
    #[default]
    None,
    /// The writes that this session token covers.
    Token(String),
    /// Writes in this region for which there is no token, so that only this region is known to have them.
    Pinned(String),
    /// Unknown, because the cookie's signature is invalid.
    Invalid,
}

impl Cookies {
    pub(crate) fn new(service: &str, settings: &CookieSettings) -> Cookies {
        let CookieSettings { prefix, path, same_site, .. } = settings;
        let domain = settings.domain.as_ref().map(|domain| format!("; Domain={domain}")).unwrap_or_default();
        Cookies {
            affinity_name: format!("{prefix}-region-{service}"),
            session_name: format!("{prefix}-session-{service}"),
            attributes: format!("; Path={path}; HttpOnly; SameSite={same_site:?}{domain}"),
            is_always_secure: *same_site == SameSite::None,
            session_lifetime_s: settings.session_lifetime.as_secs(),
        }
    }

    pub(crate) fn read(&self, signer: &Signer, headers: &HeaderMap, now_s: u64, last: &mut LastRead) -> Arc<Presented> {
        let values = [find(headers, &self.affinity_name), find(headers, &self.session_name)];
        if last.now_s == now_s && last.values.each_ref().map(|value| value.as_deref()) == values {
            return last.presented.clone();
        }
        let presented = Arc::new(Cookies::verify(signer, values, now_s));
        // A forged cookie can be large.
        if presented.invalid == 0 {
            let values = values.map(|value| value.map(<[u8]>::to_vec));
            *last = LastRead { now_s, values, presented: presented.clone() };
        }
        presented
    }

    fn verify<'a>(signer: &Signer, [affinity, session]: [Option<&'a [u8]>; 2], now_s: u64) -> Presented {
        let mut presented = Presented::default();
        let verified = |value: Option<&'a [u8]>, purpose| {
            Some(str::from_utf8(value?).ok().and_then(|text| signer.verify(&[purpose], text)))
        };
        match verified(affinity, AFFINITY) {
            Some(Some((region, expiry))) if expiry.parse().is_ok_and(|expiry_s: u64| now_s < expiry_s) => {
                presented.affinity = Some(region.to_owned());
            }
            Some(None) => presented.invalid += 1,
            _ => {}
        }
        presented.session = match verified(session, SESSION) {
            Some(Some((region, ""))) => Session::Pinned(region.to_owned()),
            Some(Some((_, token))) => Session::Token(token.to_owned()),
            Some(None) => Session::Invalid,
            None => Session::None,
        };
        presented.invalid += u64::from(presented.session == Session::Invalid);
        presented
    }

    /// A `Set-Cookie` value that keeps the user in `region` for `lifetime_s`.
    pub(crate) fn affinity(
        &self,
        signer: &Signer,
        region: &str,
        (now_s, lifetime_s): (u64, u64),
        is_https: bool,
    ) -> Option<HeaderValue> {
        let value = signer.sign(&[AFFINITY], region, &(now_s + lifetime_s).to_string());
        self.set(&self.affinity_name, &value, lifetime_s, is_https)
    }

    /// A `Set-Cookie` value with a session token. Without a token, it pins the user to `region` for a short time.
    pub(crate) fn session(
        &self,
        signer: &Signer,
        region: &str,
        token: Option<&str>,
        is_https: bool,
    ) -> Option<HeaderValue> {
        let lifetime_s = if token.is_some() { self.session_lifetime_s } else { PIN_LIFETIME_S };
        self.set(&self.session_name, &signer.sign(&[SESSION], region, token.unwrap_or_default()), lifetime_s, is_https)
    }

    fn set(&self, name: &str, value: &str, lifetime_s: u64, is_https: bool) -> Option<HeaderValue> {
        let secure = if is_https || self.is_always_secure { "; Secure" } else { "" };
        let parts = [name, "=", value, "; Max-Age=", &lifetime_s.to_string(), &self.attributes, secure];
        HeaderValue::try_from(parts.concat()).ok()
    }
}

/// The value of the first cookie with this name. Other cookies of the request need not be ASCII.
pub(crate) fn find<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a [u8]> {
    let mut pairs = headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs.find_map(|pair| pair.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="))
}

/// Browsers keep cookies of up to 4,096 bytes, with their name and attributes.
pub(crate) const TOKEN_BYTES_MAX: usize = 3500;
/// Far longer than replication usually takes.
const PIN_LIFETIME_S: u64 = 60;
const AFFINITY: &str = "affinity";
const SESSION: &str = "session";

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hyper::HeaderMap;
    use hyper::header::{COOKIE, HeaderValue};

    use super::{Cookies, LastRead, Presented, Session};
    use crate::signer::tests::signer;
    use crate::{CookieSettings, SameSite};

    fn cookies(domain: Option<&str>) -> Cookies {
        let settings = CookieSettings {
            prefix: "lightcone".to_owned(),
            domain: domain.map(str::to_owned),
            path: "/".to_owned(),
            same_site: SameSite::Lax,
            session_lifetime: Duration::from_secs(60),
        };
        Cookies::new("shop", &settings)
    }

    /// The connection has just presented the unchanged cookie, at the time 100.
    fn returned(set_cookie: Option<HeaderValue>, change: fn(&str) -> String, now_s: u64) -> Presented {
        let set_cookie = set_cookie.expect("a header");
        let pair = set_cookie.to_str().expect("ASCII").split(';').next().expect("a pair");
        let mut last = LastRead::default();
        let mut read = |pair: &str, now_s| {
            let line = HeaderValue::from_bytes(format!("name=Zoë; {pair}; x=1").as_bytes()).expect("a header");
            cookies(None).read(&signer("shop", "a"), &HeaderMap::from_iter([(COOKIE, line)]), now_s, &mut last)
        };
        read(pair, 100);
        Presented::clone(&read(&change(pair), now_s))
    }

    #[test]
    fn affinity_expires_and_cannot_be_edited() {
        let set = || cookies(None).affinity(&signer("shop", "a"), "eu", (100, 10), false);
        assert_eq!(returned(set(), str::to_owned, 109).affinity.as_deref(), Some("eu"));
        assert_eq!(returned(set(), str::to_owned, 110), Presented::default());
        let edited = returned(set(), |pair| pair.replace("=eu", "=us"), 100);
        assert_eq!(edited, Presented { invalid: 1, ..Presented::default() });
        assert_eq!(returned(set(), |pair| pair.replace("-region-", "-session-"), 100).session, Session::Invalid);
    }

    #[test]
    fn a_session_has_a_token_or_a_region() {
        let set = |token| cookies(Some("shop.test")).session(&signer("shop", "a"), "eu", token, true);
        assert_eq!(returned(set(Some("AQ-_")), str::to_owned, 0).session, Session::Token("AQ-_".to_owned()));
        assert_eq!(returned(set(None), str::to_owned, 0).session, Session::Pinned("eu".to_owned()));
        assert!(set(None).expect("a header").as_bytes().ends_with(b"HttpOnly; SameSite=Lax; Domain=shop.test; Secure"));
    }
}
