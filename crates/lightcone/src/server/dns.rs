//! Connects the name server to the node.

use std::sync::Arc;

use lc_dns::{Counts, GeoDatabase, Listener, NameServer};
use lc_node::{Node, Sample};

use super::config::DnsConfig;
use super::metrics::{DNS_QUERIES, DNS_UNLOCATED, FILE_NOT_TAKEN};
use crate::Error;

/// A name server whose geo database is loaded.
pub struct Dns {
    config: DnsConfig,
    geo: Option<Arc<GeoDatabase>>,
    counts: Arc<Counts>,
}

impl Dns {
    /// Reads the geo database. Opens no socket.
    pub fn load(config: &DnsConfig) -> Result<Dns, Error> {
        let geo = config.geo_database.as_deref().map(GeoDatabase::open).transpose()?;
        Ok(Dns { config: config.clone(), geo: geo.map(Arc::new), counts: Arc::default() })
    }

    pub fn bind(&self) -> Result<Listener, Error> {
        Ok(Listener::bind(self.config.listen)?)
    }

    /// Answers queries from the node's route map, and lets `route explain` use the geo database.
    pub fn start(&self, listener: Listener, node: &Arc<Node>) -> Result<(), Error> {
        let DnsConfig { listen, zone, udp_per_second_max, .. } = self.config.clone();
        tracing::info!(%listen, zone = zone.name(), "listening for DNS queries");
        node.set_dns_zone(zone.name());
        if let Some(geo) = &self.geo {
            geo.warn_if_without_places();
        }
        match self.geo.clone() {
            Some(geo) => node.set_locator(Arc::new(move |address| {
                let place = geo.locate(address);
                (place.location, place.country)
            })),
            None => tracing::warn!("dns.geo_database is not set, so DNS answers cannot depend on distance"),
        }
        let (geo, counts) = (self.geo.clone(), self.counts.clone());
        let server = NameServer { zone, geo, routes: node.routes(), udp_per_second_max, counts };
        server.start(listener).map_err(Error::system("start the name server"))
    }

    pub fn samples(&self) -> Vec<Sample> {
        let results = self.counts.results();
        let queries = results.map(|(result, count)| DNS_QUERIES.sample(&[("result", result)], count as f64));
        let outdated = |geo: &GeoDatabase| FILE_NOT_TAKEN.sample(&[("file", "geo_database")], geo.is_outdated().into());
        let unlocated = DNS_UNLOCATED.sample(&[], self.counts.unlocated() as f64);
        self.geo.as_deref().map(outdated).into_iter().chain(queries).chain([unlocated]).collect()
    }
}
