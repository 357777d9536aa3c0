//! Replaces a CA whose private key is lost. The old CA stays trusted, so links continue while every node gets a
//! certificate from the new one.

use std::path::Path;

use lc_net::Authority;
use serde_json::json;

use super::files::{read, replace, replace_key};
use crate::Error;
use crate::server::config::{self, Config};

/// Creates a new CA on this node, and makes the node's configuration name its key.
pub fn recover(file: &Path, config: &Config, json: bool) -> Result<String, Error> {
    let (node, link) = (&config.node, &config.node.link);
    let beside = file.parent().unwrap_or(Path::new("")).join(KEY_NAME);
    let key_file = node.authority_key_file.as_deref().unwrap_or(&beside);
    let trusted = read(&link.authority_file)?;
    // A key without the setting is a copy that the operator has put there, or is left from an interrupted run.
    let has_key = key_file.exists();
    if has_key {
        Authority::load(&trusted, &read(key_file)?).map_err(|error| {
            Error::Usage(format!("{} exists but is unusable ({error}); move it away first", key_file.display()))
        })?;
        if node.authority_key_file.is_some() {
            return Err(Error::Usage(format!(
                "this node has the CA key in {}, so there is nothing to recover; `lightcone certificate \
                 add-authority` replaces a CA whose key is not lost",
                key_file.display()
            )));
        }
    }
    let settings = node.authority_key_file.is_none().then(|| with_key_setting(file)).transpose()?;
    if !has_key {
        let authority = Authority::generate(&node.cluster)?;
        // Trust comes first: an interruption must not leave a key whose certificate is unknown.
        replace(&link.authority_file, &format!("{}\n{}", trusted.trim_end(), authority.certificate_pem()))?;
        replace_key(key_file, &link.certificate_file, &authority.key_pem())?;
    }
    if let Some(settings) = &settings {
        replace(file, settings)?;
    }
    if json {
        let state = if has_key { "adopted" } else { "created" };
        return Ok(format!("{}\n", json!({ "authority": state, "key_file": key_file, "restart": settings.is_some() })));
    }
    let restart = if settings.is_some() { "restart this node, so that it reads its new setting\n" } else { "" };
    let (key_file, trusted) = (key_file.display(), link.authority_file.display());
    Ok(match has_key {
        true => format!("this node now signs certificates with the key in {key_file}\n{restart}"),
        false => format!(
            "created a new CA, whose key is {key_file}; keep a copy in a safe place\n{restart}next: give {trusted} to \
             all clients; run `lightcone certificate renew` on every other node and then here; then run `lightcone \
             certificate drop-authority` here\n"
        ),
    })
}

/// The configuration's text with `authority_key_file` added, and its comments kept.
fn with_key_setting(file: &Path) -> Result<String, Error> {
    let setting = format!("authority_key_file = \"{KEY_NAME}\"");
    let mut text = String::new();
    for line in read(file)?.lines() {
        text.extend([line, "\n"]);
        if line.split('#').next().is_some_and(|code| code.trim() == "[link]") {
            text.extend([&setting, "\n"]);
        }
    }
    match config::parse(file, &text)?.node.authority_key_file {
        Some(_) => Ok(text),
        None => Err(Error::Usage(format!("add {setting} to the link settings in {}, and retry", file.display()))),
    }
}

const KEY_NAME: &str = "authority.key";
