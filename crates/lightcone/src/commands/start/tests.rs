use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use clap::Parser;

use super::options::StartOptions;
use super::{Listeners, StoppedNode, connections, prepare, with_options};
use crate::Error;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    options: StartOptions,
}

fn options(data: &Path, more: &[&str]) -> StartOptions {
    Line::parse_from(["start", "--data", data.to_str().expect("UTF-8")].iter().chain(more)).options
}

/// A first start, on ports that were free just now.
fn first(data: &Path, more: &[&str], password: Option<&str>) -> Result<StoppedNode, Error> {
    let sockets = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let [sql_port, resp_port, http_port] = sockets.map(|socket| Some(socket.local_addr().expect("bound").port()));
    prepare(&StartOptions { sql_port, resp_port, http_port, ..options(data, more) }, password)
}

fn files(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let paths = fs::read_dir(directory).expect("a directory").flatten().map(|entry| entry.path());
    paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
}

#[test]
fn options_replace_only_what_they_name() {
    let moved = |more: &[&str]| with_options(Listeners::DEFAULT, &options("d".as_ref(), more));
    assert_eq!(moved(&[]), Listeners::DEFAULT);
    let Listeners { resp, http, sql } = moved(&["--listen", "::1", "--http-port", "81", "--sql-port", "82"]);
    assert_eq!(format!("{resp} {http} {}", sql.expect("added")), "[::1]:6379 [::1]:81 [::1]:82");
}

#[test]
fn a_later_start_keeps_the_identity_the_ports_the_password_and_manual_edits() {
    let world = tempfile::tempdir().expect("a directory");
    let data = world.path().join("new/parents/db");
    let listeners = Listeners::of(&first(&data, &["--region", "oslo"], Some("one")).expect("created").config);
    let (file, edit) = (data.join("node.toml"), "\n# mine\n[storage]\ncache_bytes = 67108864\n");
    fs::write(&file, fs::read_to_string(&file).expect("written") + edit).expect("written");
    let before = files(&data);
    let again = prepare(&options(&data, &[]), None).expect("opened");
    assert_eq!((Listeners::of(&again.config), files(&data)), (listeners, before));
    assert!(again.config.standalone && again.config.node.password.as_ref().is_some_and(|it| it.is(b"one")));
    drop(again);
    let changed = first(&data, &[], Some("two")).expect("opened");
    assert!(changed.config.node.password.as_ref().is_some_and(|it| it.is(b"two")));
    assert!(changed.config.node.region == "oslo" && fs::read_to_string(&file).expect("written").ends_with(edit));
    let script = fs::read_to_string(data.join("operator.sh")).expect("written");
    assert!(script.contains(&format!("LIGHTCONE_AT=http://{}\n", changed.config.http.listen)), "{script}");
}

#[test]
fn a_password_also_protects_the_http_api_and_is_never_printed() {
    let world = tempfile::tempdir().expect("a directory");
    let data = world.path().join("db");
    assert!(first(&data, &[], None).expect("created").config.http.token.is_none());
    let node = prepare(&options(&data, &[]), Some("hunter2")).expect("opened");
    let token = node.config.http.token.as_deref().expect("a token");
    for said in [
        connections::text(&node.path, &node.config, connections::Password::OfNode),
        connections::json(&node.path, &node.config, connections::Password::OfNode),
    ] {
        assert!(said.contains("resp.password") && !said.contains("hunter2") && !said.contains(token), "{said}");
    }
}

#[test]
fn every_listener_that_other_machines_reach_is_named() {
    let world = tempfile::tempdir().expect("a directory");
    let mut node = first(&world.path().join("db"), &[], None).expect("created");
    assert!(connections::text(&node.path, &node.config, connections::Password::OfNode).contains("loopback only"));
    node.config.http.listen = "0.0.0.0:81".parse().expect("an address");
    let text = connections::text(&node.path, &node.config, connections::Password::OfNode);
    assert!(text.ends_with("\nOther machines can connect to HTTP on 0.0.0.0:81 without TLS.\n"), "{text}");
}

#[test]
fn the_unit_follows_a_moved_directory_and_keeps_its_edits() {
    let world = tempfile::tempdir().expect("a directory");
    let data = first(&world.path().join("first"), &[], None).expect("created").path;
    let unit = |data: &Path| fs::read_to_string(data.join("lightcone.service")).expect("written");
    let edited = unit(&data).replace("[Service]\n", "[Service]\nReadWritePaths=/archive\n");
    fs::write(data.join("lightcone.service"), &edited).expect("written");
    let after_move = |from: &Path, to: &Path| {
        fs::rename(from, to).expect("moved");
        unit(&first(to, &[], None).expect("opened").path)
    };
    let other = data.with_file_name("my $db");
    let moved = after_move(&data, &other);
    assert!(moved.contains("/my $$db/node.toml\"\n") && !moved.contains("/first"), "{moved}");
    assert_eq!(after_move(&other, &data), edited);
}

#[test]
fn a_server_that_has_lost_its_data_directory_is_refused() {
    let world = tempfile::tempdir().expect("a directory");
    let data = world.path().join("db");
    let records = first(&data, &[], None).expect("created").config.node.data_dir;
    fs::remove_dir_all(&records).expect("removed");
    assert!(first(&data, &[], None).err().expect("refused").to_string().contains("is missing"));
    fs::create_dir(&records).expect("created");
    assert!(first(&data, &[], None).is_ok());
}

#[test]
fn a_refused_start_changes_no_file() {
    let world = tempfile::tempdir().expect("a directory");
    let data = world.path().join("db");
    let running = first(&data, &["--cluster", "shop"], None).expect("created");
    let before = files(&data);
    let refused = |more: &[&str], password| {
        let error = prepare(&options(&data, more), password).err().expect("refused").to_string();
        assert_eq!(files(&data), before, "{error}");
        error
    };
    assert!(refused(&[], Some("new")).contains("a running node uses this directory"));
    drop(running);
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("bound").port().to_string();
    assert!(refused(&["--sql-port", &port], Some("new")).ends_with("pass another --sql-port"));
    assert!(refused(&["--sql-port", &port, "--http-port", &port], Some("new")).contains("both use port"));
    assert!(refused(&["--region", "oslo"], Some("new")).contains("belongs to the region local"));
    assert!(refused(&["--cluster", "other"], Some("new")).contains("belongs to the cluster shop"));
    assert!(refused(&["--listen", "0.0.0.0"], None).contains("the server needs a password"));
}
