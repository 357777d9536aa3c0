//! A service: an application that runs in several regions, and the policy that routes its users.

mod validation;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub(crate) use self::validation::is_dns_name;
use crate::{Error, Network};

/// The weight of a region that takes all of its clients.
pub const FULL_WEIGHT: u32 = 100;

/// The declaration of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    /// The name that the DNS server answers for, in lower case and without a final dot.
    pub dns_name: Option<String>,
    /// How regions of equal health are ordered.
    pub policy: Policy,
    /// The addresses that users connect to, by region. If there are none, the service is the database in all regions.
    pub endpoints: BTreeMap<String, Vec<SocketAddr>>,
    /// The addresses (`host:port`) at which gateways reach each other, by region.
    pub gateways: BTreeMap<String, Vec<String>>,
    /// The order of the `failover` policy. Regions that are not listed come last.
    pub order: Vec<String>,
    /// Weights from 0 to 100, by region. The default is 100.
    pub weights: BTreeMap<String, u32>,
    /// The regions and jurisdictions that may serve users. Empty means all.
    pub within: Vec<String>,
    /// Clients that go to a fixed region while it is healthy. The first matching rule counts.
    pub rules: Vec<Rule>,
    /// For a region, the percentages of its clients that other regions take when it fails.
    pub lost_to: BTreeMap<String, BTreeMap<String, u32>>,
    /// How endpoints are probed, as the text of a [`crate::Probe`]. `None` means that they are not probed.
    pub probe: Option<String>,
    /// A region whose routing lag is greater is degraded.
    pub lag_ms_max: u64,
    /// The TTL of DNS answers.
    pub ttl_s: u32,
}

/// How regions of equal health are ordered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Policy {
    /// By distance.
    #[default]
    Nearest,
    /// By reported round trips, and by distance where there are none.
    Latency,
    /// In proportion to the weights. Each client keeps its region.
    Weighted,
    /// By a fixed list.
    Failover,
}

/// Sends some clients to one region.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Rule {
    /// The clients.
    pub from: Source,
    /// Their region.
    pub region: String,
}

/// The clients that a rule matches. As text: `DE` or `203.0.113.0/24`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Source {
    /// A country, by its ISO 3166 code in upper case.
    Country(String),
    /// A network.
    Network(Network),
}

impl Default for Service {
    fn default() -> Service {
        Service::DATABASE
    }
}

impl Service {
    /// The defaults, which also route the database itself.
    pub const DATABASE: Service = Service {
        dns_name: None,
        policy: Policy::Nearest,
        endpoints: BTreeMap::new(),
        gateways: BTreeMap::new(),
        order: Vec::new(),
        weights: BTreeMap::new(),
        within: Vec::new(),
        rules: Vec::new(),
        lost_to: BTreeMap::new(),
        probe: None,
        lag_ms_max: crate::health::LAG_MS_MAX,
        ttl_s: 10,
    };

    /// Whether the service runs in `region`.
    pub fn runs_in(&self, region: &str) -> bool {
        self.endpoints.is_empty() || self.endpoints.contains_key(region)
    }

    /// Puts the region `new` in the place of `old`, unless the service has settings for `new` already.
    pub fn rename_region(&mut self, old: &str, new: &str) {
        fn rekey<T>(map: &mut BTreeMap<String, T>, old: &str, new: &str) {
            if let Some(value) = map.remove(old) {
                map.insert(new.to_owned(), value);
            }
        }
        if self.named_regions().any(|region| region == new) {
            return;
        }
        rekey(&mut self.endpoints, old, new);
        rekey(&mut self.gateways, old, new);
        rekey(&mut self.weights, old, new);
        rekey(&mut self.lost_to, old, new);
        self.lost_to.values_mut().for_each(|shares| rekey(shares, old, new));
        let names = self.order.iter_mut().chain(&mut self.within).chain(self.rules.iter_mut().map(|it| &mut it.region));
        names.filter(|name| *name == old).for_each(|name| new.clone_into(name));
    }

    /// Whether `within` permits a region with these jurisdictions.
    pub fn permits<'a>(&self, region: &str, jurisdictions: impl IntoIterator<Item = &'a String>) -> bool {
        self.within.is_empty()
            || self.within.iter().any(|name| name == region)
            || jurisdictions.into_iter().any(|name| self.within.iter().any(|it| it.eq_ignore_ascii_case(name)))
    }
}

impl FromStr for Policy {
    type Err = Error;

    fn from_str(text: &str) -> Result<Policy, Error> {
        let all = [Policy::Nearest, Policy::Latency, Policy::Weighted, Policy::Failover];
        all.into_iter().find(|policy| policy.to_string() == text).ok_or_else(|| {
            Error::Invalid(format!("unknown policy {text:?}; policies: nearest, latency, weighted, failover"))
        })
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Policy::Nearest => "nearest",
            Policy::Latency => "latency",
            Policy::Weighted => "weighted",
            Policy::Failover => "failover",
        })
    }
}

impl FromStr for Source {
    type Err = Error;

    fn from_str(text: &str) -> Result<Source, Error> {
        if text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            return Ok(Source::Country(text.to_ascii_uppercase()));
        }
        text.parse().map(Source::Network).map_err(|_| {
            Error::Invalid(format!("{text:?} is neither a country code such as DE nor a network such as 10.0.0.0/8"))
        })
    }
}

impl TryFrom<String> for Source {
    type Error = Error;

    fn try_from(text: String) -> Result<Source, Error> {
        text.parse()
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Country(code) => f.write_str(code),
            Source::Network(network) => network.fmt(f),
        }
    }
}

impl From<Source> for String {
    fn from(source: Source) -> String {
        source.to_string()
    }
}
