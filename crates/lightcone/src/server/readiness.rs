//! Tells systemd and the user that the node is ready, so that whoever waits for it finds open listeners.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;

use lc_db::Host;
use lc_node::Node;

/// How often a starting node is asked whether it accepts writes.
const POLL: Duration = Duration::from_millis(20);

/// How clients connect. Which text holds depends on the cluster's users, so it is known only once the node runs.
pub struct Announcement {
    /// Clients need no password, or the one in the node's file.
    pub usual: String,
    /// They need a password that only the cluster knows.
    pub with_cluster_password: String,
}

/// Prints the text once the node accepts writes, or only lacks disk space for them. Prints nothing if it is cancelled.
pub async fn announce(node: Arc<Node>, announcement: Option<Announcement>) {
    let Some(Announcement { usual, with_cluster_password }) = announcement else { return };
    loop {
        let status = node.status();
        if status.takes_writes || status.disk.refuses.is_some() {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    let is_usual = !node.password_required() || node.sign_ins().accepts_own_password();
    let text = if is_usual { usual } else { with_cluster_password };
    // The node keeps running if nobody reads its output.
    if let Err(error) = io::stdout().write_all(text.as_bytes()) {
        tracing::warn!(%error, "cannot print how to connect");
    }
}

/// For a unit with `Type=notify`. Has no effect if no service manager started the process.
pub fn tell() {
    if let Some(place) = std::env::var_os("NOTIFY_SOCKET")
        && let Err(error) = tell_at(&place)
    {
        tracing::warn!(%error, ?place, "cannot notify the service manager that the node is ready");
    }
}

fn tell_at(place: &OsStr) -> io::Result<()> {
    let address = match place.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(place)?,
    };
    UnixDatagram::unbound()?.send_to_addr(b"READY=1", &address).map(drop)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixDatagram;

    use super::tell_at;

    #[test]
    fn whoever_waits_hears_that_the_node_is_ready() {
        let dir = tempfile::tempdir().expect("a directory");
        let place = dir.path().join("notify");
        let waiting = UnixDatagram::bind(&place).expect("bound");
        tell_at(place.as_os_str()).expect("told");
        let mut heard = [0; 16];
        let length = waiting.recv(&mut heard).expect("heard");
        assert_eq!(&heard[..length], b"READY=1");
        assert!(tell_at("/nowhere/notify".as_ref()).is_err());
    }
}
