//! Defects of the certificates that a valid configuration names. `config check` lists all of them, while a start ends
//! at the first.

use std::fs::File;
use std::path::Path;

use lc_net::{Identity, NodeName};

use super::Config;

/// A sentence for each file that is missing or unreadable; if none is, for those that do not go together.
pub fn troubles(config: &Config, now_ms: u64) -> Vec<String> {
    let unreadable: Vec<String> = named(config)
        .into_iter()
        .filter_map(|(setting, path)| {
            let error = File::open(path).and_then(|mut file| std::io::copy(&mut file, &mut std::io::sink())).err()?;
            let error = lc_env::about_path(path, error);
            let without = match setting {
                "link.authority_key_file" => "this node cannot invite other nodes without it",
                _ => "the node cannot start without it",
            };
            Some(format!("{setting} = \"{}\": cannot be read: {error}; {without}", path.display()))
        })
        .collect();
    let of_certificates = if unreadable.is_empty() { unfit(config, now_ms) } else { unreadable };
    of_certificates
        .into_iter()
        .chain(odd_secrets(config))
        .chain(odd_directory(config))
        .chain(absent_archive(config))
        .collect()
}

/// The node starts without its archive, which may be a network mount, but it never creates the directory.
pub fn absent_archive(config: &Config) -> Option<String> {
    let url = config.archive.target.as_ref()?.store.url();
    (url.starts_with('/') && !Path::new(url).is_dir())
        .then(|| format!("archive.url = \"{url}\": there is no such directory; nothing is archived until it exists"))
}

/// The node creates its data directory if it is missing, and would not find its data under a name that only looks right.
fn odd_directory(config: &Config) -> Option<String> {
    let dir = config.node.data_dir.display();
    let what = lc_env::unseen_character(&dir.to_string())?;
    Some(format!("data_dir = \"{dir}\": {}", what.replacen("line 1", "the path", 1)))
}

/// A secret may have any character, but whoever types it leaves out one that nobody sees.
fn odd_secrets(config: &Config) -> impl Iterator<Item = String> {
    let files = [("resp.password_file", &config.resp.password_file), ("http.token_file", &config.http.token_file)];
    files.into_iter().filter_map(|(setting, path)| {
        let path = path.as_deref()?;
        let what = lc_env::unseen_character(&lc_env::read_first_line(path).ok()?)?;
        Some(format!("{setting} = \"{}\": {what}, unless clients send it too", path.display()))
    })
}

fn named(config: &Config) -> Vec<(&'static str, &Path)> {
    let link = &config.node.link;
    let mut named = vec![
        ("link.certificate_file", link.certificate_file.as_path()),
        ("link.key_file", &link.key_file),
        ("link.authority_file", &link.authority_file),
    ];
    named.extend(config.node.authority_key_file.as_deref().map(|path| ("link.authority_key_file", path)));
    if let Some(tls) = &config.resp.tls {
        named.extend([("resp.certificate_file", tls.certificate.as_path()), ("resp.key_file", &tls.key)]);
        named.extend(tls.client_authority.as_deref().map(|path| ("resp.client_authority_file", path)));
    }
    if let Some(tls) = &config.http.tls {
        named.extend([("http.certificate_file", tls.certificate.as_path()), ("http.key_file", &tls.key)]);
    }
    named
}

fn unfit(config: &Config, now_ms: u64) -> Vec<String> {
    let link = &config.node.link;
    let own = || -> Result<Option<String>, lc_net::Error> {
        let identity = Identity::load(&link.certificate_file, &link.key_file, &link.authority_file)?;
        identity.check(now_ms)?;
        let node = NodeName::new(&config.node.region, config.node.node_id)?;
        let other = *identity.name() != node;
        Ok(other.then(|| format!("the certificate is for {}, but this is {node}", identity.name())))
    };
    let of_links = own().unwrap_or_else(|error| Some(error.to_string()));
    let of_listener = |name: &str, tls: &Option<super::TlsFiles>| {
        let error = tls.as_ref()?.load().err()?;
        Some(format!("[{name}]: {error}"))
    };
    let listeners = [of_listener("resp", &config.resp.tls), of_listener("http", &config.http.tls)];
    of_links.map(|trouble| format!("[link]: {trouble}")).into_iter().chain(listeners.into_iter().flatten()).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use lc_net::{Authority, NodeName};

    use super::troubles;
    use crate::server::config::load;

    /// Some day in 2026.
    const NOW_MS: u64 = 1_780_000_000_000;

    #[test]
    fn a_missing_archive_directory_is_named() {
        let dir = tempfile::tempdir().expect("a directory");
        let (file, archive) = (dir.path().join("node.toml"), dir.path().join("archive"));
        let text = "node_id = 1\nregion = \"oslo\"\ncluster = \"shop\"\ndata_dir = \"data\"\n[link]\n\
            listen = \"127.0.0.1:7379\"\ncertificate_file = \"node.pem\"\nkey_file = \"node.key\"\n\
            authority_file = \"ca.pem\"\n[archive]\nlocation = \"oslo\"\n";
        fs::write(&file, format!("{text}url = \"{}\"\n", archive.display())).expect("written");
        let config = load(&file).expect("a valid configuration");
        let is_named = || troubles(&config, NOW_MS).iter().any(|trouble| trouble.starts_with("archive.url"));
        assert!(is_named());
        fs::create_dir(&archive).expect("created");
        assert!(!is_named());
    }

    #[test]
    fn missing_files_are_named_and_then_those_that_do_not_go_together() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = |name: &str| dir.path().join(name);
        let text = "node_id = 1\nregion = \"oslo\"\ncluster = \"shop\"\ndata_dir = \"data\"\n[link]\nlisten = \"127.0.0.1:7379\"\n\
                    certificate_file = \"node.pem\"\nkey_file = \"node.key\"\nauthority_file = \"ca.pem\"\n\
                    [http]\ncertificate_file = \"node.pem\"\nkey_file = \"listener.key\"\n";
        fs::write(file("node.toml"), text).expect("written");
        let found = || troubles(&load(&file("node.toml")).expect("a right configuration"), NOW_MS);
        let authority = Authority::generate("shop").expect("made");
        let issue = |id: u16| {
            let issued = authority.issue(&NodeName::new("oslo", id).expect("a name")).expect("a certificate");
            issued.write(&file("node.pem"), &file("node.key")).expect("written");
        };
        issue(1);
        authority.write(&file("ca.pem"), &file("ca.key")).expect("written");
        let missing = found();
        assert!(missing.len() == 1 && missing[0].starts_with("http.key_file = "), "{missing:?}");
        fs::copy(file("node.key"), file("listener.key")).expect("copied");
        assert_eq!(found(), Vec::<String>::new());
        issue(2);
        let unfit = found();
        assert_eq!(unfit[0], "[link]: the certificate is for node 2 in oslo, but this is node 1 in oslo");
        assert!(unfit.len() == 2 && unfit[1].starts_with("[http]: "), "{unfit:?}");
        let odd = text.replace("listener.key", "listener.key\u{a0}").replace("\"data\"", "\"data\u{a0}\"");
        fs::write(file("node.toml"), odd).expect("written");
        let unseen = found();
        assert!(unseen[0].contains("; the path has a no-break space (U+00A0)"), "{unseen:?}");
        assert!(unseen.len() == 2 && unseen[1].starts_with("data_dir = "), "{unseen:?}");
    }
}
