//! Verifies a bundle's envelope, and applies its chunks in order. An interrupted import can be repeated.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_api::bundles::{Imported, Transfer};
use lc_bundle::{Cipher, Envelope, Header};
use lc_core::wire::{Malformed, Reader};
use lc_core::{Dot, Level, NodeId, ReplicaId};
use lc_member::EntryBatch;
use lc_member::bundles::{BundleError, Manifest, Part, accept_future_timestamps};

use super::{RETRY, STEP_TIMEOUT, Status, ledger};
use crate::Node;
use crate::admin::Refusal;

/// An import in progress.
pub(super) struct Session {
    envelope: Envelope,
    cipher: Cipher,
    manifest: Manifest,
    status: Status,
    /// Whether the operator accepts timestamps in the future.
    accepts_future: bool,
    /// The number of the next chunk.
    next: usize,
    result: Imported,
}

impl Node {
    /// Checks a bundle's envelope, and takes its catalogue. If the future is dropped, the import can be repeated.
    pub async fn begin_import(&self, envelope: Bytes, accepts_future: bool) -> Result<Transfer, Refusal> {
        if accepts_future && self.config.remote.is_some() {
            return Err(Refusal::invalid("a remote node cannot accept future timestamps; correct the wrong clock"));
        }
        let envelope = Envelope::decode(envelope)?;
        let (region, header) = (self.check_envelope(&envelope)?, &envelope.header);
        let cipher = Cipher::new(&self.bundle_key(header.sender)?, &header.salt);
        let (manifest, status, catalogue) = decode(envelope.manifest(&cipher)?).map_err(lc_bundle::Error::from)?;
        // Its sender could not know which region may import the bundle's writes.
        let is_outdated = manifest.placement < self.tables().placement_version();
        if header.region != self.config.region && !is_outdated {
            return Err(self.misaddressed(header));
        }
        let lacks_catalogue = catalogue.is_empty() && self.control_plane.catalogue().version() < status.catalogue;
        if lacks_catalogue && self.config.remote.is_some() {
            return Err(BundleError::Gap.into());
        }
        let lost = self.member.read().lost_writes(&manifest, &status.journal_start);
        let needed = manifest.after.iter().filter(|(origin, _)| lost.get(*origin) == 0).collect();
        if !self.member.read().has_applied(&needed) {
            return Err(BundleError::Gap.into());
        }
        let mut skipped_lost_writes_of = Vec::new();
        if self.config.remote.is_none() {
            self.admit_sender(header.sender, &status).await?;
            self.remote.levels.lock().insert(NodeId(header.sender), Level(status.level));
            let skipped = self.skip_lost_writes(&manifest, &status).await;
            skipped_lost_writes_of = skipped.map_err(|error| self.import_failed(&region, error))?;
        } else if !catalogue.is_empty() {
            crate::run_blocking(|| self.control_plane.receive_catalogue(&catalogue)).map_err(Refusal::invalid)?;
            self.control_plane.wait_for(status.catalogue).await;
            if self.tables().version < status.catalogue {
                return Err(BundleError::Busy("this node is still applying the catalogue".to_owned()).into());
            }
        }
        // This bundle may be the one that shows that the last node is upgraded.
        if accepts_future && self.tables().level() < Level::LIFECYCLE {
            let text =
                "future timestamps need format level 14; nothing was imported, retry once every node is upgraded";
            return Err(Refusal::unavailable(text));
        }
        self.member.write().check_own_clock(self.now(), self.wall_ms(), Some(header.created_ms));
        self.member.read().check_bundle(&manifest)?;
        let needs_chunks = !self.member.read().has_bundle(&manifest);
        let result = Imported { region, created_ms: header.created_ms, skipped_lost_writes_of, ..Imported::default() };
        let next = if needs_chunks { 0 } else { envelope.chunk_count() };
        let session = Session { envelope, cipher, manifest, status, accepts_future, next, result };
        let id = self.remote.imports.add(self.now(), session);
        Ok(Transfer { id, file_name: String::new(), needs_chunks })
    }

    /// Applies the next chunk. If the future is dropped, the chunk can be sent again.
    pub async fn import_chunk(&self, id: &str, chunk: Bytes) -> Result<Imported, Refusal> {
        let session = self.remote.imports.get(self.now(), id)?;
        let mut session = session.lock().await;
        let part = crate::run_blocking(|| {
            let bytes = session.envelope.part(&session.cipher, session.next, &chunk)?;
            Part::decode(bytes).map_err(|_| lc_bundle::Error::Damaged)
        })?;
        match part {
            Part::Entries { .. } if session.result.blocked.is_some() => {}
            Part::Entries { frame, dots } => {
                let (sender, new) = (NodeId(session.envelope.header.sender), self.member.read().count_lacking(&dots));
                let frame = match session.accepts_future {
                    true => crate::run_blocking(|| accept_future_timestamps(&frame, sender, self.right_ms())),
                    false => frame,
                };
                self.until_done(|| {
                    self.receive_entries(sender, EntryBatch::split(&frame).unwrap_or_default());
                    let member = self.member.read();
                    let is_done = member.count_lacking(&dots) == 0 || member.blocked_among(sender, &dots).is_some();
                    if is_done { Ok(()) } else { Err(member.why_not_imported(self.wall_ms(), &frame)) }
                })
                .await
                .map_err(|error| self.import_failed(&session.result.region, error))?;
                let member = self.member.read();
                let lacking = member.count_lacking(&dots);
                session.result.applied += (new - lacking) as u64;
                if lacking > 0 {
                    let blocked = member
                        .blocked_among(sender, &dots)
                        .ok_or_else(|| member.why_not_imported(self.wall_ms(), &frame))?;
                    let blocked = self.describe_blocked(blocked);
                    let action = if blocked.stored_in.is_empty() {
                        blocked.action()
                    } else {
                        "import this file there".to_owned()
                    };
                    session.result.blocked = Some(format!("{blocked}; {action}"));
                }
            }
            Part::Records(range) => {
                let manifest = &session.manifest;
                self.until_done(|| {
                    self.with_member(|it, out| it.import_records((self.now(), self.wall_ms()), manifest, &range, out))
                })
                .await
                .map_err(|error| self.import_failed(&session.result.region, error))?;
                session.result.has_records = true;
            }
        }
        self.sync_imported().await?;
        session.next += 1;
        Ok(session.result.clone())
    }

    /// Returns once the whole bundle is durable, and takes its confirmations. Safe to cancel.
    pub async fn finish_import(&self, id: &str) -> Result<Imported, Refusal> {
        let session = self.remote.imports.get(self.now(), id)?;
        let session = session.lock().await;
        if session.next < session.envelope.chunk_count() {
            return Err(Refusal::invalid("the import is incomplete"));
        }
        let flushing = || BundleError::Busy("the records are still being written to the disk".to_owned());
        let is_done = || session.result.blocked.is_some() || self.member.read().has_applied(&session.manifest.upto);
        self.until_done(|| is_done().then_some(()).ok_or_else(flushing)).await?;
        self.sync_imported().await?;
        let sender = session.envelope.header.sender;
        let digests_agree = self.member.write().finish_import(NodeId(sender), &session.manifest);
        if digests_agree == Some(false) {
            tracing::error!(region = session.result.region, "a bundle's sender has the same writes but other records");
        }
        {
            let mut ledger = self.remote.ledger.lock();
            let confirmed = &mut ledger.contacts.entry(sender).or_default().confirmed_catalogue;
            *confirmed = session.status.catalogue.max(*confirmed);
        }
        crate::run_blocking(|| ledger::save(self)).map_err(Refusal::unavailable)?;
        self.remote.imports.remove(id);
        self.note_imported(&session.result.region, session.result.created_ms, session.status.problems.clone());
        let blocked = session.result.blocked.clone().or_else(|| self.reported_block(sender, &session.status));
        Ok(Imported { digests_agree, blocked, ..session.result.clone() })
    }

    /// Records the write that a remote node has left out of its bundle, and describes it unless it has arrived since.
    fn reported_block(&self, sender: u16, status: &Status) -> Option<String> {
        let (replica, seq, tables) = status.blocked.clone()?;
        let (member, dot) = (self.member.read(), Dot::new(ReplicaId(replica), seq));
        if dot.replica.node().0 != sender || member.count_lacking(&[dot]) == 0 {
            return None;
        }
        member.note_blocked_write(dot, tables);
        let blocked = self.describe_blocked(member.blocked_write(NodeId(sender))?);
        Some(format!("{blocked}; {}", blocked.action()))
    }

    fn misaddressed(&self, header: &Header) -> Refusal {
        let (region, here) = (&header.region, &self.config.region);
        Refusal::invalid(format!("the bundle is for {region}, and this node is in {here}; nothing was imported"))
    }

    /// Checks the cluster, the recipient and the signature. Returns the sender's region.
    fn check_envelope(&self, envelope: &Envelope) -> Result<String, Refusal> {
        let Header { cluster_id, sender, region, created_ms, .. } = &envelope.header;
        let refused = |why: String| Refusal::invalid(format!("{why}; nothing was imported"));
        let catalogue = self.control_plane.catalogue();
        if catalogue.cluster().is_some_and(|cluster| cluster.id.to_string() != *cluster_id) {
            return Err(refused("the bundle is from another cluster".to_owned()));
        }
        let identity = crate::peers::links::identity(&self.config.link);
        let signer = identity.and_then(|identity| identity.verify(&envelope.signed, &envelope.proof, *created_ms));
        let signer =
            signer.map_err(|error| refused(format!("the bundle is damaged or from another cluster: {error}")))?;
        let is_from_remote = self.config.remote.is_none() && self.tables().remotes().contains_key(&NodeId(*sender));
        if *region != self.config.region && !is_from_remote {
            return Err(self.misaddressed(&envelope.header));
        }
        let is_removed = catalogue.node(NodeId(*sender)).is_some_and(|node| !node.is_active());
        if signer.node_id() != *sender || is_removed {
            return Err(refused(format!("the bundle was signed by {signer}, which was removed or is not its sender")));
        }
        Ok(signer.region().to_owned())
    }

    /// Proposes a remote node's changes. Its entries are taken only from the data directory that the catalogue knows.
    async fn admit_sender(&self, sender: u16, status: &Status) -> Result<(), Refusal> {
        let proposed = self.propose_for_remote(sender, status.proposals.clone()).await;
        match self.control_plane.catalogue().node(NodeId(sender)).and_then(|node| node.instance) {
            // The next bundle repeats any other proposal.
            Some(instance) if instance == status.instance => Ok(()),
            Some(_) => Err(Refusal::invalid(format!(
                "the bundle is from a copy or a replacement of node {sender}'s data directory; nothing was imported"
            ))),
            None => proposed.and(Err(Refusal::unavailable("the sender is not registered yet; retry"))),
        }
    }

    /// Skips the lost writes that a bundle depends on, and returns their regions. Writes that arrive meanwhile are not lost.
    async fn skip_lost_writes(&self, manifest: &Manifest, status: &Status) -> Result<Vec<String>, BundleError> {
        let mut nodes = BTreeSet::new();
        let outcome =
            self.until_done(|| self.member.write().skip_lost_writes(manifest, &status.journal_start, &mut nodes)).await;
        let catalogue = self.control_plane.catalogue();
        let regions: BTreeSet<String> =
            nodes.into_iter().filter_map(|id| Some(catalogue.node(id)?.region.clone())).collect();
        // The import may still fail, and its repetition has nothing left to skip.
        if !regions.is_empty() {
            tracing::warn!(?regions, "a bundle import has skipped the lost writes of a removed node");
        }
        outcome.map(|()| Vec::from_iter(regions))
    }

    /// Repeats a step while the member is busy.
    async fn until_done(&self, mut step: impl FnMut() -> Result<(), BundleError>) -> Result<(), BundleError> {
        let (deadline, mut pause) = (self.now() + STEP_TIMEOUT, RETRY);
        loop {
            match crate::run_blocking(&mut step) {
                Err(error) if error.is_temporary() && self.now() < deadline => tokio::time::sleep(pause).await,
                outcome => return outcome,
            }
            pause = (pause * 2).min(RETRY * 16);
        }
    }

    async fn sync_imported(&self) -> Result<(), Refusal> {
        let end = self.member.read().appended();
        self.wakeup.urgent();
        self.durable(end).await.map_err(Refusal::unavailable)
    }
}

/// The manifest, the sender's status, and the catalogue, which may be empty.
fn decode(bytes: Bytes) -> Result<(Manifest, Status, Bytes), Malformed> {
    let mut reader = Reader::new(bytes);
    let manifest = Manifest::decode(&mut reader)?;
    let status = serde_json::from_slice(&reader.bytes(lc_bundle::CHUNK_BYTES_MAX, "status")?);
    Ok((manifest, status.map_err(|_| Malformed::Unknown("status"))?, reader.rest()))
}
