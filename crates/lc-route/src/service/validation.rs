//! Checks the declaration of a service.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use crate::{Error, FULL_WEIGHT, Policy, Probe, Service};

impl Service {
    /// Every region that the service names, except in `within`.
    pub fn named_regions(&self) -> impl Iterator<Item = &String> {
        let lost_to = self.lost_to.iter().flat_map(|(region, shares)| shares.keys().chain([region]));
        let keys = self.endpoints.keys().chain(self.gateways.keys()).chain(self.weights.keys());
        keys.chain(&self.order).chain(self.rules.iter().map(|rule| &rule.region)).chain(lost_to)
    }

    /// What is probably a mistake, although gateways and load balancers can work with it.
    pub fn warning(&self) -> Option<String> {
        let ports: BTreeSet<u16> = self.endpoints.values().flatten().map(SocketAddr::port).collect();
        let name = self.dns_name.as_ref().filter(|_| ports.len() > 1)?;
        Some(format!(
            "the endpoints have the ports {ports:?}, but DNS answers have no port, so clients of {name} reach only some \
             of them; give all endpoints the same port"
        ))
    }

    /// Checks everything that does not depend on the cluster.
    ///
    /// # Errors
    /// The first invalid value, or a setting that would have no effect.
    pub fn validate(&self) -> Result<(), Error> {
        let probe = self.probe.as_deref().map(str::parse::<Probe>).transpose()?;
        let is_failover = self.policy == Policy::Failover;
        let rules = [
            (self.dns_name.as_deref().is_none_or(is_dns_name), "the name must be a host name in lower case"),
            (probe.is_none() || !self.endpoints.is_empty(), "a probe needs endpoints"),
            (!is_failover || !self.order.is_empty(), "the failover policy needs an order of regions"),
            (is_failover || self.order.is_empty(), "an order of regions needs the failover policy"),
            (is_unique(&self.order), "the order names a region twice"),
            (self.weights.values().all(|weight| *weight <= FULL_WEIGHT), "a weight must be from 0 to 100"),
            ((1..=3600).contains(&self.ttl_s), "the TTL must be from 1 s to 1 h"),
            (self.lag_ms_max >= 1000, "the lag limit must be at least 1 s, because idle regions lag by less"),
            (self.endpoints.values().all(|all| (1..=8).contains(&all.len())), "a region needs 1 to 8 endpoints"),
            (self.endpoints.values().all(|all| is_unique(all)), "a region has the same endpoint twice"),
        ];
        if let Some((_, rule)) = rules.iter().find(|(holds, _)| !holds) {
            return Err(Error::Invalid((*rule).to_owned()));
        }
        if let Some(endpoint) = self.endpoints.values().flatten().find(|endpoint| !is_routable(**endpoint)) {
            let why = "it needs a port, and an address that is not unspecified, multicast or link-local";
            return Err(Error::Invalid(format!("invalid endpoint {endpoint}: {why}")));
        }
        if let Some(gateway) = self.gateways.values().flatten().find(|gateway| !is_host_and_port(gateway)) {
            return Err(Error::Invalid(format!("invalid gateway address {gateway:?}; write HOST:PORT")));
        }
        if let Some(region) = self.named_regions().find(|region| !self.runs_in(region)) {
            return Err(Error::Invalid(format!("region {region:?} is named, but has no endpoint")));
        }
        for (region, shares) in &self.lost_to {
            if shares.contains_key(region) || shares.values().map(|it| u64::from(*it)).sum::<u64>() != 100 {
                return Err(Error::Invalid(format!("the clients of {region} must go to other regions, 100% in total")));
            }
        }
        Ok(())
    }
}

fn is_unique<T: Ord>(items: &[T]) -> bool {
    items.iter().collect::<BTreeSet<_>>().len() == items.len()
}

pub(crate) fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len()) && label.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

fn is_routable(endpoint: SocketAddr) -> bool {
    let address = endpoint.ip().to_canonical();
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    endpoint.port() > 0 && !address.is_unspecified() && !address.is_multicast() && !is_link_local
}

fn is_host_and_port(text: &str) -> bool {
    let is_named = |(host, port): (&str, &str)| is_dns_name(host) && port.parse::<u16>().is_ok_and(|port| port > 0);
    text.parse().map_or_else(|_| text.rsplit_once(':').is_some_and(is_named), is_routable)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Service;

    #[test]
    fn a_setting_that_cannot_work_is_refused() {
        let endpoints = json!({"eu": ["192.0.2.1:80"]});
        for (service, why) in [
            (json!({"dns_name": "a..b"}), "host name"),
            (json!({"probe": "tcp"}), "needs endpoints"),
            (json!({"policy": "failover"}), "needs an order"),
            (json!({"order": ["eu"]}), "needs the failover policy"),
            (json!({"weights": {"eu": 101}}), "0 to 100"),
            (json!({"endpoints": {"eu": []}}), "1 to 8"),
            (json!({"endpoints": {"eu": ["[fe80::1]:80"]}}), "link-local"),
            (json!({"gateways": {"eu": ["host"]}}), "HOST:PORT"),
            (json!({"endpoints": endpoints, "weights": {"us": 1}}), "has no endpoint"),
            (json!({"lost_to": {"eu": {"us": 70}}}), "100% in total"),
        ] {
            let service: Service = serde_json::from_value(service).expect("a service");
            assert!(service.validate().expect_err(why).to_string().contains(why), "{why}");
        }
        assert_eq!(Service::default().validate(), Ok(()));
    }
}
