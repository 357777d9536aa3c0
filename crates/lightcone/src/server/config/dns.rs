//! The section `[dns]`.

use std::net::SocketAddr;
use std::path::PathBuf;

use lc_dns::Zone;

use super::Error;
use super::reading::Reading;

/// The node's name server.
#[derive(Clone, Debug)]
pub struct DnsConfig {
    /// The address for UDP and TCP.
    pub listen: SocketAddr,
    /// The delegated zone.
    pub zone: Zone,
    /// The MaxMind DB file.
    pub geo_database: Option<PathBuf>,
    /// The limit of UDP responses to one network. 0 means no limit.
    pub udp_per_second_max: u64,
}

pub(super) fn dns(dns: &Reading<'_>) -> Result<Option<DnsConfig>, Error> {
    let (zone, name_servers) = (dns.text_if_any("zone")?, dns.text_if_any("name_servers")?);
    let geo_database = dns.path_if_any("geo_database")?;
    if dns.text_if_any("listen")?.is_none() {
        let given = [
            ("zone", zone.is_some()),
            ("name_servers", name_servers.is_some()),
            ("geo_database", geo_database.is_some()),
        ];
        return given
            .iter()
            .find(|(_, is)| *is)
            .map_or(Ok(None), |(name, _)| Err(dns.together(name, "requires listen")));
    }
    let zone = zone.ok_or_else(|| dns.together("listen", "requires zone, such as \"geo.example.org\""))?;
    Zone::new(&zone, &[]).map_err(|error| dns.together("zone", error.to_string()))?;
    let name_servers = name_servers.iter().flat_map(|list| list.split(',')).map(|name| name.trim().to_owned());
    let zone = Zone::new(&zone, &name_servers.collect::<Vec<_>>());
    Ok(Some(DnsConfig {
        listen: dns.address("listen")?,
        zone: zone.map_err(|error| dns.together("name_servers", error.to_string()))?,
        geo_database,
        udp_per_second_max: dns.whole("udp_per_second_max")?,
    }))
}
