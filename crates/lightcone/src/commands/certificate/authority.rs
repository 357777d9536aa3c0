//! Replaces the cluster's authority in three steps, with a renewal of every node's certificate in between. Links continue all the
//! while: nodes trust both authorities
//! from before the new one signs its first certificate until no node uses a certificate of the old one.

use std::fs;
use std::path::{Path, PathBuf};

use lc_env::{Clock, RealClock};
use lc_net::{Authority, CertificateFacts, Identity};
use lc_node::LinkConfig;
use serde_json::json;

use super::files::{read, replace, sync_parent, write_like};
use crate::Error;

/// Creates a new authority that is trusted in addition to the old one.
pub fn add(cluster: &str, link: &LinkConfig, key_file: &Path, json: bool) -> Result<String, Error> {
    let next = next_key(key_file);
    if next.exists() {
        return Err(Error::Usage(format!(
            "{} exists, so a new CA was already added; renew every node's certificate, then run `lightcone \
             certificate switch-authority`",
            next.display()
        )));
    }
    let authority = Authority::generate(cluster)?;
    let trusted = read(&link.authority_file)?;
    // Trust comes first. If the command is interrupted in between, an authority without a key is trusted, and the next attempt adds another.
    replace(&link.authority_file, &format!("{}\n{}", trusted.trim_end(), authority.certificate_pem()))?;
    write_like(key_file, &next, &authority.key_pem())?;
    Ok(done(
        json,
        "added",
        "this node now trusts a new CA as well as the old one; the new CA does not sign certificates yet",
        SWITCH,
    ))
}

/// Lets the added authority sign from now on.
pub fn switch(link: &LinkConfig, key_file: &Path, json: bool) -> Result<String, Error> {
    let next = next_key(key_file);
    if !next.exists() {
        return Err(Error::Usage(format!(
            "no new CA was added ({} does not exist); run `lightcone certificate add-authority` first",
            next.display()
        )));
    }
    Authority::load(&read(&link.authority_file)?, &read(&next)?)?;
    fs::rename(&next, key_file).map_err(Error::system(format!("replace {}", key_file.display())))?;
    sync_parent(key_file)?;
    Ok(done(json, "switched", "the new CA now signs certificates", DROP))
}

/// Ends the trust in all authorities except the one that signs.
pub fn drop_old(link: &LinkConfig, key_file: &Path, json: bool) -> Result<String, Error> {
    if next_key(key_file).exists() {
        return Err(Error::Usage(
            "the new CA does not sign certificates yet; run `lightcone certificate switch-authority` first, \
             then renew every node's certificate"
                .to_owned(),
        ));
    }
    let trusted = read(&link.authority_file)?;
    let authority = Authority::load(&trusted, &read(key_file)?)?.certificate_pem();
    if CertificateFacts::of_each(&trusted)?.len() == 1 {
        return Err(Error::Usage("this node trusts only the signing CA, so there is nothing to drop".to_owned()));
    }
    let own = Identity::from_pem(&read(&link.certificate_file)?, &read(&link.key_file)?, &authority)?;
    own.check(RealClock::default().wall_ms()).map_err(|_| {
        Error::Usage(
            "this node's certificate is still signed by the old CA; run `lightcone certificate renew` on every \
             node first"
                .to_owned(),
        )
    })?;
    replace(&link.authority_file, &authority)?;
    Ok(done(json, "dropped", "this node no longer trusts the old CA", END))
}

fn done(json: bool, state: &str, what: &str, next: &str) -> String {
    if json { format!("{}\n", json!({ "authority": state })) } else { format!("{what}\n{next}\n") }
}

/// Path of the key of an authority that was added and does not sign yet.
fn next_key(key_file: &Path) -> PathBuf {
    let mut name = key_file.as_os_str().to_owned();
    name.push(".next");
    name.into()
}

const SWITCH: &str = "next: run `lightcone certificate renew` on every other node, so that all nodes trust the new CA; then run \
    `lightcone certificate switch-authority` here";
const DROP: &str = "next: run `lightcone certificate renew` here and on every other node; then run `lightcone certificate \
    drop-authority` here";
const END: &str =
    "next: run `lightcone certificate renew` on every other node, so that they also stop trusting the old CA";
