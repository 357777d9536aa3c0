//! The node.toml of a new node. It is checked in the same way as by the server, both before and after the cluster is contacted.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use lc_net::Address;

use crate::Error;
use crate::cli::NewNodeOptions;
use crate::server::config;

/// The settings from the command line.
pub struct Settings {
    link: SocketAddr,
    advertise: Address,
    resp: Option<SocketAddr>,
    http: Option<SocketAddr>,
    place: Option<(f64, f64)>,
    jurisdictions: Option<String>,
    zone: Option<String>,
    /// Sections for the end of the file.
    pub more_toml: String,
}

/// The node's identity in its cluster.
pub struct Member<'a> {
    /// The node's id.
    pub node_id: u16,
    /// The node's region.
    pub region: &'a str,
    /// The cluster's name.
    pub cluster: &'a str,
    /// Whether the node joins an existing cluster.
    pub joined: bool,
    /// The source of these details, for messages and for readers of the file.
    pub from: &'a str,
    /// The existing nodes: id, region and address.
    pub peers: Vec<(u16, &'a str, &'a str)>,
}

impl Settings {
    /// Takes the settings from the command line, if a node could run with them.
    pub fn of(options: &NewNodeOptions) -> Result<Settings, Error> {
        let address = options.link_address.clone();
        if !address.is_reachable() {
            return Err(Error::Usage(format!(
                "--link-address {address}: other nodes cannot reach this address; pass this machine's IP \
                 address or hostname and a port, and use --link-listen to listen on a different address"
            )));
        }
        let settings = Settings {
            link: options.link_listen.unwrap_or(match &address {
                Address::Ip(address) => *address,
                // The host name may have another address after a restart, so listen on all addresses.
                Address::Name { port, .. } => (Ipv4Addr::UNSPECIFIED, *port).into(),
            }),
            advertise: address,
            resp: options.resp,
            http: options.http,
            place: options.latitude.zip(options.longitude),
            jurisdictions: options.jurisdictions.clone(),
            zone: options.zone.clone(),
            more_toml: String::new(),
        };
        settings.checked(&settings.text("node_id = 1\nregion = \"here\"\ncluster = \"here\"\n", ""))?;
        Ok(settings)
    }

    /// Checks that the link address is free, before anything is written or requested. The socket is closed again; the node binds it when it starts.
    pub fn can_link(&self) -> Result<(), Error> {
        let address = self.link;
        UdpSocket::bind(address).map(drop).map_err(|error| {
            Error::Usage(format!(
                "--link-address {address}: this machine cannot listen on this address ({error}); behind NAT, \
                 add --link-listen IP:PORT with a local address"
            ))
        })
    }

    /// Checks that the listeners' addresses are free.
    pub fn can_listen(&self) -> Result<(), Error> {
        let listeners = [("--resp", self.resp.unwrap_or(RESP_USUAL)), ("--http", self.http())];
        listeners.into_iter().try_for_each(|(option, address)| {
            TcpListener::bind(address).map(drop).map_err(|error| {
                Error::Usage(format!(
                    "{option} {address}: this machine cannot listen on this address ({error}); stop the \
                     process that uses it, or pass another {option}"
                ))
            })
        })
    }

    /// The host name or IP address under which other machines know this one.
    pub fn host(&self) -> String {
        match &self.advertise {
            Address::Ip(address) => address.ip().to_string(),
            Address::Name { host, .. } => host.clone(),
        }
    }

    /// The HTTP endpoint's URL for operators. It uses the name for which the node's certificate is valid.
    pub fn url(&self) -> String {
        let http = self.http();
        match (self.http_is_open(), &self.advertise) {
            (false, _) => format!("http://{http}"),
            (true, Address::Ip(address)) => format!("https://{}", SocketAddr::new(address.ip(), http.port())),
            (true, Address::Name { host, .. }) => format!("https://{host}:{}", http.port()),
        }
    }

    /// Whether Redis clients on other machines can connect, so that they need a password.
    pub fn resp_is_open(&self) -> bool {
        self.resp.is_some_and(|address| !address.ip().is_loopback())
    }

    /// Whether operators on other machines can connect, so that they need a token.
    pub fn http_is_open(&self) -> bool {
        !self.http().ip().is_loopback()
    }

    /// The complete configuration file.
    pub fn node_toml(&self, member: &Member<'_>) -> Result<String, Error> {
        let from = member.from;
        // A name that is no valid label could inject other settings, and the check below would come too late.
        let names =
            [member.region, member.cluster].into_iter().chain(member.peers.iter().map(|(_, region, _)| *region));
        for name in names {
            if !config::is_label(name) {
                return Err(Error::Asked(format!("{from} sent the invalid name {name:?}")));
            }
        }
        let head = match member.joined {
            true => format!("# Written by `lightcone join`; admitted by {from}.\n"),
            false => "# Written by `lightcone cluster init`.\n".to_owned(),
        };
        let id = match member.node_id {
            lc_catalogue::growth::Spare::NODE_ID => format!("role_file = \"{ROLE}\""),
            id => format!("node_id = {id}"),
        };
        // The first node, too: it begins the cluster by a file in its data directory, so that a later, empty one does not begin a second cluster.
        let who = format!("{id}\nregion = \"{}\"\ncluster = \"{}\"\njoined = true\n", member.region, member.cluster);
        let peer = |(node_id, region, place): &(u16, &str, &str)| {
            format!("\n[[peers]]\nnode_id = {node_id}\nregion = \"{region}\"\naddress = \"{place}\"\n")
        };
        let mut text = head + &self.text(&who, &member.peers.iter().map(peer).collect::<String>());
        self.checked(&text)?;
        // Settings that name files with secrets are added after the check, because those files do not exist yet.
        if !member.joined {
            let _ = writeln!(text, "authority_key_file = \"{AUTHORITY_KEY}\"");
        }
        Ok(text + &self.listeners())
    }

    /// The file without the listeners, with the section of links at the end.
    fn text(&self, who: &str, peers: &str) -> String {
        let mut text = format!("{who}data_dir = \"{DATA}\"\n");
        // Writing to a String cannot fail, here and below.
        if let Some((latitude, longitude)) = self.place {
            let _ = write!(text, "latitude = {latitude:?}\nlongitude = {longitude:?}\n");
        }
        if let Some(zone) = &self.zone {
            let _ = writeln!(text, "zone = {}", toml::Value::from(zone.as_str()));
        }
        if let Some(names) = &self.jurisdictions {
            let _ = writeln!(text, "jurisdictions = {}", toml::Value::from(names.as_str()));
        }
        let _ = write!(
            text,
            "{peers}\n[link]\nlisten = \"{}\"\nadvertise = \"{}\"\ncertificate_file = \"node.pem\"\nkey_file = \"node.key\"\nauthority_file = \"authority.pem\"\n",
            self.link, self.advertise
        );
        text
    }

    fn listeners(&self) -> String {
        let listeners = [
            ("resp", self.resp, self.resp_is_open(), "password_file", RESP_PASSWORD),
            ("http", self.http, self.http_is_open(), "token_file", HTTP_TOKEN),
        ];
        let mut text = String::new();
        for (section, listen, is_open, setting, secret) in listeners {
            let Some(address) = listen else { continue };
            let _ = write!(text, "\n[{section}]\nlisten = \"{address}\"\n");
            if is_open {
                let _ = write!(
                    text,
                    "certificate_file = \"node.pem\"\nkey_file = \"node.key\"\n{setting} = \"{secret}\"\n"
                );
            }
            if is_open && section == "http" {
                let _ = writeln!(text, "metrics_token_file = \"{METRICS_TOKEN}\"");
            }
        }
        text
    }

    fn http(&self) -> SocketAddr {
        self.http.unwrap_or(HTTP_USUAL)
    }

    fn checked(&self, text: &str) -> Result<(), Error> {
        config::parse("node.toml".as_ref(), text)?;
        Ok(())
    }
}

/// The data directory, in the node's directory.
pub const DATA: &str = "data";
/// The file in which a spare stores its role.
pub const ROLE: &str = "role.toml";
/// The file with the authority's own key, where a cluster begins.
pub const AUTHORITY_KEY: &str = "authority.key";
/// The file with the token of the HTTP API, in the node's directory.
pub const HTTP_TOKEN: &str = "http.token";
/// The file with the token that is valid only for `/metrics`.
pub const METRICS_TOKEN: &str = "metrics.token";
/// The file with the password of the RESP listener.
pub const RESP_PASSWORD: &str = "resp.password";
/// Default addresses of the listeners; a test compares them with the list of settings.
const RESP_USUAL: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 6379);
const HTTP_USUAL: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 8379);

#[cfg(test)]
mod tests {
    use super::{HTTP_USUAL, RESP_USUAL};
    use crate::server::config;

    #[test]
    fn listeners_that_nobody_placed_are_where_the_configuration_has_them() {
        let text = "node_id = 1\nregion = \"a\"\ncluster = \"a\"\ndata_dir = \"d\"\n[link]\nlisten = \"127.0.0.1:1\"\ncertificate_file = \"a\"\nkey_file = \"a\"\nauthority_file = \"a\"\n";
        let config = config::parse("node.toml".as_ref(), text).expect("right");
        assert_eq!((config.resp.listen, config.http.listen), (RESP_USUAL, HTTP_USUAL));
    }
}
