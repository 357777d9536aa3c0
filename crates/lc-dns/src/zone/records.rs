//! The names of the zone and their records.
//!
//! | name | addresses |
//! |---|---|
//! | a service's DNS name | the endpoints of the best region |
//! | the zone itself, unless a service has that name | the database nodes of the best region |
//! | `REGION.` before either | the addresses in that region, whatever its health |
//! | `REGION.ZONE`, if an NS record names it | that region's nodes, even if a service has the zone's name |

use std::net::IpAddr;

use hickory_proto::op::Query;
use hickory_proto::rr::rdata::{A, AAAA, NS, SOA};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use lc_route::{Request, RouteMap, Service, is_within, rank};

use super::{Context, Zone, declared, plain};

/// The result of a lookup.
#[derive(Default)]
pub(super) struct Found {
    pub name_exists: bool,
    pub records: Vec<Record>,
    pub depends_on_client: bool,
}

/// What a name stands for.
struct Target<'a> {
    /// `None` for the database.
    service: Option<&'a str>,
    /// `None` for the best region.
    region: Option<&'a str>,
    ttl_s: u32,
}

impl Zone {
    /// The records of a name, and those of its alias targets in this zone (RFC 1034, section 4.3.2).
    pub(super) fn records(&self, question: &Query, client: IpAddr, context: &Context<'_>) -> Found {
        let mut found = self.records_of_name(question, client, context);
        if matches!(question.query_type, RecordType::CNAME | RecordType::ANY) {
            return found;
        }
        for _ in 0..ALIASES_MAX {
            let Some(RData::CNAME(target)) = found.records.last().map(|record| &record.data) else { break };
            let mut next = question.clone();
            next.name = target.0.clone();
            let is_here = is_within(&plain(&next.name), &self.name);
            let further = is_here.then(|| self.records_of_name(&next, client, context));
            let Some(further) = further.filter(|further| !further.records.is_empty()) else { break };
            found.depends_on_client |= further.depends_on_client;
            found.records.extend(further.records);
        }
        found
    }

    fn records_of_name(&self, question: &Query, client: IpAddr, context: &Context<'_>) -> Found {
        let (name, map) = (plain(&question.name), context.map);
        let Some(target) = self.target(&name, map) else {
            let routed = map.services.values().filter_map(|service| service.dns_name.as_ref());
            let mut names = routed.chain(map.records.iter().map(|record| &record.name));
            // NXDOMAIN would deny the names below this one too (RFC 8020).
            let name_exists = names.any(|other| is_within(other, &name));
            return Found { name_exists, records: declared::answers(question, &name, false, map), ..Found::default() };
        };
        let record = |ttl_s, data| Record::from_rdata(question.name.clone(), ttl_s, data);
        let mut found = Found { name_exists: true, ..Found::default() };
        match question.query_type {
            // RFC 8482 lets a server answer ANY with one set of records.
            RecordType::A | RecordType::AAAA | RecordType::ANY => {
                let wants_v6 = question.query_type == RecordType::AAAA;
                found.depends_on_client = target.region.is_none();
                for address in addresses(&target, wants_v6, client, context) {
                    found.records.push(match address {
                        IpAddr::V4(address) => record(target.ttl_s, RData::A(A(address))),
                        IpAddr::V6(address) => record(target.ttl_s, RData::AAAA(AAAA(address))),
                    });
                }
            }
            RecordType::NS if name == self.name => {
                found.records.extend(self.name_servers(map).into_iter().map(|it| record(NS_TTL_S, RData::NS(NS(it)))));
            }
            RecordType::SOA if name == self.name => found.records.push(self.start_of_authority(map)),
            _ => found.records = declared::answers(question, &name, true, map),
        }
        found
    }

    /// The SOA record. Its TTL is also that of negative answers.
    pub(super) fn start_of_authority(&self, map: &RouteMap) -> Record {
        let primary = self.name_servers(map).into_iter().next().unwrap_or_else(|| self.origin.clone());
        let mailbox = self.origin.prepend_label("hostmaster").unwrap_or_else(|_| self.origin.clone());
        // The three timers are for secondary servers, which this zone cannot have.
        let data = SOA::new(primary, mailbox, map.catalogue_version as u32, 3600, 600, 86_400, NEGATIVE_TTL_S);
        Record::from_rdata(self.origin.clone(), NEGATIVE_TTL_S, RData::SOA(data))
    }

    fn name_servers(&self, map: &RouteMap) -> Vec<Name> {
        if !self.name_servers.is_empty() {
            return self.name_servers.clone();
        }
        map.regions.keys().filter_map(|region| self.origin.prepend_label(region.as_str()).ok()).collect()
    }

    fn target<'a>(&self, name: &'a str, map: &'a RouteMap) -> Option<Target<'a>> {
        let named = |name: &str| match map.services.iter().find(|(_, it)| it.dns_name.as_deref() == Some(name)) {
            Some((service, it)) => Some(Target { service: Some(service), region: None, ttl_s: it.ttl_s }),
            None if name == self.name => Some(Target { service: None, region: None, ttl_s: Service::default().ttl_s }),
            None => None,
        };
        // A region that is added later takes its name from a service, because the NS records depend on it.
        let regional = name.split_once('.').filter(|(region, _)| map.regions.contains_key(*region));
        let is_name_server = || self.name_servers.is_empty() || self.name_servers.iter().any(|it| plain(it) == name);
        if let Some((region, _)) = regional.filter(|(_, parent)| *parent == self.name && is_name_server()) {
            return Some(Target { service: None, region: Some(region), ttl_s: Service::default().ttl_s });
        }
        let regional = regional.and_then(|(region, parent)| Some(Target { region: Some(region), ..named(parent)? }));
        regional.or_else(|| named(name))
    }
}

/// The addresses of one family in the region that the client should use. Both families get the same region, because
/// browsers prefer IPv6 however far away it is. IPv4 chooses that region, because some clients have nothing else.
fn addresses(target: &Target<'_>, wants_v6: bool, client: IpAddr, context: &Context<'_>) -> Vec<IpAddr> {
    let place = (context.locate)(client);
    let request = Request {
        service: target.service,
        address: Some(client),
        location: place.location,
        country: place.country.as_deref(),
        ..Request::default()
    };
    let Ok(ranking) = rank(context.map, &request) else { return Vec::new() };
    let in_region = |region: &str, wants_v6: bool| {
        let endpoints = context.map.endpoints(target.service, region).into_iter().map(|endpoint| endpoint.ip());
        let mut addresses: Vec<IpAddr> =
            endpoints.filter(|it| it.is_ipv6() == wants_v6 && !it.is_unspecified()).collect();
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    };
    let best_with = |v6: bool| ranking.best().map(|choice| choice.region).find(|it| !in_region(it, v6).is_empty());
    let region = match target.region {
        Some(region) => ranking.choices.iter().map(|choice| choice.region).find(|it| *it == region),
        None => best_with(false).or_else(|| best_with(true)),
    };
    region.map(|region| in_region(region, wants_v6)).unwrap_or_default()
}

const NS_TTL_S: u32 = 3600;
/// Short, so that a new service resolves soon.
const NEGATIVE_TTL_S: u32 = 10;
/// The resolver follows a longer chain by itself.
const ALIASES_MAX: usize = 8;
