//! Reads the parts of a bundle. Entries leave in the order of the journal, so every prefix is causally complete.

use std::ops::ControlFlow;

use bytes::Bytes;
use lc_core::wire::put_varint;
use lc_core::{Dot, NodeId, ReplicaId, Span, VersionVector};
use lc_crdt::{Entry, Known, Op, SpanLimits, SpanWriter};
use lc_db::erasure::KeyHashes;
use lc_journal::Position;
use lc_policy::{KeyClass, Quotes, Tables};
use lc_repl::{Message, Replicator};

use super::{BundleError, ENTRIES, Manifest, RECORDS};
use crate::log::{begins_after, sends_after};
use crate::member::Member;
use crate::member::remote::blocked::restricted_tables_of;
use crate::member::remote::final_entries;
use crate::member::slices::batches::Received;
use crate::{Label, Outgoing, Settings, placement, wire};

/// Where a bundle begins.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Start {
    /// After the entries that the recipient has confirmed, and after those in this vector.
    After(VersionVector),
    /// With all records.
    Full,
}

/// The progress of one bundle.
#[derive(Debug)]
pub struct Export {
    recipient: NodeId,
    region: String,
    manifest: Manifest,
    /// The entries that are left out, or were read already.
    covered: VersionVector,
    /// On a remote node, its last write. The bundle carries the entries of other nodes only before this one.
    last_own: Option<Dot>,
    /// The position from which records are still to be read.
    records_from: Option<Bytes>,
    position: Position,
    end: Position,
    /// The number of entries so far.
    pub entries: u64,
}

/// The result of one step of an export.
#[derive(Debug)]
pub enum ExportStep {
    /// The next part.
    Part(Bytes),
    /// The step found nothing to send; there may be more.
    Again,
    /// The next entry must not leave now, for this reason. A bundle without records may end here.
    Held(String),
    /// The recipient may not take the next entry, which [`Member::blocked_write`] describes. The bundle ends here.
    Blocked,
    /// The bundle is complete.
    Done,
}

impl Export {
    /// Whether the bundle has records, and so must reach its end.
    pub fn is_full(&self) -> bool {
        self.manifest.is_full
    }
}

impl Settings {
    /// Whether this node is remote, and the recipient normally gets the entries of `origin` over its links. A bundle
    /// carries them too, because this node's writes depend on them and their origin may be down.
    fn is_only_carried(&self, tables: &Tables, origin: NodeId) -> bool {
        self.as_remote(tables).is_some() && origin != self.node && !self.left.contains(&origin)
    }
}

impl Member {
    /// Begins a bundle for a node: a remote one, or on a remote node any other.
    pub fn begin_export(&self, recipient: NodeId, start: Start) -> Result<Export, BundleError> {
        let (region, journal) = (self.region_of(recipient).to_owned(), &self.write_path.journal);
        let applied = self.replicator.applied();
        let dropped = sends_after(journal, &self.state_transfer.adopted, &self.tables, applied);
        let is_remote = self.settings.as_remote(&self.tables).is_some();
        let mut manifest = Manifest { placement: self.tables.placement_version(), ..Manifest::default() };
        let covered = match start {
            Start::Full if is_remote => {
                return Err(failed("a remote node keeps all of its unconfirmed writes, so it never needs --full"));
            }
            Start::Full => {
                manifest.is_full = true;
                applied.clone()
            }
            Start::After(mut covered) => {
                self.replicator.peer(recipient).iter().for_each(|view| covered.merge(&view.have));
                let is_sent = |node: NodeId| node != recipient && !self.settings.is_only_carried(&self.tables, node);
                if is_remote {
                    // Another region has confirmed these.
                    covered.merge(&dropped);
                }
                manifest.after = covered.iter().filter(|(origin, _)| is_sent(origin.node())).collect();
                for (origin, _) in applied.iter().filter(|(origin, _)| !is_sent(origin.node())) {
                    covered
                        .raise(origin, last_entry_in(&self.settings, &self.tables, &self.replicator, &region, origin));
                }
                covered
            }
        };
        if !covered.covers_all(&dropped) && !manifest.is_full {
            return Err(BundleError::NeedsFull(region));
        }
        manifest.upto = if manifest.is_full { applied.clone() } else { manifest.after.clone() };
        let new = applied.iter().filter(|&(origin, seq)| seq > covered.get(origin));
        let first = new.map(|(origin, _)| journal.seek(origin.0, covered.get(origin) + 1)).min();
        let (end, records_from) = (journal.appended(), manifest.is_full.then(Bytes::new));
        let position = first.map_or(end, |first| first.max(journal.first()));
        let last_own = is_remote.then(|| self.last_dot());
        Ok(Export { recipient, region, manifest, covered, last_own, records_from, position, end, entries: 0 })
    }

    /// On a remote node, each replica's last entry that no bundle can carry, because the journal begins after it.
    pub fn remote_journal_start(&self) -> Vec<(u16, u64)> {
        let start = begins_after(&self.write_path.journal, &self.state_transfer.adopted);
        start
            .iter()
            .filter(|_| self.settings.as_remote(&self.tables).is_some())
            .map(|(origin, seq)| (origin.0, seq))
            .collect()
    }

    /// Reads the next part, which takes a few milliseconds.
    pub fn export_step(&self, export: &mut Export) -> Result<ExportStep, BundleError> {
        if export.manifest.placement != self.tables.placement_version() || self.broken {
            return Err(failed(
                "a placement change, a failover or a disk failure interrupted the export; export again",
            ));
        }
        match export.records_from.clone() {
            Some(from) => self.export_records(export, from),
            None if export.position >= export.end => Ok(ExportStep::Done),
            None => self.export_entries(export),
        }
    }

    /// The manifest of the parts that were read.
    pub fn finish_export(&self, export: &Export) -> Manifest {
        // Bundles leave out the values of keys that are being erased, so the rows may differ until these are deleted.
        let digest = self
            .digest_with(export.recipient)
            .filter(|_| self.erasing.is_empty())
            .map(|digest| (self.replicator.applied().clone(), digest));
        Manifest { reports: self.reports(), digest, ..export.manifest.clone() }
    }

    fn export_records(&self, export: &mut Export, from: Bytes) -> Result<ExportStep, BundleError> {
        let is_fit = self.is_fit_for_snapshot().map_err(failed)? && self.has_records().is_ok();
        if !is_fit || self.has_backlog() || self.has_locked_keys() {
            return Err(BundleError::Busy("this node is receiving records or applying a large write".to_owned()));
        }
        let (mut rows, mut space) = (SpanWriter::default(), SpanLimits { bytes: PART_BYTES / 4, cells: CELLS_MAX });
        let (mut span, none) = (Span { from, to: Bytes::new() }, Bytes::new());
        let wanted = |key: &[u8]| self.tables.may_receive(&export.region, key) && !self.erasing.covers(key);
        let (cut, fetches) = lc_store::without_waiting(|| {
            rows.read(&self.records, &span, (&Known::new(&none), 0, 0), &wanted, &mut space)
        });
        if !fetches.is_empty() {
            return Err(BundleError::Busy("records are being fetched from the bucket".to_owned()));
        }
        export.records_from = cut.map_err(failed)?;
        span.to = export.records_from.clone().unwrap_or_default();
        // The entries up to here follow the records, so the bundle is complete only once they are durable and final.
        export.end = self.write_path.journal.appended();
        let mut part = vec![RECORDS];
        span.encode(&mut part);
        self.replicator.applied().encode(&mut part);
        put_varint(&mut part, self.write_path.clock.last().0);
        part.extend_from_slice(&rows.finish());
        Ok(ExportStep::Part(part.into()))
    }

    fn export_entries(&self, export: &mut Export) -> Result<ExportStep, BundleError> {
        let (journal, limits) =
            (&self.write_path.journal, final_entries(&self.settings, &self.tables, &self.replicator));
        if export.position >= journal.durable() {
            return Ok(ExportStep::Held("the latest writes are not durable yet".to_owned()));
        }
        let mut records = Vec::new();
        let read = journal.read(export.position, PART_BYTES, |record| {
            let next = record.next;
            records.push((Dot::new(ReplicaId(record.replica), record.seq), record.payload, next));
            if next < export.end { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        let next = read.map_err(|error| failed(format!("cannot read the journal: {error}")))?;
        let (mut entries, mut held) = (Vec::new(), None);
        for (dot, bytes, next) in records {
            if !export.covered.covers(dot)
                && (!self.settings.is_only_carried(&self.tables, dot.replica.node())
                    || can_carry(&self.tables, &self.erasing, export, &bytes)?)
            {
                let entry = match limits.get(&dot.replica) {
                    Some(last) if dot.seq > *last => ExportStep::Held(not_final(&self.settings, &self.tables, dot)),
                    _ => self.entry_for_bundle(&export.region, bytes)?,
                };
                let ExportStep::Part(bytes) = entry else {
                    held = Some(entry);
                    break;
                };
                entries.push(without_erased_values(
                    &self.settings,
                    &self.tables,
                    &self.erasing,
                    export.recipient,
                    bytes,
                )?);
                export.covered.raise(dot.replica, dot.seq);
                export.manifest.upto.raise(dot.replica, dot.seq);
            }
            export.position = next;
        }
        if held.is_none() {
            export.position = export.position.max(next);
        }
        if entries.is_empty() {
            return Ok(held.unwrap_or(ExportStep::Again));
        }
        export.entries += entries.len() as u64;
        let frame = wire::encode(&Message::Entries { entries: entries.into(), urgent: false });
        let outgoing = Outgoing { to: export.recipient, frame, label: Label::Entries };
        outgoing.check_placement(&self.outlines, &self.tables, &export.region).map_err(failed)?;
        Ok(ExportStep::Part([&[ENTRIES][..], &outgoing.frame].concat().into()))
    }

    /// A part with an entry, without the tables that a region does not store; or the reason why it cannot leave now.
    fn entry_for_bundle(&self, region: &str, bytes: Bytes) -> Result<ExportStep, BundleError> {
        if self.tables.placement_version() == 0 && self.tables.restricted().is_empty() {
            return Ok(ExportStep::Part(bytes));
        }
        let Some(outline) = self.outlines.if_ready(bytes.clone(), &self.tables).map_err(failed)? else {
            return Ok(ExportStep::Held("a large write is still being prepared".to_owned()));
        };
        if self.settings.as_remote(&self.tables).is_none() && placement::lacks_for(&outline.entry, &self.tables, region)
        {
            return Err(BundleError::NeedsFull(region.to_owned()));
        }
        let stripped = self.outlines.stripped(&outline, &self.tables, region);
        if stripped.is_some() && self.settings.as_remote(&self.tables).is_some() && outline.entry.dot.replica == self.me
        {
            self.note_blocked_write(outline.entry.dot, restricted_tables_of(&self.tables, &outline.entry));
            return Ok(ExportStep::Blocked);
        }
        Ok(ExportStep::Part(stripped.unwrap_or(bytes)))
    }
}

pub(super) fn failed(why: impl ToString) -> BundleError {
    BundleError::Failed(why.to_string())
}

/// Bytes of the journal in one part.
const PART_BYTES: usize = 1 << 20;
/// Cells in one part of records: a few milliseconds.
const CELLS_MAX: usize = 20_000;

/// The last entry of `origin` that some node of a region is known to have.
fn last_entry_in(
    settings: &Settings,
    tables: &Tables,
    replicator: &Replicator<Received>,
    region: &str,
    origin: ReplicaId,
) -> u64 {
    if settings.region_of(tables, origin.node()) == region {
        return u64::MAX;
    }
    let nodes = replicator.peers().filter(|(node, _)| settings.region_of(tables, *node) == region);
    nodes.map(|(_, view)| view.have.get(origin)).max().unwrap_or(0)
}

/// Whether a later write in the bundle depends on another node's entry, and the copy here has everything that the
/// recipient stores. It lacks restricted tables, and may lack the values of keys that are being erased.
fn can_carry(tables: &Tables, erasing: &KeyHashes, export: &Export, bytes: &Bytes) -> Result<bool, BundleError> {
    if export.last_own.is_none_or(|last| export.covered.covers(last)) {
        return Ok(false);
    }
    let entry = Entry::decode_outline(bytes.clone()).map_err(failed)?;
    let may_be_redacted = |key: &Bytes| erasing.covers(key) || KeyClass::of(key).quotes() == Quotes::Entries;
    let is_redacted = !erasing.is_empty() && entry.ops.iter().filter_map(Op::key).any(may_be_redacted);
    Ok(!is_redacted && !placement::lacks_for(&entry, tables, &export.region))
}

/// An entry without the values of keys that are being erased. A remote node sends its entries as they are, because
/// the other regions pass them on to each other, and must all have the same ones.
fn without_erased_values(
    settings: &Settings,
    tables: &Tables,
    erasing: &KeyHashes,
    recipient: NodeId,
    bytes: Bytes,
) -> Result<Bytes, BundleError> {
    if erasing.is_empty() || settings.as_remote(tables).is_some() {
        return Ok(bytes);
    }
    let mut entry = Entry::decode(bytes.clone()).map_err(failed)?;
    Ok(if erasing.remove_values(&mut entry, recipient) { placement::encoded(entry).1 } else { bytes })
}

fn not_final(settings: &Settings, tables: &Tables, dot: Dot) -> String {
    format!("a failover could still discard the latest writes of {}", settings.region_of(tables, dot.replica.node()))
}
