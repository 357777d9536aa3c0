//! A systemd unit for a node.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::settings::Member;
use crate::Error;

/// The unit's file in the node's directory.
pub const NAME: &str = "lightcone.service";

/// The unit for a node whose directory will be at `path`. The service runs as the user who creates that directory.
pub fn unit(path: &Path, member: &Member<'_>) -> Result<String, Error> {
    let program = std::env::current_exe().map_err(Error::system("find the path of this program"))?;
    // This process writes the files, so they belong to its user.
    Ok(text(path, &program, &user_name(own_user_id()?), member))
}

/// Adapts the unit of a directory that was moved or copied to `path`, and keeps the operator's edits.
pub fn relocated(unit: &str, path: &Path) -> String {
    let mut writable = unit.lines().filter_map(|line| line.strip_prefix("ReadWritePaths="));
    let Some(old) = writable.find(|old| unit.contains(&config_option(old))) else { return unit.to_owned() };
    let new = word(&path.display().to_string());
    let unit = unit.replace(&config_option(old), &config_option(&new));
    unit.replace(&format!("ReadWritePaths={old}"), &format!("ReadWritePaths={new}"))
}

/// The server's option for a directory that [`word`] has quoted. In a command, a dollar sign would start a variable.
fn config_option(directory: &str) -> String {
    let (directory, quote) = directory.strip_suffix('"').map_or((directory, ""), |open| (open, "\""));
    format!("--config {directory}/{}{quote}", super::CONFIG).replace('$', "$$")
}

/// The user that this process runs as.
pub fn own_user_id() -> Result<u32, Error> {
    Ok(fs::metadata("/proc/self").map_err(Error::system("find the current user"))?.uid())
}

/// The name of a user of this machine, or else its number.
pub fn user_name(id: u32) -> String {
    user(id, &fs::read_to_string("/etc/passwd").unwrap_or_default())
}

fn text(path: &Path, program: &Path, user: &str, member: &Member<'_>) -> String {
    let (directory, program) = (word(&path.display().to_string()), word(&program.display().to_string()));
    let command = format!("{} server {}", program.replace('$', "$$"), config_option(&directory));
    format!(
        "[Unit]
Description=Lightcone, {} in {}
Wants=network-online.target
After=network-online.target time-sync.target

[Service]
Type=notify
User={user}
ExecStart={command}
# Reloads certificates and secrets.
ExecReload=/bin/kill -HUP $MAINPID
Restart=on-failure
RestartSec=5
# Status 2 means an invalid configuration, which a restart cannot fix.
RestartPreventExitStatus=2
# Replaying a long journal after a crash can take a while.
TimeoutStartSec=infinity
TimeoutStopSec=90
# 10,000 Redis clients, 10,000 HTTP connections, and files.
LimitNOFILE=65536
NoNewPrivileges=yes
# Port 53 for the name server. NoNewPrivileges disables file capabilities, so setcap would not do.
AmbientCapabilities=CAP_NET_BIND_SERVICE
ProtectSystem=strict
# The only writable path; data_dir must be inside it.
ReadWritePaths={directory}

[Install]
WantedBy=multi-user.target
",
        super::title(member.node_id),
        member.region
    )
}

/// The user's name, or the number if the system has no name for it; systemd accepts both.
fn user(id: u32, users: &str) -> String {
    let number = id.to_string();
    let named = users.lines().map(|line| line.split(':')).find_map(|mut fields| {
        let name = fields.next()?;
        (fields.nth(1)? == number).then(|| name.to_owned())
    });
    named.unwrap_or(number)
}

/// Quotes a text as one word for a unit file.
fn word(text: &str) -> String {
    let text = text.replace('%', "%%");
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-%".contains(c);
    if text.chars().all(plain) { text } else { format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\"")) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{text, user, word};
    use crate::commands::new_node::Member;

    #[test]
    fn the_unit_starts_the_node_and_lets_it_write_to_its_directory() {
        let member = Member { node_id: 1, region: "oslo", cluster: "shop", joined: false, from: "", peers: Vec::new() };
        let unit = text(Path::new("/srv/my node"), Path::new("/opt/lightcone"), "db", &member);
        for line in [
            "Description=Lightcone, node 1 in oslo",
            "User=db",
            "AmbientCapabilities=CAP_NET_BIND_SERVICE",
            "ExecStart=/opt/lightcone server --config \"/srv/my node/node.toml\"",
            "ReadWritePaths=\"/srv/my node\"",
        ] {
            assert!(unit.lines().any(|found| found == line), "{line} is not in\n{unit}");
        }
    }

    #[test]
    fn the_debian_package_has_the_same_unit() {
        let member = Member { node_id: 1, region: "oslo", cluster: "shop", joined: false, from: "", peers: Vec::new() };
        let unit = text(Path::new("/var/lib/lightcone/node"), Path::new("/usr/bin/lightcone"), "lightcone", &member);
        let packaged = include_str!("../../../../../packaging/debian/lightcone.service");
        let may_differ =
            |line: &&str| ["#", "Description=", "ReadWritePaths="].iter().any(|start| line.starts_with(start));
        for line in unit.lines().filter(|line| !may_differ(line)) {
            assert!(packaged.lines().any(|found| found == line), "packaging/debian/lightcone.service lacks {line}");
        }
    }

    #[test]
    fn a_user_is_named_if_the_system_names_it() {
        let users = "root:x:0:0:root:/root:/bin/bash\nlightcone:x:998:997::/var/lib/lightcone:/usr/sbin/nologin\n";
        assert_eq!((user(998, users).as_str(), user(7, users).as_str(), user(0, "").as_str()), ("lightcone", "7", "0"));
    }

    #[test]
    fn a_word_keeps_what_systemd_would_replace() {
        assert_eq!(word("/srv/100%"), "/srv/100%%");
        assert_eq!(word("/a \"b\"\\c"), "\"/a \\\"b\\\"\\\\c\"");
    }
}
