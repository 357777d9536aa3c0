//! A node's listeners for clients, and the certificate and the secrets that their addresses require.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use lc_env::{Random, RealRandom};
use lc_net::Address;

use crate::Error;
use crate::server::config::{Config, Document};
use crate::server::startup;

/// The listeners' addresses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Listeners {
    /// For Redis clients.
    pub resp: SocketAddr,
    /// For the HTTP API and the console.
    pub http: SocketAddr,
    /// For PostgreSQL clients, if there is one.
    pub sql: Option<SocketAddr>,
}

/// A listener whose address cannot be bound.
pub struct Unbound {
    /// The listener's section in node.toml.
    pub section: &'static str,
    /// Its address.
    pub address: SocketAddr,
    /// The cause.
    pub error: io::Error,
}

impl Unbound {
    /// `None` if the address is free. The socket is closed again; the node binds it when it starts.
    pub fn of(section: &'static str, address: SocketAddr) -> Option<Unbound> {
        TcpListener::bind(address).err().map(|error| Unbound { section, address, error })
    }
}

impl Listeners {
    /// Those of a configuration that names none; a test compares them with the list of settings.
    pub const DEFAULT: Listeners = Listeners { resp: loopback(6379), http: loopback(8379), sql: None };

    /// The listeners of a configuration.
    pub fn of(config: &Config) -> Listeners {
        Listeners { resp: config.resp.listen, http: config.http.listen, sql: config.sql.listen }
    }

    /// Whether Redis or SQL clients on other machines can connect. Both have the certificate and password of `[resp]`.
    pub fn clients_are_remote(&self) -> bool {
        self.sql.into_iter().chain([self.resp]).any(|address| !address.ip().is_loopback())
    }

    /// Whether operators on other machines can connect, so that they need a token.
    pub fn http_is_open(&self) -> bool {
        !self.http.ip().is_loopback()
    }

    /// Checks that no two listeners have the same port.
    pub fn check_distinct(&self) -> Result<(), Error> {
        startup::check_listeners(self.resp, self.http, self.sql)
    }

    /// The listeners that this machine cannot open now.
    pub fn unbound(&self) -> impl Iterator<Item = Unbound> {
        self.each().filter_map(|(section, address)| Unbound::of(section, address))
    }

    /// Changes a configuration that has the listeners `before`. A listener that leaves loopback gets TLS and a secret.
    /// One that returns to loopback keeps only its secret.
    pub fn write(&self, before: &Listeners, file: &mut Document) {
        for (section, address) in self.each() {
            if !before.each().any(|old| old == (section, address)) {
                file.set(section, "listen", address.to_string());
            }
        }
        switch_tls(file, "resp", before.clients_are_remote(), self.clients_are_remote());
        switch_tls(file, "http", before.http_is_open(), self.http_is_open());
        if self.clients_are_remote() && !before.clients_are_remote() {
            file.set_if_absent("resp", "password_file", RESP_PASSWORD);
        }
        if self.http_is_open() {
            require_token(file);
        }
    }

    fn each(&self) -> impl Iterator<Item = (&'static str, SocketAddr)> + use<> {
        [("resp", self.resp), ("http", self.http)].into_iter().chain(self.sql.map(|sql| ("sql", sql)))
    }
}

/// Makes all clients need the password in [`RESP_PASSWORD`]. The HTTP API also reaches the data, so it needs a token.
pub fn require_password(file: &mut Document) {
    file.set("resp", "password_file", RESP_PASSWORD);
    require_token(file);
}

/// A new random secret for each of the usual files that a configuration names.
pub fn generate_secrets(file: &Document) -> Vec<(&'static str, String)> {
    let settings = [
        ("resp", "password_file", RESP_PASSWORD),
        ("http", "token_file", HTTP_TOKEN),
        ("http", "metrics_token_file", METRICS_TOKEN),
    ];
    let named = settings.into_iter().filter(|(section, key, name)| file.has(section, key, name));
    named.map(|(.., name)| (name, secret())).collect()
}

/// The host at which clients reach a listener. The certificate of a cluster's node is valid for `advertised`.
pub fn client_host(listen: SocketAddr, advertised: Option<&Address>) -> String {
    match (advertised.filter(|_| !listen.ip().is_loopback()), listen.ip()) {
        (Some(address), _) => host_of(address),
        (None, IpAddr::V4(Ipv4Addr::UNSPECIFIED)) => Ipv4Addr::LOCALHOST.to_string(),
        (None, IpAddr::V6(Ipv6Addr::UNSPECIFIED)) => Ipv6Addr::LOCALHOST.to_string(),
        (None, ip) => ip.to_string(),
    }
}

/// The address under which other nodes know a node; `None` for a standalone one.
pub fn advertised(config: &Config) -> Option<&Address> {
    config.node.link.advertise.as_ref().filter(|_| !config.standalone)
}

/// The host name or IP address of an address.
pub fn host_of(address: &Address) -> String {
    match address {
        Address::Ip(address) => address.ip().to_string(),
        Address::Name { host, .. } => host.clone(),
    }
}

/// `HOST:PORT` for a URL.
pub fn url_authority(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The URL of the HTTP API and the console.
pub fn http_url(listen: SocketAddr, advertised: Option<&Address>, has_tls: bool) -> String {
    let scheme = if has_tls { "https" } else { "http" };
    format!("{scheme}://{}", url_authority(&client_host(listen, advertised), listen.port()))
}

/// A port on 127.0.0.1.
pub const fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)
}

fn switch_tls(file: &mut Document, section: &str, was_open: bool, is_open: bool) {
    let is_generated =
        file.has(section, "certificate_file", "node.pem") && file.get(section, "client_authority_file").is_none();
    for (key, name) in [("certificate_file", "node.pem"), ("key_file", "node.key")] {
        if is_open {
            file.set_if_absent(section, key, name);
        } else if was_open && is_generated {
            file.remove(section, key);
        }
    }
}

fn require_token(file: &mut Document) {
    if file.get("http", "token_file").is_none() {
        file.set("http", "token_file", HTTP_TOKEN);
        file.set("http", "metrics_token_file", METRICS_TOKEN);
    }
}

/// 256 random bits as a line of text.
fn secret() -> String {
    let mut bytes = [0; 32];
    RealRandom.fill(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n"
}

/// The file with the token of the HTTP API, in the node's directory.
pub const HTTP_TOKEN: &str = "http.token";
/// The file with the token that is valid only for `/metrics`.
pub const METRICS_TOKEN: &str = "metrics.token";
/// The file with the password of Redis and SQL clients.
pub const RESP_PASSWORD: &str = "resp.password";

#[cfg(test)]
mod tests {
    use super::{Document, Listeners, generate_secrets, http_url};
    use crate::server::config;

    #[test]
    fn listeners_that_nobody_placed_are_where_the_configuration_has_them() {
        let text = "node_id = 1\nregion = \"a\"\ncluster = \"a\"\ndata_dir = \"d\"\n[link]\nlisten = \"127.0.0.1:1\"\ncertificate_file = \"a\"\nkey_file = \"a\"\nauthority_file = \"a\"\n";
        let config = config::parse("node.toml".as_ref(), text).expect("right");
        assert_eq!(Listeners::of(&config), Listeners::DEFAULT);
    }

    #[test]
    fn public_sql_gets_tls_and_a_password_and_keeps_the_password_back_on_loopback() {
        let mut file = Document::parse("node.toml".as_ref(), "").expect("TOML");
        let public = Listeners { sql: "0.0.0.0:5432".parse().ok(), ..Listeners::DEFAULT };
        public.write(&Listeners::DEFAULT, &mut file);
        assert!(file.has("resp", "certificate_file", "node.pem") && file.has("sql", "listen", "0.0.0.0:5432"));
        let names: Vec<&str> = generate_secrets(&file).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["resp.password"]);
        Listeners { sql: "127.0.0.1:5432".parse().ok(), ..public }.write(&public, &mut file);
        assert_eq!(
            file.text().expect("editable"),
            "\n[sql]\nlisten = \"127.0.0.1:5432\"\n\n[resp]\npassword_file = \"resp.password\"\n"
        );
    }

    #[test]
    fn a_url_has_a_host_that_clients_can_use() {
        let advertised = "db1.example.org:7379".parse().ok();
        for (listen, advertised, url) in [
            ("0.0.0.0:1", None, "https://127.0.0.1:1"),
            ("[::]:1", None, "https://[::1]:1"),
            ("192.0.2.7:1", None, "https://192.0.2.7:1"),
            ("0.0.0.0:1", advertised.as_ref(), "https://db1.example.org:1"),
            ("127.0.0.2:1", advertised.as_ref(), "https://127.0.0.2:1"),
        ] {
            assert_eq!(http_url(listen.parse().expect("an address"), advertised, true), url);
        }
    }
}
