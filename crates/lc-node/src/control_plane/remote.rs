//! The control plane of a remote node. It is no member of the Raft group: it receives whole catalogues, and its few
//! proposals travel with its bundles and status frames.

use std::sync::Arc;

use lc_catalogue::{Answer, Catalogue, Change, Command, ErasureChange};
use lc_core::NodeId;
use lc_env::Disk;
use parking_lot::Mutex;

use super::{ControlPlane, bootstrap, newcomer};
use crate::admin::{Refusal, RefusalKind};
use crate::{Error, Node, RemoteConfig};

/// The state of a remote node's control plane.
pub(crate) struct Remote {
    pub(super) is_offline: bool,
    /// Proposals that the catalogue does not show yet.
    outbox: Mutex<Vec<Change>>,
    /// Held while a catalogue is stored, so that an older one cannot replace it.
    storing: Mutex<()>,
}

impl Remote {
    pub(super) fn new(config: &RemoteConfig) -> Remote {
        Remote { is_offline: config.delay.is_none(), outbox: Mutex::default(), storing: Mutex::default() }
    }

    /// Succeeds once the catalogue has the change. Until then the change waits in the outbox, and the caller retries.
    pub(super) fn propose(&self, catalogue: &Catalogue, command: Command) -> Result<Answer, Refusal> {
        if !matches!(command.change, Change::Erasure(ErasureChange::Done { .. })) {
            let text = "a remote region cannot change the catalogue; send the request to another region";
            return Err(Refusal::new(RefusalKind::NotOffered, text));
        }
        let answer = catalogue.preview(&command).map_err(Refusal::of_catalogue)?;
        let mut outbox = self.outbox.lock();
        outbox.retain(|change| *change != command.change);
        if !answer.changed {
            return Ok(answer);
        }
        outbox.push(command.change);
        Err(Refusal::unavailable("the report waits for the next contact"))
    }
}

/// The catalogue that this node received last.
pub(super) fn stored(disk: &dyn Disk) -> Result<Catalogue, Error> {
    if !disk.list()?.iter().any(|name| name == FILE) {
        return Ok(Catalogue::default());
    }
    Catalogue::restore(&disk.read(FILE)?).map_err(|error| Error::RemoteFile { file: FILE, why: error.to_string() })
}

impl ControlPlane {
    /// Stores and follows a catalogue, if it is newer than the present one. Blocks on the disk.
    pub(crate) fn receive_catalogue(&self, snapshot: &[u8]) -> Result<(), String> {
        let Some(remote) = &self.remote else { return Ok(()) };
        let new = Catalogue::restore(snapshot).map_err(|error| error.to_string())?;
        let (_storing, old) = (remote.storing.lock(), self.catalogue());
        if old.cluster().is_some_and(|old| new.cluster().is_none_or(|new| new.id != old.id)) {
            return Err("the catalogue belongs to another cluster".to_owned());
        }
        if new.version() > old.version() {
            self.disk.write_atomic(FILE, snapshot).map_err(|error| error.to_string())?;
            self.publish.send_replace(Arc::new(new));
        }
        Ok(())
    }
}

impl Node {
    /// The changes that this remote node asks the other nodes to propose.
    pub(crate) fn remote_proposals(&self) -> Vec<Change> {
        let Some(remote) = &self.control_plane.remote else { return Vec::new() };
        let (catalogue, claim) = (self.control_plane.catalogue(), bootstrap::own_claim(self));
        let known = catalogue.node(NodeId(self.config.node_id));
        let is_registered = known.is_some_and(|it| it.instance == claim.instance && it.address == claim.address);
        let registration = (!is_registered && !self.control_plane.is_doubtful()).then_some(Change::RegisterNode(claim));
        registration.into_iter().chain(remote.outbox.lock().iter().cloned()).collect()
    }

    /// Proposes the changes of a remote node, as far as they concern only that node and are new.
    pub(crate) async fn propose_for_remote(&self, sender: u16, changes: Vec<Change>) -> Result<(), Refusal> {
        for change in changes {
            let is_own = match &change {
                Change::RegisterNode(claim) => claim.node.0 == sender,
                Change::Erasure(ErasureChange::Done { node, .. }) => *node == sender,
                _ => false,
            };
            let command = self.catalogue_command(change);
            if is_own && self.control_plane.catalogue().preview(&command).map_err(Refusal::of_catalogue)?.changed {
                self.change_catalogue(command.change).await?;
            }
        }
        Ok(())
    }
}

/// Lets a remote node take writes as soon as the catalogue allows it.
pub(super) fn follow(node: &Node) {
    newcomer::tell_why(node, &mut super::why_wait(node));
}

/// The reason for refusing writes before the first contact.
pub(super) const NO_CATALOGUE: &str =
    "it is a new remote node, and waits for its first contact: a link, or a bundle (lightcone bundle import)";
/// The operator's choices for a data directory that is a copy.
pub(super) const COPY_REMEDY: &str = "if the directory has no other copy, restart the node with `lightcone server \
    --only-copy`; otherwise remove the region and invite it again";
/// The name ends like those of Raft's snapshots, so that the file is encrypted with them.
const FILE: &str = "remote-snapshot";
