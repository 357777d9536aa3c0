use std::fs;
use std::path::Path;

use clap::Parser;
use lc_net::{Authority, CertificateFacts, Identity, NodeName};
use serde_json::{Value, json};

use super::said;
use crate::cli::{Cli, Command};
use crate::client::test_endpoint::TestEndpoint;

/// Some day in 2026.
const NOW_MS: u64 = 1_780_000_000_000;

/// The directory of node 1 in Oslo, with the authority's key if `signs`.
fn node(authority: &Authority, signs: bool) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let file = |name: &str| dir.path().join(name);
    let issued = authority.issue(&NodeName::new("oslo", 1).expect("a name")).expect("a certificate");
    issued.write(&file("node.pem"), &file("node.key")).expect("written");
    authority.write(&file("authority.pem"), &file("authority.key")).expect("written");
    let key = if signs { "authority_key_file = \"authority.key\"\n" } else { "" };
    let text = format!(
        "node_id = 1\nregion = \"oslo\"\ncluster = \"shop\"\ndata_dir = \"data\"\n[link]\nlisten = \"0.0.0.0:7379\"\n\
         advertise = \"db1.example:7379\"\ncertificate_file = \"node.pem\"\nkey_file = \"node.key\"\nauthority_file = \"authority.pem\"\n{key}"
    );
    fs::write(file("node.toml"), text).expect("written");
    dir
}

async fn run(dir: &Path, words: &[&str]) -> Result<String, String> {
    let config = dir.join("node.toml").display().to_string();
    let words = [&["lightcone", "certificate", "--config", &config], words].concat();
    match Cli::try_parse_from(words).expect("right options").command {
        Command::Certificate(options) => said(&options).await.map_err(|error| error.to_string()),
        other => panic!("{other:?}"),
    }
}

fn text(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join(name)).expect("there")
}

/// Whether the node's certificate matches its key, and was signed by one of the authorities in `trusted`.
fn is_trusted(dir: &Path, trusted: &str) -> bool {
    Identity::from_pem(&text(dir, "node.pem"), &text(dir, "node.key"), trusted).expect("readable").check(NOW_MS).is_ok()
}

#[tokio::test]
async fn a_node_with_the_authority_s_key_renews_itself_with_its_old_key_or_a_new_one() {
    let authority = Authority::generate("shop").expect("made");
    let dir = node(&authority, true);
    let (certificate, key) = (text(dir.path(), "node.pem"), text(dir.path(), "node.key"));
    let said = run(dir.path(), &["renew"]).await.expect("renewed");
    assert!(said.starts_with("cluster shop: node 1 in oslo has a new certificate, in "), "{said}");
    assert!(text(dir.path(), "node.pem") != certificate && text(dir.path(), "node.key") == key);
    let facts = CertificateFacts::of_each(&text(dir.path(), "node.pem")).expect("readable");
    assert!(facts[0].names.contains(&"db1.example".to_owned()) && facts[1].is_authority);
    run(dir.path(), &["renew", "--new-key"]).await.expect("renewed");
    assert!(text(dir.path(), "node.key") != key && is_trusted(dir.path(), &authority.certificate_pem()));
    fs::remove_file(dir.path().join("node.key")).expect("there");
    assert!(run(dir.path(), &["renew"]).await.expect_err("no key").contains("pass --new-key"));
    run(dir.path(), &["renew", "--new-key"]).await.expect("renewed");
    assert!(is_trusted(dir.path(), &authority.certificate_pem()));
    let shown = run(dir.path(), &["show"]).await.expect("shown");
    assert!(shown.contains("node-1.oslo.lightcone") && shown.contains("more years"), "{shown}");
}

#[tokio::test]
async fn another_authority_takes_over_while_every_node_stays_trusted() {
    let old = Authority::generate("shop").expect("made");
    let dir = node(&old, true);
    let early = run(dir.path(), &["switch-authority"]).await.expect_err("nothing was added");
    assert!(early.contains("run `lightcone certificate add-authority` first"), "{early}");
    assert!(run(dir.path(), &["drop-authority"]).await.expect_err("one alone").contains("nothing to drop"));

    run(dir.path(), &["add-authority"]).await.expect("added");
    let both = text(dir.path(), "authority.pem");
    assert_eq!(CertificateFacts::of_each(&both).expect("readable").len(), 2);
    assert!(run(dir.path(), &["add-authority"]).await.expect_err("twice").contains("was already added"));
    run(dir.path(), &["renew"]).await.expect("renewed");
    assert!(is_trusted(dir.path(), &old.certificate_pem()), "the old one signs still");
    assert!(run(dir.path(), &["drop-authority"]).await.expect_err("early").contains("does not sign certificates yet"));

    run(dir.path(), &["switch-authority"]).await.expect("switched");
    assert!(is_trusted(dir.path(), &both), "nothing has changed for this node");
    assert!(run(dir.path(), &["drop-authority"]).await.expect_err("early").contains("by the old CA"));
    run(dir.path(), &["renew"]).await.expect("renewed");
    assert!(is_trusted(dir.path(), &both) && !is_trusted(dir.path(), &old.certificate_pem()));

    run(dir.path(), &["drop-authority"]).await.expect("dropped");
    let left = text(dir.path(), "authority.pem");
    assert!(is_trusted(dir.path(), &left) && !left.contains(old.certificate_pem().trim()));
    assert!(Authority::load(&left, &text(dir.path(), "authority.key")).is_ok());
}

#[tokio::test]
async fn a_node_without_that_key_asks_one_that_has_it_and_believes_only_what_fits() {
    let authority = Authority::generate("shop").expect("made");
    let dir = node(&authority, false);
    let trusted = authority.certificate_pem();
    let endpoint = TestEndpoint::open({
        let trusted = trusted.clone();
        move |question, body| {
            let region = if question.ends_with("/nodes/1/certificates") { "oslo" } else { "kyiv" };
            let csr = body["csr"].as_str().expect("a request");
            let signed = authority.sign(csr, &NodeName::new(region, 1).expect("a name"), None).expect("signed");
            (200, json!({ "certificate": signed, "authority": trusted, "trusted": trusted }))
        }
    })
    .await;
    let before = text(dir.path(), "node.pem");
    run(dir.path(), &["renew", "--at", &endpoint.url()]).await.expect("renewed");
    assert!(text(dir.path(), "node.pem") != before && is_trusted(dir.path(), &trusted));
    assert!(!endpoint.asked()[0].1.to_string().contains("PRIVATE"));
    assert!(
        run(dir.path(), &["add-authority"]).await.expect_err("no key").contains("run this command on a node that has")
    );

    let present = text(dir.path(), "node.pem");
    let stranger = Authority::generate("shop").expect("made");
    let wrong = TestEndpoint::open(move |_, body| {
        let csr = body["csr"].as_str().expect("a request");
        let signed = stranger.sign(csr, &NodeName::new("kyiv", 1).expect("a name"), None).expect("signed");
        let pem = Value::from(stranger.certificate_pem());
        (200, json!({ "certificate": signed, "authority": pem, "trusted": pem }))
    })
    .await;
    let error = run(dir.path(), &["renew", "--at", &wrong.url()]).await.expect_err("another node's");
    assert!(error.contains("is for node 1 in kyiv") && text(dir.path(), "node.pem") == present, "{error}");
}
