//! A `postgresql://` URL. No error quotes it, because it can contain a password.

use std::cell::Cell;
use std::fmt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use lc_net::VisitorTls;
use percent_encoding::percent_decode_str;

use crate::joined;

/// A database, and how to sign in to it.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub hosts: Vec<Host>,
    /// The position of the host to try first, which is the last one that has worked. Clones share it.
    pub preferred: Rc<Cell<usize>>,
    pub user: String,
    pub password: Option<String>,
    pub database: String,
    /// `None` with `sslmode=disable`.
    pub tls: Option<VisitorTls>,
    pub requires_tls: bool,
    pub checks_certificate: bool,
    /// `--from` or `--to`.
    pub option: &'static str,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Host {
    /// A path names the directory of a Unix socket.
    pub name: String,
    pub port: u16,
}

/// What the command line and the environment add to a URL.
#[derive(Default)]
pub(crate) struct Given<'a> {
    pub option: &'static str,
    pub password_file: Option<&'a Path>,
    pub authority: Option<&'a Path>,
    pub default_user: String,
    pub default_password: Option<String>,
    /// Parameters that the URL can override, such as `sslmode`.
    pub default_parameters: Vec<(&'static str, String)>,
}

/// The decoded parts of a URL. An empty one is missing.
#[derive(Default)]
struct Parts {
    hosts: Vec<Host>,
    user: String,
    password: String,
    database: String,
    mode: String,
    authority: String,
    channel_binding: String,
}

pub(crate) fn after_scheme(url: &str) -> Option<&str> {
    // SQLAlchemy's URLs name a driver, as in `postgresql+psycopg`.
    let (scheme, rest) = url.split_once("://")?;
    matches!(scheme.split('+').next(), Some("postgresql" | "postgres")).then_some(rest)
}

impl Endpoint {
    pub fn parse(url: &str, given: Given) -> Result<Endpoint, String> {
        let option = given.option;
        Endpoint::of_parts(Parts::parse(url, &given.default_parameters), given)
            .map_err(|why| format!("{option}: {why}"))
    }

    fn of_parts(parts: Result<Parts, String>, given: Given) -> Result<Endpoint, String> {
        let (parts, option) = (parts?, given.option);
        let present = |text: String| Some(text).filter(|text| !text.is_empty());
        if parts.channel_binding == "require" {
            return Err("the import has no channel binding; leave it out, and use sslmode=verify-full".to_owned());
        }
        let authority = given.authority.map(Path::to_owned).or(present(parts.authority).map(authority_file));
        let mode =
            present(parts.mode).unwrap_or_else(|| if authority.is_some() { "verify-full" } else { "prefer" }.into());
        let tls = match (&*mode, &authority) {
            ("disable", None) => None,
            ("allow" | "prefer" | "require", None) => Some(VisitorTls::for_any_name(None)),
            ("require" | "verify-ca", Some(authority)) => Some(VisitorTls::for_any_name(Some(authority))),
            ("verify-full", Some(authority)) => Some(VisitorTls::load(authority)),
            ("verify-ca" | "verify-full", None) => {
                return Err(format!("sslmode={mode} needs {option}-authority or sslrootcert"));
            }
            ("disable" | "allow" | "prefer", _) => {
                return Err(format!("sslmode={mode} would ignore the CA certificate"));
            }
            _ => return Err("sslmode must be disable, prefer, require, verify-ca or verify-full".to_owned()),
        };
        let in_file = given.password_file.map(lc_env::read_first_line).transpose();
        let in_file = in_file.map_err(|error| format!("read {option}-password-file: {error}"))?;
        Ok(Endpoint {
            hosts: parts.hosts,
            preferred: Rc::default(),
            user: present(parts.user).unwrap_or(given.default_user),
            password: in_file.or(present(parts.password)).or(given.default_password),
            database: present(parts.database).ok_or("the URL must end with the name of a database")?,
            tls: tls.transpose().map_err(|error| error.to_string())?,
            requires_tls: !matches!(&*mode, "disable" | "allow" | "prefer"),
            checks_certificate: authority.is_some(),
            option,
        })
    }

    /// Whether somebody on the network could pose as the server.
    pub fn is_exposed(&self) -> bool {
        let is_loopback = |name: &str| name.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback());
        let is_local = |host: &Host| host.is_socket() || host.name == "localhost" || is_loopback(&host.name);
        !self.checks_certificate && !self.hosts.iter().all(is_local)
    }
}

impl Parts {
    fn parse(url: &str, defaults: &[(&str, String)]) -> Result<Parts, String> {
        let rest = after_scheme(url).ok_or(SHAPE)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (rest, database) = rest.split_once('/').unwrap_or((rest, ""));
        // Such a URL can be a password with `/` or `?`, whose beginning would be shown as a host.
        if !rest.contains('@') && url.contains('@') {
            return Err("write @, / and ? in names and passwords as %40, %2F and %3F".to_owned());
        }
        let (login, hosts) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let mut parts =
            Parts { hosts: hosts.split(',').map(Host::parse).collect::<Result<_, _>>()?, ..Parts::default() };
        defaults.iter().try_for_each(|(name, value)| parts.set(name, value.clone()))?;
        let first = [("user", user), ("password", password), ("dbname", database)];
        let pairs =
            query.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or(("", "")));
        first.into_iter().chain(pairs).try_for_each(|(name, value)| parts.set(name, decoded(value)?))?;
        if [&parts.database].into_iter().chain(parts.hosts.iter().map(|it| &it.name)).any(|it| it.contains('@')) {
            return Err(SHAPE.to_owned());
        }
        Ok(parts)
    }

    fn set(&mut self, name: &str, value: String) -> Result<(), String> {
        match name {
            "user" => self.user = value,
            "password" => self.password = value,
            "dbname" => self.database = value,
            "sslmode" => self.mode = value,
            "sslrootcert" => self.authority = value,
            "channel_binding" => self.channel_binding = value,
            // The import has its own.
            "connect_timeout" | "application_name" => {}
            "host" => self.hosts.iter_mut().for_each(|host| host.name.clone_from(&value)),
            "port" => {
                let port = value.parse().map_err(|_| SHAPE)?;
                self.hosts.iter_mut().for_each(|host| host.port = port);
            }
            _ => {
                return Err(
                    "a URL can have only user, password, dbname, host, port, sslmode and sslrootcert".to_owned()
                );
            }
        }
        Ok(())
    }
}

/// `system` stands for the operating system's CA certificates.
fn authority_file(name: String) -> PathBuf {
    let bundles = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];
    bundles.iter().map(PathBuf::from).find(|path| name == "system" && path.exists()).unwrap_or_else(|| name.into())
}

fn decoded(text: &str) -> Result<String, String> {
    let text = percent_decode_str(text).decode_utf8().ok().filter(|text| !text.contains('\0'));
    text.map(String::from).ok_or_else(|| SHAPE.to_owned())
}

impl Host {
    fn parse(text: &str) -> Result<Host, String> {
        let (name, port) = text.rsplit_once(':').filter(|_| !text.ends_with(']')).unwrap_or((text, "5432"));
        let name = if name.is_empty() { SOCKET_DIRECTORY } else { name.trim_matches(['[', ']']) };
        Ok(Host { name: decoded(name)?, port: port.parse().map_err(|_| SHAPE)? })
    }

    pub fn is_socket(&self) -> bool {
        self.name.starts_with('/')
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.contains(':') {
            write!(f, "[{}]:{}", self.name, self.port)
        } else {
            write!(f, "{}:{}", self.name, self.port)
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.option, joined(self.hosts.iter().map(Host::to_string), ","), self.database)
    }
}

const SHAPE: &str = "expected postgresql://[USER[:PASSWORD]@]HOST[:PORT][,HOST:PORT]/DATABASE";
/// That of Debian's and Red Hat's packages.
const SOCKET_DIRECTORY: &str = "/var/run/postgresql";

#[cfg(test)]
mod tests {
    use super::{Endpoint, Given};

    fn parse(url: &str) -> Result<Endpoint, String> {
        Endpoint::parse(url, Given { option: "--from", default_user: "me".to_owned(), ..Given::default() })
    }

    #[test]
    fn a_url_has_several_hosts_and_encoded_names() {
        let it = parse("postgres://a%40b:p@ss%2F@old,[::1]:7/my%20shop?sslmode=require").expect("valid");
        assert_eq!(it.to_string(), "--from old:5432,[::1]:7/my shop");
        assert_eq!((&*it.user, it.password.as_deref(), it.requires_tls), ("a@b", Some("p@ss/"), true));
        assert!(it.is_exposed());
        let it = parse("postgresql:///shop?host=/tmp&port=9").expect("valid");
        assert_eq!((it.to_string(), &*it.user, it.is_exposed()), ("--from /tmp:9/shop".to_owned(), "me", false));
    }

    #[test]
    fn the_environment_gives_the_tls_mode_unless_the_url_has_one() {
        let given = || Given { default_parameters: vec![("sslmode", "require".to_owned())], ..Given::default() };
        let requires_tls = |url| Endpoint::parse(url, given()).expect("valid").requires_tls;
        assert!(requires_tls("postgresql://h/d?connect_timeout=5") && !requires_tls("postgresql://h/d?sslmode=prefer"));
    }

    #[test]
    fn no_error_quotes_a_password() {
        let urls = [
            "u:secret@h",
            "u:secret@h:x/d",
            "secret:1/x@h/d",
            "u:secret?x@h/d",
            "u:x@secret/y@h/d",
            "h/d?secret",
            "h/d?sslmode=secret",
            "u:secret%ff@h/d",
        ];
        for url in urls {
            let error = parse(&format!("postgresql://{url}")).err().expect(url);
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
