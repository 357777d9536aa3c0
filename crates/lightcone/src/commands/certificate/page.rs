//! A node's certificates, described for people and programs.

use std::path::Path;

use lc_env::{Clock, RealClock};
use lc_net::CertificateFacts;
use serde_json::json;

use super::files::read;
use crate::Error;
use crate::output::shown::printable;
use crate::output::text_table::TextTable;
use crate::server::config::Config;

/// All certificates in the files of the configuration, without duplicates.
pub fn certificates(config: &Config, json: bool) -> Result<String, Error> {
    let now_ms = RealClock::default().wall_ms();
    let mut found: Vec<(&Path, CertificateFacts)> = Vec::new();
    for file in files(config) {
        found.extend(CertificateFacts::of_each(&read(file)?)?.into_iter().map(|facts| (file, facts)));
    }
    if json {
        let shown = found.iter().map(|(file, facts)| {
            json!({
                "file": file, "subject": facts.subject, "names": facts.names, "issuer": facts.issuer, "is_authority": facts.is_authority,
                "fingerprint": facts.fingerprint.to_string(), "begins_ms": facts.validity.begins_ms, "ends_ms": facts.validity.ends_ms,
            })
        });
        return Ok(format!("{}\n", json!({ "certificates": shown.collect::<Vec<_>>() })));
    }
    let mut table = TextTable::new(["file", "subject", "valid for", "signed by", "names", "SHA-256"]);
    for (file, facts) in &found {
        let names = if facts.is_authority { "signing node certificates".to_owned() } else { facts.names.join(", ") };
        table.row([
            file.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            printable(&facts.subject),
            printable(&names),
            printable(&facts.issuer),
            holds(facts, now_ms),
            facts.fingerprint.to_string()[..16].to_owned(),
        ]);
    }
    Ok(table.text(crate::output::terminal::bold()))
}

fn holds(facts: &CertificateFacts, now_ms: u64) -> String {
    facts.validity.trouble(now_ms).unwrap_or_else(|| {
        let days = facts.validity.ends_ms.saturating_sub(now_ms) / (24 * 60 * 60 * 1000);
        if days > 3650 { format!("{} more years", days / 365) } else { format!("{days} more days") }
    })
}

fn files(config: &Config) -> Vec<&Path> {
    let link = &config.node.link;
    let listeners = [&config.resp.tls, &config.http.tls].into_iter().flatten();
    let of_listeners =
        listeners.flat_map(|tls| [Some(tls.certificate.as_path()), tls.client_authority.as_deref()]).flatten();
    let mut files = vec![link.certificate_file.as_path(), link.authority_file.as_path()];
    for file in of_listeners {
        if !files.contains(&file) {
            files.push(file);
        }
    }
    files
}
