//! Writes a bundle piece by piece, for a client that stores the pieces in a file.

use std::time::Duration;

use bytes::Bytes;
use lc_api::bundles::{Exported, NewExport, Transfer};
use lc_bundle::{Header, Writer};
use lc_core::wire::put_bytes;
use lc_core::{NodeId, VersionVector};
use lc_env::{Random, RealRandom};
use lc_member::bundles::{BundleError, Export, ExportStep, Start};

use super::{RETRY, STEP_TIMEOUT, ledger};
use crate::Node;
use crate::admin::Refusal;

/// An export in progress.
pub(super) struct Session {
    recipient: u16,
    export: Export,
    /// `None` once the last piece is written, or a piece has failed.
    writer: Option<Writer>,
    created_ms: u64,
    /// The version of the catalogue that the recipient is expected to have.
    catalogue: u64,
    /// Set by the last piece: the entries and the catalogue that the recipient has after the import.
    outcome: Option<(VersionVector, u64)>,
    /// The write before which the bundle ends.
    blocked: Option<(u16, u64, Vec<String>)>,
    result: Exported,
}

impl Node {
    /// Begins a bundle for a remote region, or on a remote node for another region.
    pub fn begin_export(&self, request: NewExport) -> Result<Transfer, Refusal> {
        let NewExport { region, since_last, full } = request;
        let (known, catalogue) = (self.known(), self.control_plane.catalogue());
        let no_contact = || Refusal::unavailable("this node has no catalogue yet; import a bundle first");
        let cluster_id = catalogue.cluster().ok_or_else(no_contact)?.id.to_string();
        let nodes = known.distant.iter().filter(|(peer, _)| peer.region == region).map(|(peer, _)| peer.node_id);
        let unknown = || {
            let text =
                format!("no bundles can go to {region:?} from here; `lightcone bundle status` lists the regions");
            Refusal::not_found(text)
        };
        let recipient = nodes.min().ok_or_else(unknown)?;
        let contact = self.remote.ledger.lock().contacts.get(&recipient).cloned().unwrap_or_default();
        let (start, catalogue) = match (full, since_last) {
            (true, true) => return Err(Refusal::invalid("full and since_last exclude each other")),
            (true, false) => (Start::Full, 0),
            (false, true) => (Start::After(contact.exported), contact.exported_catalogue),
            (false, false) => (Start::After(VersionVector::new()), contact.confirmed_catalogue),
        };
        self.update_erasure_fence();
        let export = self.member.read().begin_export(NodeId(recipient), start)?;
        let (mut salt, created_ms) = ([0; 32], self.right_ms());
        RealRandom.fill(&mut salt);
        let (here, random) = (&self.config.region, RealRandom.u64() as u16);
        let file_name = format!("{here}-to-{region}-{created_ms}-{random:04x}.bundle");
        let header = Header { cluster_id, sender: self.config.node_id, region: region.clone(), created_ms, salt };
        let writer = Some(Writer::new(header, &self.bundle_key(recipient)?));
        self.audit(lc_audit::Event::new("export", format!("write the bundle {file_name} for {region}")));
        let result = Exported { region, ..Exported::default() };
        let session =
            Session { recipient, export, writer, created_ms, catalogue, outcome: None, blocked: None, result };
        Ok(Transfer { id: self.remote.exports.add(self.now(), session), file_name, needs_chunks: false })
    }

    /// The piece of the file that begins at `offset`; empty at the end. If the future is dropped, the export fails.
    pub async fn export_piece(&self, id: &str, offset: u64) -> Result<Bytes, Refusal> {
        let session = self.remote.exports.get(self.now(), id)?;
        let mut session = session.lock().await;
        if offset != session.result.bytes || session.writer.is_none() && session.outcome.is_none() {
            return Err(Refusal::invalid("the export was interrupted; export again"));
        }
        let Some(mut writer) = session.writer.take() else { return Ok(Bytes::new()) };
        let piece = match self.next_part(&mut session).await? {
            Some(part) => {
                crate::run_blocking(|| self.audit_bundle_part(NodeId(session.recipient), &part));
                let piece = crate::run_blocking(|| writer.part(&part))?;
                session.writer = Some(writer);
                piece
            }
            None => crate::run_blocking(|| self.last_piece(&mut session, writer))?,
        };
        session.result.bytes += piece.len() as u64;
        Ok(piece.into())
    }

    /// Records that the file is stored, so that `since_last` continues after it. Safe to cancel.
    pub async fn finish_export(&self, id: &str) -> Result<Exported, Refusal> {
        let session = self.remote.exports.get(self.now(), id)?;
        let session = session.lock().await;
        let (upto, catalogue) = session.outcome.clone().ok_or_else(|| Refusal::invalid("the export is incomplete"))?;
        {
            let mut ledger = self.remote.ledger.lock();
            let contact = ledger.contacts.entry(session.recipient).or_default();
            (contact.exported, contact.exported_catalogue) = (upto, catalogue);
        }
        crate::run_blocking(|| ledger::save(self)).map_err(Refusal::unavailable)?;
        self.remote.exports.remove(id);
        Ok(Exported { writes: session.export.entries, ..session.result.clone() })
    }

    /// `None`: the bundle has no more parts.
    async fn next_part(&self, session: &mut Session) -> Result<Option<Bytes>, Refusal> {
        let mut since = self.now();
        loop {
            let step = crate::run_blocking(|| self.member.read().export_step(&mut session.export));
            let waited = self.now().saturating_sub(since);
            match step {
                Ok(ExportStep::Part(part)) => return Ok(Some(part)),
                Ok(ExportStep::Done) => return Ok(None),
                Ok(ExportStep::Blocked) => {
                    let blocked = self.member.read().blocked_write(NodeId(self.config.node_id));
                    session.blocked = blocked.as_ref().map(|it| (it.dot.replica.0, it.dot.seq, it.tables.clone()));
                    let blocked = blocked.map(|write| self.describe_blocked(write));
                    let confirmed = || "another region has the next write, and will pass it on".to_owned();
                    session.result.held_back =
                        Some(blocked.map_or_else(confirmed, |it| format!("{it}; {}", it.action())));
                    return Ok(None);
                }
                Ok(ExportStep::Again) => {
                    since = self.now();
                    continue;
                }
                Ok(ExportStep::Held(why)) if !session.export.is_full() && waited > HELD_TIMEOUT => {
                    session.result.held_back = Some(why);
                    return Ok(None);
                }
                Ok(ExportStep::Held(why)) | Err(BundleError::Busy(why)) if waited > STEP_TIMEOUT => {
                    return Err(BundleError::Busy(why).into());
                }
                Ok(ExportStep::Held(_)) | Err(BundleError::Busy(_)) => self.wakeup.urgent(),
                Err(error) => return Err(error.into()),
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    fn last_piece(&self, session: &mut Session, writer: Writer) -> Result<Vec<u8>, Refusal> {
        let manifest = self.member.read().finish_export(&session.export);
        // Read last, so that it explains every entry that was stripped or discarded.
        let catalogue = self.control_plane.catalogue();
        let (blocked, problems) = (session.blocked.clone(), self.problems_found(&session.result.region));
        let journal_start = self.member.read().remote_journal_start();
        let status =
            super::Status { catalogue: catalogue.version(), blocked, problems, journal_start, ..self.own_status() };
        let has_catalogue = self.config.remote.is_none() && session.catalogue < catalogue.version();
        let mut bytes = Vec::new();
        manifest.encode(&mut bytes);
        put_bytes(&mut bytes, &serde_json::to_vec(&status).unwrap_or_default());
        bytes.extend(if has_catalogue { catalogue.snapshot_for_remote() } else { Vec::new() });
        let piece = writer.finish(&bytes, |signed| {
            let identity = crate::peers::links::identity(&self.config.link);
            identity.and_then(|it| it.sign(signed, session.created_ms)).map_err(Refusal::unavailable)
        })?;
        session.outcome = Some((manifest.upto, catalogue.version()));
        Ok(piece)
    }
}

/// Several round trips between near regions.
const HELD_TIMEOUT: Duration = Duration::from_secs(3);
