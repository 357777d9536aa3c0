//! The node.toml of a new node. It is checked in the same way as by the server, both before and after the cluster is contacted.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};

use lc_net::Address;

use super::listeners::{self, Listeners, Unbound};
use crate::Error;
use crate::cli::NewNodeOptions;
use crate::server::config::{self, Document};

/// The settings from the command line.
pub struct Settings {
    link: SocketAddr,
    /// `None` for a standalone node.
    advertise: Option<Address>,
    /// The listeners for clients.
    pub listeners: Listeners,
    /// The addresses that the command line names, by section. They are written even if they are the defaults.
    named: Vec<(&'static str, SocketAddr)>,
    /// The clients' password. Without one, a listener beyond loopback gets a generated one.
    pub(super) password: Option<String>,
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
        let named = [("resp", options.resp), ("http", options.http)];
        let settings = Settings {
            link: options.link_listen.unwrap_or(match &address {
                Address::Ip(address) => *address,
                // The host name may have another address after a restart, so listen on all addresses.
                Address::Name { port, .. } => (Ipv4Addr::UNSPECIFIED, *port).into(),
            }),
            advertise: Some(address),
            listeners: Listeners {
                resp: options.resp.unwrap_or(Listeners::DEFAULT.resp),
                http: options.http.unwrap_or(Listeners::DEFAULT.http),
                sql: options.sql,
            },
            named: named.into_iter().filter_map(|(section, address)| Some((section, address?))).collect(),
            password: None,
            place: options.latitude.zip(options.longitude),
            jurisdictions: options.jurisdictions.clone(),
            zone: options.zone.clone(),
            more_toml: String::new(),
        };
        settings.listeners.check_distinct()?;
        settings.checked("node_id = 1\nregion = \"here\"\ncluster = \"here\"\n", "")?;
        Ok(settings)
    }

    /// The settings of a node without peers. Its links get any free port, so that several such nodes fit on one machine.
    pub fn standalone(listeners: Listeners, password: Option<&str>) -> Settings {
        Settings {
            link: listeners::loopback(0),
            advertise: None,
            listeners,
            named: vec![("resp", listeners.resp), ("http", listeners.http)],
            password: password.map(str::to_owned),
            place: None,
            jurisdictions: None,
            zone: None,
            more_toml: String::new(),
        }
    }

    /// Checks that the link address is free, before anything is written or requested. The socket is closed again; the node binds it when it starts.
    pub fn can_link(&self) -> Result<(), Error> {
        let address = self.link;
        UdpSocket::bind(address).map(drop).map_err(|error| {
            let remedy = match error.kind() {
                ErrorKind::AddrInUse => "stop the process that uses the UDP port, or choose another port",
                _ => "behind NAT, add --link-listen IP:PORT with a local address",
            };
            Error::Usage(format!(
                "--link-address {address}: this machine cannot listen on this address ({error}); {remedy}"
            ))
        })
    }

    /// Checks that the listeners' addresses are free.
    pub fn can_listen(&self) -> Result<(), Error> {
        self.listeners.unbound().next().map_or(Ok(()), |unbound| Err(cannot_listen(unbound)))
    }

    /// Checks that the address of `--sql` is free.
    pub fn can_listen_for_sql(&self) -> Result<(), Error> {
        self.listeners.sql.and_then(|sql| Unbound::of("sql", sql)).map_or(Ok(()), |it| Err(cannot_listen(it)))
    }

    /// The host name or IP address under which other machines know this one.
    pub fn host(&self) -> String {
        self.advertise.as_ref().map_or_else(|| listeners::client_host(self.listeners.http, None), listeners::host_of)
    }

    /// The URL of the HTTP API and the console. It uses the name for which the node's certificate is valid.
    pub fn url(&self) -> String {
        listeners::http_url(self.listeners.http, self.advertise.as_ref(), self.listeners.http_is_open())
    }

    /// The address at which SQL clients connect, if they can.
    pub fn sql_address(&self) -> Option<String> {
        let sql = self.listeners.sql?;
        Some(listeners::url_authority(&listeners::client_host(sql, self.advertise.as_ref()), sql.port()))
    }

    /// Lines that tell people where the console and SQL will be.
    pub fn endpoints(&self) -> String {
        let sql = self.sql_address().map(|address| format!("SQL: postgresql://default@{address}/postgres\n"));
        format!("Console: {}\n{}", self.url(), sql.unwrap_or_default())
    }

    /// The complete configuration file, except for `more_toml`.
    pub fn node_toml(&self, member: &Member<'_>) -> Result<Document, Error> {
        let from = member.from;
        // A name that is no valid label could inject other settings, and the check below would come too late.
        let names =
            [member.region, member.cluster].into_iter().chain(member.peers.iter().map(|(_, region, _)| *region));
        for name in names {
            if !config::is_label(name) {
                return Err(Error::Asked(format!("{from} sent the invalid name {name:?}")));
            }
        }
        // The first node of a cluster is `joined` too: it begins the cluster by a file in its data directory, so that a later, empty one does not begin a second cluster.
        let (head, kind) = match (member.joined, &self.advertise) {
            (true, _) => (format!("`lightcone join`; admitted by {from}"), "joined"),
            (false, Some(_)) => ("`lightcone cluster init`".to_owned(), "joined"),
            (false, None) => ("`lightcone start`, which saves its options here".to_owned(), "standalone"),
        };
        let id = match member.node_id {
            lc_catalogue::growth::Spare::NODE_ID => format!("role_file = \"{ROLE}\""),
            id => format!("node_id = {id}"),
        };
        let Member { region, cluster, .. } = member;
        let who =
            format!("# Written by {head}.\n{id}\nregion = \"{region}\"\ncluster = \"{cluster}\"\n{kind} = true\n");
        let peer = |(node_id, region, place): &(u16, &str, &str)| {
            format!("\n[[peers]]\nnode_id = {node_id}\nregion = \"{region}\"\naddress = \"{place}\"\n")
        };
        let mut file = self.checked(&who, &member.peers.iter().map(peer).collect::<String>())?;
        // Settings that name files with secrets are added after the check, because those files do not exist yet.
        if !member.joined {
            file.set("link", "authority_key_file", AUTHORITY_KEY);
        }
        for (section, address) in &self.named {
            file.set(section, "listen", address.to_string());
        }
        self.listeners.write(&Listeners::DEFAULT, &mut file);
        if self.password.is_some() {
            listeners::require_password(&mut file);
        }
        Ok(file)
    }

    /// Sets where the node is, and where other nodes reach it.
    pub fn write_location(&self, file: &mut Document) {
        if let Some((latitude, longitude)) = self.place {
            file.set("", "latitude", latitude);
            file.set("", "longitude", longitude);
        }
        if let Some(zone) = &self.zone {
            file.set("", "zone", zone.as_str());
        }
        if let Some(names) = &self.jurisdictions {
            file.set("", "jurisdictions", names.as_str());
        }
        file.set("link", "listen", self.link.to_string());
        // The catalogue requires an address with a port, although nobody dials a standalone node.
        let advertise = self.advertise.clone().unwrap_or(Address::Ip(listeners::loopback(7379)));
        file.set("link", "advertise", advertise.to_string());
    }

    /// The file without the listeners, if the server would accept it.
    fn checked(&self, who: &str, peers: &str) -> Result<Document, Error> {
        let mut file = Document::parse(CONFIG.as_ref(), &format!("{who}data_dir = \"{DATA}\"\n{peers}"))?;
        self.write_location(&mut file);
        file.set("link", "certificate_file", "node.pem");
        file.set("link", "key_file", "node.key");
        file.set("link", "authority_file", "authority.pem");
        config::parse(CONFIG.as_ref(), &file.text()?)?;
        Ok(file)
    }
}

fn cannot_listen(Unbound { section, address, error }: Unbound) -> Error {
    Error::Usage(format!(
        "--{section} {address}: this machine cannot listen on this address ({error}); stop the process that uses it, \
         or pass another --{section}"
    ))
}

/// The configuration, in the node's directory.
pub const CONFIG: &str = "node.toml";
/// The data directory, in the node's directory.
pub const DATA: &str = "data";
/// The file in which a spare stores its role.
pub const ROLE: &str = "role.toml";
/// The file with the authority's own key, where a cluster begins.
pub const AUTHORITY_KEY: &str = "authority.key";
