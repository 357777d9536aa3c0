//! `lightcone cluster init`: creates the first node of a new cluster, and the authority that signs the certificates of all nodes.
//! Either completely or not at all.

mod conversion;
pub(crate) mod options;

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use lc_env::{Clock, Random, RealClock, RealRandom};
use lc_net::{Authority, Identity, NodeName, SigningRequest};
use serde_json::json;

use super::new_node;
use super::new_node::{
    AUTHORITY_KEY, Credentials, DATA, HTTP_TOKEN, METRICS_TOKEN, Member, NewDirectory, RESP_PASSWORD, Settings,
};
use crate::Error;
use crate::cli::{ClusterAction, ClusterOptions, InitOptions, NewNodeOptions};
use crate::output::terminal;

/// Creates the node and prints the next steps.
pub fn run(options: &ClusterOptions) -> Result<(), Error> {
    let ClusterAction::Init(options) = &options.action;
    terminal::print(&init(options)?)
}

fn init(options: &InitOptions) -> Result<String, Error> {
    let describe = |path: &Path, cluster: &str, settings: &Settings| {
        let member = first_member(&options.region, cluster);
        if options.json { json(path, &member, settings) } else { text(path, &member, settings, &options.node) }
    };
    if conversion::is_standalone(&options.node.data) {
        let (node, settings) = conversion::convert(options)?;
        return Ok(describe(&node.path, &node.config.node.cluster, &settings));
    }
    // Other nodes join through the HTTP API, so by default it accepts connections from other machines.
    let http = options.node.http.unwrap_or(SocketAddr::from((Ipv4Addr::UNSPECIFIED, HTTP_PORT)));
    let settings = Settings::of(&NewNodeOptions { http: Some(http), ..options.node.clone() })?;
    let directory = NewDirectory::prepare(&options.node.data)?;
    settings.can_link()?;
    settings.can_listen()?;
    let cluster = options.cluster.clone().unwrap_or_else(any_name);
    let authority = options.shard_of.as_deref().map_or_else(|| Ok(Authority::generate(&cluster)?), authority_in)?;
    let path = create(directory, &settings, &first_member(&options.region, &cluster), &authority)?;
    Ok(describe(&path, &cluster, &settings))
}

/// Creates the node of `lightcone start`, as the only node of a cluster.
pub(super) fn create_standalone(
    directory: NewDirectory,
    settings: &Settings,
    region: &str,
    cluster: Option<String>,
) -> Result<(), Error> {
    let cluster = cluster.unwrap_or_else(any_name);
    create(directory, settings, &first_member(region, &cluster), &Authority::generate(&cluster)?).map(drop)
}

fn first_member<'a>(region: &'a str, cluster: &'a str) -> Member<'a> {
    Member { node_id: FIRST_NODE, region, cluster, joined: false, from: "the command line", peers: Vec::new() }
}

fn create(
    directory: NewDirectory,
    settings: &Settings,
    member: &Member<'_>,
    authority: &Authority,
) -> Result<PathBuf, Error> {
    let credentials = sign(authority, &NodeName::new(member.region, FIRST_NODE)?, &settings.host())?;
    let (key, begins) = (authority.key_pem(), format!("{DATA}/{}", lc_node::BEGINS_CLUSTER));
    let more = [(AUTHORITY_KEY, key.as_str()), (begins.as_str(), BEGINS_TEXT)];
    new_node::fill(directory, settings, member, &credentials, &more)
}

/// The authority of the node in this directory.
fn authority_in(directory: &Path) -> Result<Authority, Error> {
    let read = |name: &str| {
        let path = directory.join(name);
        lc_env::read_text(&path).map_err(Error::system(format!("--shard-of: read {}", path.display())))
    };
    Ok(Authority::load(&read("authority.pem")?, &read(AUTHORITY_KEY)?)?)
}

fn sign(authority: &Authority, name: &NodeName, host: &str) -> Result<Credentials, Error> {
    let request = SigningRequest::generate()?;
    let credentials = Credentials {
        certificate: authority.sign(request.request_pem(), name, Some(host))?,
        key: request.key_pem(),
        authority: authority.certificate_pem(),
    };
    Identity::from_pem(&credentials.certificate, &credentials.key, &credentials.authority)?
        .check(RealClock::default().wall_ms())?;
    Ok(credentials)
}

/// A random name for the cluster. Two clusters of one owner should have different names, because answers to changes show the name.
fn any_name() -> String {
    let mut bytes = [0; 2];
    RealRandom.fill(&mut bytes);
    format!("lightcone-{:02x}{:02x}", bytes[0], bytes[1])
}

fn text(path: &Path, member: &Member<'_>, settings: &Settings, asked: &NewNodeOptions) -> String {
    let has = |name: &str| path.join(name).exists();
    let (Member { region, cluster, .. }, path, host) = (member, path.display(), settings.host());
    let mut text =
        format!("created cluster {cluster} with its first node, {FIRST_NODE} in {region}. Files in {path}:\n\n");
    let files = [
        (
            AUTHORITY_KEY,
            "the CA key, which signs node certificates. It can impersonate any node: keep a copy in a safe place",
        ),
        (HTTP_TOKEN, "for operators and the console"),
        (METRICS_TOKEN, "for Prometheus"),
        (RESP_PASSWORD, "for Redis and SQL clients"),
        ("node.toml", "the node's settings"),
    ];
    for (name, what) in files.into_iter().filter(|(name, _)| has(name)) {
        // Writing to a String cannot fail, here and below.
        let _ = writeln!(text, "  {name:<14} {what}");
    }
    let _ = write!(
        text,
        "\n1. Start the node as a service:\n\n    cp {path}/lightcone.service /etc/systemd/system/ && \
         systemctl enable --now lightcone\n\n   or in the foreground:\n\n    lightcone server --config \
         {path}/node.toml\n\n2. Point the CLI at this node, in each shell that you use:\n\n    . \
         {path}/operator.sh\n    lightcone status\n\n\
         3. Invite a node in another region. This prints the command to run on its machine:\n\n    lightcone \
         region invite REGION\n"
    );
    let _ = write!(text, "\n{}", settings.endpoints());
    if settings.listeners.http_is_open() {
        let _ = writeln!(
            text,
            "\nOther machines reach this node at {host}: {} (UDP) and {} (TCP).",
            asked.link_address,
            settings.url()
        );
    } else {
        let _ = writeln!(text, "\nOther machines cannot join through this node, because --http is a loopback address.");
    }
    text
}

fn json(path: &Path, member: &Member<'_>, settings: &Settings) -> String {
    let file = |name: &str| path.join(name).display().to_string();
    let if_present = |name: &str| path.join(name).exists().then(|| file(name));
    let said = json!({
        "node_id": member.node_id,
        "region": member.region,
        "cluster": member.cluster,
        "config": file("node.toml"),
        "service": file("lightcone.service"),
        "at": settings.url(),
        "console": settings.url(),
        "sql": settings.sql_address(),
        "authority": file("authority.pem"),
        "authority_key": file(AUTHORITY_KEY),
        "token_file": if_present(HTTP_TOKEN),
        "password_file": if_present(RESP_PASSWORD),
    });
    format!("{said}\n")
}

const FIRST_NODE: u16 = 1;
const BEGINS_TEXT: &str =
    "The node that starts in this directory bootstraps the cluster, and then deletes this file.\n";
const HTTP_PORT: u16 = 8379;

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::TcpListener;
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;

    use clap::Parser;
    use lc_net::{Authority, CertificateFacts, Identity};
    use serde_json::Value;

    use super::init;
    use crate::Error;
    use crate::cli::{Cli, ClusterAction, Command};
    use crate::server::config;

    fn begin(data: &Path, more: &[&str]) -> Result<String, Error> {
        let data = data.display().to_string();
        let words = ["lightcone", "cluster", "init", "--region", "oslo", "--data", &data];
        let ports = ["--resp", "127.0.0.1:0", "--http", "127.0.0.1:0", "--link-address", "localhost:47380"];
        let ports = ports.chunks(2).filter(|option| !more.contains(&option[0])).flatten();
        match Cli::try_parse_from(words.iter().chain(ports).chain(more)).expect("right options").command {
            Command::Cluster(options) => {
                let ClusterAction::Init(options) = options.action;
                init(&options)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_first_node_has_all_that_it_needs_and_can_sign_others_in() {
        let world = tempfile::tempdir().expect("a directory");
        let data = world.path().join("oslo");
        let open = ["--http", "0.0.0.0:0", "--resp", "0.0.0.0:0", "--cluster", "shop", "--json"];
        let said: Value = serde_json::from_str(&begin(&data, &open).expect("made")).expect("JSON");
        assert_eq!((&said["cluster"], &said["node_id"]), (&Value::from("shop"), &Value::from(1)));
        let config = config::load(&data.join("node.toml")).expect("a right configuration");
        assert!(config.http.token.is_some() && config.http.tls.is_some());
        assert!(config.node.password.is_some() && config.resp.tls.is_some() && config.node.joined);
        assert!(config.node.data_dir.join(lc_node::BEGINS_CLUSTER).is_file(), "it begins the cluster all the same");
        let link = &config.node.link;
        let identity = Identity::load(&link.certificate_file, &link.key_file, &link.authority_file).expect("readable");
        assert_eq!(identity.name().to_string(), "node 1 in oslo");
        let read = |name: &str| fs::read_to_string(data.join(name)).expect("written");
        assert!(Authority::load(&read("authority.pem"), &read("authority.key")).is_ok());
        let facts = CertificateFacts::of_each(&read("node.pem")).expect("readable");
        assert!(facts[0].names.contains(&"localhost".to_owned()) && facts[1].is_authority, "{facts:?}");
        for entry in fs::read_dir(&data).expect("a directory").flatten() {
            let mode = entry.metadata().expect("there").permissions().mode() & 0o777;
            assert_eq!(mode, if entry.file_name() == "data" { 0o700 } else { 0o600 }, "{:?}", entry.file_name());
        }
    }

    #[test]
    fn it_says_what_to_do_next() {
        let world = tempfile::tempdir().expect("a directory");
        let text = begin(&world.path().join("oslo"), &[]).expect("made");
        let path = world.path().canonicalize().expect("there").join("oslo");
        assert!(text.starts_with("created cluster lightcone-"), "{text}");
        for line in [
            format!("    lightcone server --config {}/node.toml", path.display()),
            format!("    . {}/operator.sh", path.display()),
            "    lightcone region invite REGION".to_owned(),
            "Console: http://127.0.0.1:0".to_owned(),
            "Other machines cannot join through this node, because --http is a loopback address.".to_owned(),
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
    }

    #[test]
    fn nothing_is_made_where_something_is_or_a_port_is_taken() {
        let world = tempfile::tempdir().expect("a directory");
        let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = taken.local_addr().expect("bound").to_string();
        let error = begin(&world.path().join("oslo"), &["--resp", &port]).expect_err("taken").to_string();
        assert!(error.contains("--resp") && error.contains("cannot listen on this address"), "{error}");
        assert_eq!(fs::read_dir(world.path()).expect("a directory").count(), 0);
        fs::write(world.path().join("precious"), "data").expect("written");
        let error = begin(world.path(), &[]).expect_err("full").to_string();
        assert!(error.contains("the directory is not empty"), "{error}");
        assert_eq!(fs::read_dir(world.path()).expect("a directory").count(), 1);
    }
}
