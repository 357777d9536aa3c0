//! `lightcone route`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Subcommand};
use lc_core::duration_ms;
use lc_route::{Policy, RecordKind, Source};

use crate::client::options::EndpointOptions;

/// `lightcone route`.
#[derive(Args, Debug)]
pub struct RouteOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: RouteAction,
}

/// Actions on services and routes.
#[derive(Subcommand, Debug)]
pub enum RouteAction {
    /// Declare a service: an application that runs in several regions, and how its users are routed.
    Create {
        /// The service: 1 to 40 characters from a-z, 0-9 and '-'.
        service: String,
        /// The settings.
        #[command(flatten)]
        settings: ServiceOptions,
    },
    /// List the services, and the routing health of each region.
    List,
    /// Show a service's settings, and its health in each region.
    Show {
        /// The service.
        service: String,
    },
    /// Change a service. An option that names a region changes only that region. --order, --within and --rule replace
    /// their lists.
    Alter {
        /// The service.
        service: String,
        /// The settings.
        #[command(flatten)]
        settings: ServiceOptions,
        /// Remove a region from the endpoints, gateways, weights, order, rules and --lost-to.
        #[arg(long, value_name = "REGION")]
        remove: Vec<String>,
        /// Reset a setting to its default.
        #[arg(long, value_name = "OPTION", value_parser = ["name", "endpoint", "gateway", "weight", "within", "rule", "lost-to", "probe"])]
        clear: Vec<String>,
    },
    /// Remove a service. DNS stops answering for its name.
    Delete {
        /// The service.
        service: String,
    },
    /// Show where a client would be routed, and why.
    Explain(ExplainOptions),
    /// Exit with status 0 if the node at --at should get traffic, and with 1 if not. For ExaBGP and other health
    /// checks.
    Check {
        /// The service. Default: the database itself.
        service: Option<String>,
        /// Pass even if the node is isolated from most regions.
        #[arg(long)]
        if_isolated: bool,
    },
    /// List, add or remove the zone's TXT, CAA, MX and CNAME records.
    Record {
        /// The action.
        #[command(subcommand)]
        action: DnsRecordAction,
    },
    /// List, import or clear the round trips that the latency policy uses.
    Latencies {
        /// Import a file with lines such as 203.0.113.0/24,eu-west,12: a network, a region and milliseconds.
        #[arg(long, value_name = "FILE")]
        import: Option<PathBuf>,
        /// Remove all round trips.
        #[arg(long, conflicts_with = "import")]
        clear: bool,
    },
}

/// Actions on DNS records.
#[derive(Subcommand, Debug)]
pub enum DnsRecordAction {
    /// List the records, and the challenges that gateways have published.
    List,
    /// Add a value to a name, or change the TTL of that value.
    Add {
        /// The full name, such as shop.geo.example.org.
        name: String,
        /// TXT, CAA, MX or CNAME.
        #[arg(value_name = "TYPE")]
        kind: RecordKind,
        /// The value as one argument, such as "0 issue letsencrypt.org" or "10 mail.example.org".
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// The TTL. Default: 5m.
        #[arg(long, value_name = "TIME", value_parser = whole_seconds)]
        ttl: Option<u32>,
    },
    /// Remove one value of a name and type, or all of them.
    Remove {
        /// The full name.
        name: String,
        /// TXT, CAA, MX or CNAME.
        #[arg(value_name = "TYPE")]
        kind: RecordKind,
        /// The value. Default: all values.
        value: Option<String>,
    },
}

/// The settings of a service.
#[derive(Args, Debug)]
pub struct ServiceOptions {
    /// The name that the DNS server answers for, such as shop.geo.example.org.
    #[arg(long, value_name = "DNS_NAME")]
    pub name: Option<String>,
    /// nearest (the default), latency, weighted or failover.
    #[arg(long)]
    pub policy: Option<Policy>,
    /// An address that users connect to. Repeat for each address. Without endpoints, the service is the database.
    #[arg(long, value_name = "REGION=IP:PORT", value_parser = pair::<String, SocketAddr>)]
    pub endpoint: Vec<(String, SocketAddr)>,
    /// An address at which other gateways reach a region's gateway. Repeat for each address.
    #[arg(long, value_name = "REGION=HOST:PORT", value_parser = pair::<String, String>)]
    pub gateway: Vec<(String, String)>,
    /// The comma-separated regions of the failover policy, first choice first.
    #[arg(long, value_name = "REGIONS", value_delimiter = ',')]
    pub order: Vec<String>,
    /// A region's weight, from 0 to 100 (the default). It is relative under the weighted policy, and otherwise the
    /// percentage of its clients that the region keeps.
    #[arg(long, value_name = "REGION=WEIGHT", value_delimiter = ',', value_parser = pair::<String, u32>)]
    pub weight: Vec<(String, u32)>,
    /// The comma-separated regions and jurisdictions that may serve users, even if none of them is healthy.
    #[arg(long, value_name = "PLACES", value_delimiter = ',')]
    pub within: Vec<String>,
    /// Send a country or a network to a region while it is healthy, as in DE=eu-west or 10.0.0.0/8=us-east.
    #[arg(long, value_name = "FROM=REGION", value_parser = pair::<Source, String>)]
    pub rule: Vec<(Source, String)>,
    /// Split the clients of a failed region in percent, as in eu-west=us-east:70,ap-northeast:30.
    #[arg(long, value_name = "REGION=SHARES", value_parser = lost_to)]
    pub lost_to: Vec<(String, Vec<(String, u32)>)>,
    /// Probe each endpoint once a second: /PATH or :PORT/PATH over HTTP or HTTPS, or tcp. A URL such as
    /// `https://HOST/PATH` fixes the scheme and the Host header.
    #[arg(long)]
    pub probe: Option<String>,
    /// A region that lags by more is degraded. Default: 5s.
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    pub max_lag: Option<u64>,
    /// The TTL of DNS answers. Default: 10s.
    #[arg(long, value_name = "TIME", value_parser = whole_seconds)]
    pub ttl: Option<u32>,
}

/// `lightcone route explain`.
#[derive(Args, Debug)]
pub struct ExplainOptions {
    /// The service. Default: the database itself.
    pub service: Option<String>,
    /// The client's address. A node with a geo database looks up its location.
    #[arg(long, value_name = "IP")]
    pub from: Option<IpAddr>,
    /// The client's location: latitude and longitude as in 48.9,2.4, or a cloud region such as sa-east-1.
    #[arg(long, value_name = "PLACE", allow_hyphen_values = true)]
    pub location: Option<String>,
    /// The client's country, such as DE.
    #[arg(long, value_name = "CODE")]
    pub country: Option<String>,
    /// The key that the request is about. Only regions that hold it are permitted.
    #[arg(long)]
    pub key: Option<String>,
    /// The request writes the key, and so prefers its primary.
    #[arg(long, requires = "key")]
    pub write: bool,
    /// The region that served the client before.
    #[arg(long, value_name = "REGION")]
    pub affinity: Option<String>,
    /// Assume that these comma-separated regions have failed.
    #[arg(long, value_name = "REGIONS")]
    pub down: Option<String>,
}

fn pair<K: FromStr<Err: ToString>, V: FromStr<Err: ToString>>(text: &str) -> Result<(K, V), String> {
    let (key, value) = text.split_once('=').ok_or("expected two parts with '=' between them")?;
    Ok((K::from_str(key).map_err(|error| error.to_string())?, V::from_str(value).map_err(|error| error.to_string())?))
}

fn lost_to(text: &str) -> Result<(String, Vec<(String, u32)>), String> {
    let share = |text: &str| text.split_once(':').and_then(|(region, it)| Some((region.to_owned(), it.parse().ok()?)));
    let (region, shares) = pair::<String, String>(text)?;
    let shares: Option<Vec<_>> = shares.split(',').map(share).collect();
    Ok((region, shares.ok_or("write the shares as in us-east:70,ap-northeast:30")?))
}

fn whole_seconds(text: &str) -> Result<u32, String> {
    let ms = duration_ms(text)?;
    u32::try_from(ms / 1000).ok().filter(|_| ms.is_multiple_of(1000)).ok_or_else(|| "must be whole seconds".to_owned())
}
