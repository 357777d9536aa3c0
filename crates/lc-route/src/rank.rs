//! Orders the regions for one request.
//!
//! 1. Regions that the key's placement or the service forbids are removed. This is never relaxed.
//! 2. Better health comes first, so a request has an answer even if no region is healthy. Where the service is down, the
//!    health of the region itself takes precedence: failing probes may be wrong, but a dead region serves nobody.
//! 3. At equal health, the primary of a written key comes first, then the client's affinity region.
//! 4. The rest follows the service's rules, weights and policy.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::{Error, FULL_WEIGHT, Health, Location, Network, Policy, RegionRoute, RouteMap, Service, Source};

/// What is known about a request. Every field is optional.
#[derive(Clone, Copy, Debug, Default)]
pub struct Request<'a> {
    /// The service. `None` routes to the database, by the `nearest` policy.
    pub service: Option<&'a str>,
    /// The client's address, for rules, reported latencies and weights.
    pub address: Option<IpAddr>,
    /// The client's location. Without one, `nearest` and `latency` order by weight.
    pub location: Option<Location>,
    /// The client's country, as an ISO 3166 code.
    pub country: Option<&'a str>,
    /// The region at which the request arrived. It stands in for an unknown `location`.
    pub near: Option<&'a str>,
    /// Identifies the client for weights in place of its network, such as a cookie.
    pub identity: Option<&'a [u8]>,
    /// Round trips in ms that the client has measured itself. They replace distances and reported latencies.
    pub rtt_ms: &'a [(&'a str, f64)],
    /// The key that the request is about.
    pub key: Option<&'a [u8]>,
    /// Whether the request writes `key`, and so prefers its primary.
    pub write: bool,
    /// The region that served the client before.
    pub affinity: Option<&'a str>,
}

/// The result of [`rank`].
#[derive(Clone, PartialEq, Debug)]
pub struct Ranking<'a> {
    /// The permitted regions, best first. Empty only if every region is forbidden.
    pub choices: Vec<Choice<'a>>,
    /// The forbidden regions.
    pub excluded: Vec<(&'a str, Excluded<'a>)>,
}

/// A permitted region.
#[derive(Clone, PartialEq, Debug)]
pub struct Choice<'a> {
    /// The region's name.
    pub region: &'a str,
    /// The health of the service in this region.
    pub health: Health,
    /// The health of the region itself, whatever the service's probes say.
    pub region_health: Health,
    /// The product of the region's and the service's weights, from 0 to 1.
    pub share: f64,
    /// What placed the region among those of equal health.
    pub reason: Reason<'a>,
}

/// What placed a region among those of equal health.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Reason<'a> {
    /// The region has the key's primary.
    Primary,
    /// The region served the client before.
    Affinity,
    /// The region takes this client from the named region, which has failed.
    LostTo(&'a str),
    /// A rule of the service matches the client.
    Rule(&'a Source),
    /// The request arrived at this region.
    Local,
    /// The distance in km.
    Distance(f64),
    /// The measured round trip in ms.
    Latency(f64),
    /// The weighted hash of the client.
    Weighted,
    /// The weighted hash, because the location of the client or of the region is unknown.
    UnknownLocation,
    /// The position in the failover list, from 1. `None` if the region is not listed.
    Failover(Option<usize>),
    /// The region's weight is too low to include this client.
    Shed,
}

/// Why a region is forbidden.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Excluded<'a> {
    /// The region does not hold the named table.
    Placement(&'a str),
    /// The service's `within` does not include the region.
    Within,
    /// The service has no endpoint in the region.
    NoEndpoint,
}

impl Choice<'_> {
    /// Orders regions before any preference does. Lower is better.
    fn standing(&self) -> (Health, Health) {
        (self.health, if self.health == Health::Down { self.region_health } else { self.health })
    }
}

impl<'a> Ranking<'a> {
    /// The region that should serve the request.
    pub fn first(&self) -> Option<&'a str> {
        self.choices.first().map(|choice| choice.region)
    }

    /// The regions that should get traffic: those of the best health, without those of weight 0 if others remain.
    pub fn best(&self) -> impl Iterator<Item = &Choice<'a>> {
        let best = self.choices.first().map(Choice::standing);
        let class = self.choices.iter().filter(move |choice| Some(choice.standing()) == best);
        let all_zero = class.clone().all(|choice| choice.share == 0.0);
        class.filter(move |choice| all_zero || choice.share > 0.0)
    }
}

/// Orders the regions for a request.
///
/// # Errors
/// The request names a service that the map does not have.
pub fn rank<'a>(map: &'a RouteMap, request: &Request<'_>) -> Result<Ranking<'a>, Error> {
    static DATABASE: Service = Service::DATABASE;
    let service = match request.service {
        Some(name) => map.services.get(name).ok_or_else(|| Error::UnknownService(name.to_owned()))?,
        None => &DATABASE,
    };
    let table = request.key.and_then(|key| map.table_of(key));
    let client = Client::new(map, service, request);
    let (mut scored, mut excluded) = (Vec::with_capacity(map.regions.len()), Vec::new());
    for (name, region) in &map.regions {
        match table {
            Some((table, route)) if !route.is_held_in(name) => excluded.push((&**name, Excluded::Placement(table))),
            _ if !service.permits(name, &region.jurisdictions) => excluded.push((name, Excluded::Within)),
            _ if !service.runs_in(name) => excluded.push((name, Excluded::NoEndpoint)),
            _ => scored.push(client.score(name, region)),
        }
    }
    // The sorts are stable, and the regions start in the order of their names.
    scored.sort_by(|a, b| a.tier.cmp(&b.tier).then(a.cost.total_cmp(&b.cost)));
    client.apply_lost_to(&mut scored);
    let primary = request.key.filter(|_| request.write).and_then(|key| table?.1.primary(key));
    for Scored { choice, tier, .. } in &mut scored {
        if primary == Some(choice.region) {
            (*tier, choice.reason) = (Tier::Primary, Reason::Primary);
        } else if request.affinity == Some(choice.region) && choice.share > 0.0 {
            (*tier, choice.reason) = (Tier::Affinity, Reason::Affinity);
        }
    }
    scored.sort_by_key(|scored| (scored.choice.standing(), scored.tier));
    Ok(Ranking { choices: scored.into_iter().map(|scored| scored.choice).collect(), excluded })
}

/// The groups of regions of equal health, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Tier {
    Primary,
    Affinity,
    LostTo,
    Rule,
    Policy,
    Unplaced,
    Shed,
    ZeroWeight,
}

struct Scored<'a> {
    choice: Choice<'a>,
    tier: Tier,
    /// Orders the regions of one tier. Lower is better.
    cost: f64,
}

/// The parts of a request that are the same for every region.
struct Client<'a, 'r> {
    service: &'a Service,
    request: &'r Request<'r>,
    hash: u64,
    location: Option<Location>,
    reported: Option<&'a BTreeMap<String, u32>>,
    rule: Option<&'a crate::Rule>,
    /// Whether the request starts in the region that measured the map's round trips.
    is_at_observer: bool,
}

impl<'a, 'r> Client<'a, 'r> {
    fn new(map: &'a RouteMap, service: &'a Service, request: &'r Request<'r>) -> Client<'a, 'r> {
        let hash = match (request.identity, request.address.map(|address| Network::of_client(address).address())) {
            (Some(identity), _) => xxh3_64(identity),
            (None, Some(IpAddr::V4(network))) => xxh3_64(&network.octets()),
            (None, Some(IpAddr::V6(network))) => xxh3_64(&network.octets()),
            (None, None) => 0,
        };
        let arrived_at = || map.regions.get(request.near?)?.location;
        let rule = service.rules.iter().find(|rule| match &rule.from {
            Source::Country(code) => request.country.is_some_and(|country| country.eq_ignore_ascii_case(code)),
            Source::Network(network) => request.address.is_some_and(|address| network.contains(address)),
        });
        let reported =
            request.address.filter(|_| service.policy == Policy::Latency).and_then(|it| map.latencies_of(it));
        let location = request.location.filter(|location| location.is_valid()).or_else(arrived_at);
        let is_at_observer = request.location.is_none() && request.near == Some(map.region.as_str());
        Client { service, request, hash, location, reported, rule, is_at_observer }
    }

    fn score(&self, name: &'a str, region: &'a RegionRoute) -> Scored<'a> {
        let probed = self.request.service.and_then(|service| region.services.get(service)).map(|it| it.weight);
        let weights = [Some(region.weight), self.service.weights.get(name).copied(), probed];
        let share: f64 =
            weights.into_iter().flatten().map(|it| f64::from(it.min(FULL_WEIGHT)) / f64::from(FULL_WEIGHT)).product();
        let (mut tier, cost, mut reason) = self.by_policy(name, region, share);
        if let Some(rule) = self.rule.filter(|rule| rule.region == name) {
            (tier, reason) = (Tier::Rule, Reason::Rule(&rule.from));
        }
        // The weighted hash has already taken the weight into account.
        let is_hashed = matches!(reason, Reason::Weighted | Reason::UnknownLocation);
        if share == 0.0 {
            (tier, reason) = (Tier::ZeroWeight, Reason::Shed);
        } else if !is_hashed && self.draw(name, SHED) > share {
            (tier, reason) = (Tier::Shed, Reason::Shed);
        }
        let health = region.health_of(self.request.service).0;
        Scored { choice: Choice { region: name, health, region_health: region.health, share, reason }, tier, cost }
    }

    fn by_policy(&self, name: &str, region: &RegionRoute, share: f64) -> (Tier, f64, Reason<'a>) {
        let hashed = || self.rendezvous(name, share);
        match self.service.policy {
            Policy::Weighted => (Tier::Policy, hashed(), Reason::Weighted),
            Policy::Failover => {
                let position = self.service.order.iter().position(|listed| listed == name).map(|index| index + 1);
                (Tier::Policy, position.map_or(f64::INFINITY, |it| it as f64), Reason::Failover(position))
            }
            Policy::Nearest | Policy::Latency => {
                let measured = self.request.rtt_ms.iter().find(|(region, _)| *region == name).map(|(_, ms)| *ms);
                let reported = || self.reported?.get(name).map(|ms| f64::from(*ms));
                if let Some(ms) = measured.or_else(reported) {
                    return (Tier::Policy, ms, Reason::Latency(ms));
                }
                if self.request.location.is_none() && self.request.near == Some(name) {
                    return (Tier::Policy, -1.0, Reason::Local);
                }
                let km = self.location.zip(region.location).map(|(client, region)| client.distance_km(region));
                // A link that is faster than light joins nodes that only pretend to be apart, as in a dev cluster.
                let is_possible = |ms: &f64| self.is_at_observer && *ms >= km.unwrap_or(0.0) * FIBRE_RTT_MS_PER_KM;
                if let Some(ms) = region.rtt_ms.map(f64::from).filter(is_possible) {
                    return (Tier::Policy, ms, Reason::Latency(ms));
                }
                match km {
                    Some(km) => (Tier::Policy, km * RTT_MS_PER_KM, Reason::Distance(km)),
                    None => (Tier::Unplaced, hashed(), Reason::UnknownLocation),
                }
            }
        }
    }

    /// If the client's usual region has failed, promotes the region that `lost_to` gives this client.
    fn apply_lost_to(&self, scored: &mut [Scored<'a>]) {
        let Some(best) = scored.iter().map(|scored| scored.choice.standing()).min() else { return };
        let usual = scored[0].choice.region;
        let Some(shares) = self.service.lost_to.get(usual).filter(|_| scored[0].choice.standing() > best) else {
            return;
        };
        let candidates = scored.iter_mut().filter(|it| it.choice.standing() == best && it.tier < Tier::Shed);
        let costs = candidates.filter_map(|it| {
            let percent = shares.get(it.choice.region).filter(|percent| **percent > 0)?;
            Some((-self.draw(it.choice.region, LOST_TO).ln() / f64::from(*percent), it))
        });
        if let Some((_, chosen)) = costs.min_by(|a, b| a.0.total_cmp(&b.0)) {
            (chosen.tier, chosen.choice.reason) = (Tier::LostTo, Reason::LostTo(usual));
        }
    }

    /// Weighted rendezvous hashing: a region has the lowest cost for a share of clients in proportion to its weight.
    fn rendezvous(&self, region: &str, weight: f64) -> f64 {
        -self.draw(region, RENDEZVOUS).ln() / weight
    }

    /// A number between 0 and 1, both excluded, that is fixed for this client, region and purpose.
    fn draw(&self, region: &str, purpose: u64) -> f64 {
        let bits = xxh3_64_with_seed(region.as_bytes(), self.hash.wrapping_add(purpose)) >> 12;
        (bits as f64 + 0.5) / (1u64 << 52) as f64
    }
}

impl fmt::Display for Reason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Primary => f.write_str("has the key's primary"),
            Reason::Affinity => f.write_str("served this client before"),
            Reason::LostTo(region) => write!(f, "takes this client from {region}"),
            Reason::Rule(source) => write!(f, "rule for {source}"),
            Reason::Local => f.write_str("the request arrived here"),
            Reason::Distance(km) => write!(f, "{km:.0} km away, about {:.0} ms", km * RTT_MS_PER_KM),
            Reason::Latency(ms) => write!(f, "measured round trip of {ms:.0} ms"),
            Reason::Weighted => f.write_str("by weight"),
            Reason::UnknownLocation => f.write_str("by weight, because a location is unknown"),
            Reason::Failover(Some(position)) => write!(f, "number {position} in the failover order"),
            Reason::Failover(None) => f.write_str("not in the failover order"),
            Reason::Shed => f.write_str("its weight excludes this client"),
        }
    }
}

impl fmt::Display for Excluded<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Excluded::Placement(table) => write!(f, "does not hold table {table}"),
            Excluded::Within => f.write_str("outside the service's --within"),
            Excluded::NoEndpoint => f.write_str("has no endpoint of the service"),
        }
    }
}

/// Light in fibre, there and back.
const FIBRE_RTT_MS_PER_KM: f64 = 0.01;
/// Real paths are about half as long again as the distance.
const RTT_MS_PER_KM: f64 = 0.015;
const RENDEZVOUS: u64 = 0;
const SHED: u64 = 0x9e37_79b9_7f4a_7c15;
const LOST_TO: u64 = 0x3c6e_f372_fe94_f82a;

#[cfg(test)]
mod tests;
