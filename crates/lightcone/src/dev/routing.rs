//! The options of `lightcone dev` that add name servers, gateways and an edge.

use std::fmt::Write;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::Args;
use lc_dns::{GeoDatabase, SAMPLE_CITIES, sample_database};

use crate::Error;

/// The routing options of `lightcone dev`.
#[derive(Args, Clone, Debug)]
pub struct RoutingOptions {
    /// Run a name server for the zone lightcone.test on each node.
    #[arg(long)]
    pub dns: bool,
    /// First DNS port. Region k, counted from 0, listens on this port + k.
    #[arg(long, value_name = "PORT", default_value_t = 5301, requires = "dns")]
    pub dns_base: u16,
    /// A geo database in the MaxMind DB format. Default: a sample with five cities.
    #[arg(long, value_name = "FILE", requires = "dns")]
    pub geo_database: Option<PathBuf>,
    /// Run a gateway in each region in front of your application, as the service `app`. Give one address for each
    /// region, in the order of --regions, or one for all.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub app: Vec<lc_gateway::Address>,
    /// The application's health check: an HTTP path, or tcp.
    #[arg(long, value_name = "PATH", default_value = "tcp", requires = "app")]
    pub probe: String,
    /// The gateways' port. Region k, counted from 1, listens on 127.0.1.k.
    #[arg(long, value_name = "PORT", default_value_t = 8080, requires = "app")]
    pub gateway_port: u16,
    /// An option for `lightcone gateway`, as in --gateway-option=--strict. May be repeated.
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true, requires = "app")]
    pub gateway_option: Vec<String>,
    /// Run an edge cache at the place of this region, with the latency from there to the cluster's regions.
    #[arg(long, value_name = "NAME")]
    pub edge: Option<String>,
    /// The edge's Redis port.
    #[arg(long, value_name = "PORT", default_value_t = 7000, requires = "edge")]
    pub edge_port: u16,
    /// An option for `lightcone edge`, as in --edge-option=--serve-stale. May be repeated.
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true, requires = "edge")]
    pub edge_option: Vec<String>,
}

impl RoutingOptions {
    /// Checks the options, and writes the sample geo database if it is needed.
    pub fn prepare(&mut self, regions: usize, directory: &Path) -> Result<(), Error> {
        if self.app.len() > 1 && self.app.len() != regions {
            let given = self.app.len();
            return Err(Error::Usage(format!("--app: {given} addresses for {regions} regions; give 1 or {regions}")));
        }
        self.edge.as_deref().map(lc_plan::Place::of_region).transpose()?;
        if let Some(path) = &mut self.geo_database {
            GeoDatabase::open(path)?;
            *path = std::path::absolute(&path).map_err(Error::system("find the geo database"))?;
        } else if self.dns {
            let path = directory.join(SAMPLE_FILE);
            fs::write(&path, sample_database()).map_err(Error::system(format!("write {}", path.display())))?;
        }
        Ok(())
    }

    /// The section `[dns]` for the node whose ports are `offset` above the base ports.
    pub fn dns_toml(&self, offset: u16) -> String {
        if !self.dns {
            return String::new();
        }
        let geo = self.geo_database.as_ref().map_or(format!("../{SAMPLE_FILE}"), |path| path.display().to_string());
        let (port, geo) = (u32::from(self.dns_base) + u32::from(offset), toml::Value::from(geo));
        format!("\n[dns]\nlisten = \"127.0.0.1:{port}\"\nzone = \"{ZONE}\"\ngeo_database = {geo}\n")
    }

    /// The gateway of the region at this position. DNS answers have no port, so each region has its own address.
    pub fn gateway_address(&self, position: usize) -> SocketAddr {
        (Ipv4Addr::new(127, 0, 1, position as u8 + 1), self.gateway_port).into()
    }

    /// How to query the name servers.
    pub fn dns_text(&self) -> String {
        if !self.dns {
            return String::new();
        }
        let name = if self.app.is_empty() { ZONE.to_owned() } else { format!("{SERVICE}.{ZONE}") };
        let mut text = format!("DNS: dig @127.0.0.1 -p {} {name} +subnet=NETWORK\n", self.dns_base);
        for city in SAMPLE_CITIES.iter().filter(|_| self.geo_database.is_none()) {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "  {:<16} {}", city.networks[0], city.name);
        }
        text
    }
}

pub const ZONE: &str = "lightcone.test";
pub const SERVICE: &str = "app";
const SAMPLE_FILE: &str = "sample.mmdb";
