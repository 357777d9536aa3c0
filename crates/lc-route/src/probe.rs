//! Probes of a service's endpoints: what to send, and what a series of results means.

use std::str::FromStr;
use std::time::Duration;

use crate::service::is_dns_name;
use crate::{Error, FULL_WEIGHT};

/// How an endpoint is probed. As text: `tcp`, `/healthz`, `:8080/healthz` or `https://shop.example.org/healthz`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Probe {
    /// The endpoint must accept a connection.
    Tcp,
    /// A `GET` must return a status from 200 to 399.
    Http {
        /// Whether to use TLS. `None` means whichever the endpoint speaks.
        tls: Option<bool>,
        /// The name for the `Host` header and for TLS. The connection always goes to the endpoint's address.
        host: Option<String>,
        /// Replaces the endpoint's port.
        port: Option<u16>,
        /// The path and query.
        path: String,
    },
}

impl FromStr for Probe {
    type Err = Error;

    fn from_str(text: &str) -> Result<Probe, Error> {
        if text == "tcp" {
            return Ok(Probe::Tcp);
        }
        let forms = "/healthz, :8080/healthz, https://HOST/healthz, http://HOST/healthz or tcp";
        let invalid = || Error::Invalid(format!("invalid probe {text:?}; write {forms}"));
        let (tls, rest) = match text.split_once("://") {
            Some((scheme @ ("http" | "https"), rest)) => (Some(scheme == "https"), rest),
            _ => (None, text),
        };
        let is_printable = text.bytes().all(|byte| byte.is_ascii_graphic());
        let (authority, path) = rest.split_at(rest.find('/').filter(|_| is_printable).ok_or_else(invalid)?);
        let (host, port) = authority.split_once(':').map_or((authority, None), |(host, port)| (host, Some(port)));
        let number = |port: &str| port.parse().ok().filter(|port: &u16| *port > 0).ok_or_else(invalid);
        let host = (!host.is_empty()).then(|| host.to_ascii_lowercase());
        if host.as_deref().is_some_and(|host| tls.is_none() || !is_dns_name(host)) {
            return Err(invalid());
        }
        Ok(Probe::Http { tls, host, port: port.map(number).transpose()?, path: path.to_owned() })
    }
}

/// The recent results of one endpoint.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ProbeHistory {
    failures: u32,
    has_worked: bool,
    has_failed: bool,
    /// The first success since the endpoint last counted as failed.
    good_since: Option<Duration>,
}

impl ProbeHistory {
    /// Records the result of a probe.
    pub fn record(&mut self, now: Duration, is_good: bool) {
        if is_good {
            // An endpoint that starts after its service was declared has no failure to recover from.
            self.has_failed &= self.has_worked;
            (self.failures, self.has_worked) = (0, true);
            self.good_since.get_or_insert(now);
            return;
        }
        self.failures = self.failures.saturating_add(1);
        if self.failures >= FAILURES_MAX || self.weight(now) == 0 {
            (self.has_failed, self.good_since) = (true, None);
        }
    }

    /// 0 while the endpoint counts as failed. Afterwards the weight rises to 100 in ten steps.
    pub fn weight(&self, now: Duration) -> u32 {
        if !self.has_failed {
            return FULL_WEIGHT;
        }
        let returning = self.good_since.and_then(|since| now.checked_sub(since + GOOD_FOR));
        returning.map_or(0, |time| (time.as_secs() / STEP_S + 1).min(10) as u32 * 10)
    }
}

const FAILURES_MAX: u32 = 3;
const GOOD_FOR: Duration = Duration::from_secs(10);
const STEP_S: u64 = 6;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Probe, ProbeHistory};

    /// The weight after one probe a second, in which `+` is a success.
    fn weight_after(results: &str) -> u32 {
        let mut history = ProbeHistory::default();
        results.bytes().zip(1..).for_each(|(result, s)| history.record(Duration::from_secs(s), result == b'+'));
        history.weight(Duration::from_secs(results.len() as u64))
    }

    #[test]
    fn three_failures_take_an_endpoint_out_and_traffic_returns_slowly() {
        assert_eq!(["+--", "+--+--", "+---", "---", "---+"].map(weight_after), [100, 100, 0, 0, 100]);
        let recovered = |seconds| weight_after(&format!("+---{}", "+".repeat(seconds)));
        assert_eq!([10, 11, 17, 64, 65].map(recovered), [0, 10, 20, 90, 100]);
        assert_eq!(weight_after("+---+++++-++++++"), 0);
    }

    #[test]
    fn a_probe_cannot_contain_a_line_break() {
        assert_eq!(":81/up".parse(), Ok(Probe::Http { tls: None, host: None, port: Some(81), path: "/up".to_owned() }));
        let (host, path) = (Some("shop.test".to_owned()), "/?to=http://a".to_owned());
        assert_eq!(
            "https://Shop.test/?to=http://a".parse(),
            Ok(Probe::Http { tls: Some(true), host, port: None, path })
        );
        for text in ["healthz", "/a\r\nX: y", "/a b", ":0/", "host/", "ftp://host/", "https://host", "https://a@b/", ""]
        {
            assert!(text.parse::<Probe>().is_err(), "{text}");
        }
    }
}
