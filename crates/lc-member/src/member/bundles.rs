//! The content of bundles: the replication stream without its conversation. `lc-bundle` compresses, encrypts and signs
//! it. docs/formats/bundle.md specifies the bytes.

mod export;
mod import;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Dot, Hlc, NodeId, ReplicaId, Span, VersionVector, limits};
use lc_crdt::{Entry, Note, Op, PLACE_BYTES_MAX, SpanRows};
use lc_repl::{Message, Report, Watermark};

use crate::{Frame, FrameError, wire};

pub use super::remote::blocked::BlockedWrite;
pub use export::{Export, ExportStep, Start};

/// Why a bundle cannot be written or applied.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BundleError {
    /// The journal cannot supply the entries that the recipient lacks.
    #[error("the journal no longer has all writes that {0} lacks; export with --full")]
    NeedsFull(String),
    /// The bundle builds on one that has not been imported.
    #[error(
        "an earlier bundle is missing, so nothing was imported; import that bundle first, or export again without \
         --since-last"
    )]
    Gap,
    /// The next write or record has a timestamp this many ms ahead of the recipient's time.
    #[error("the bundle is {0} ms ahead of this node's clock")]
    Ahead(u64),
    /// The bundle depends on writes of these regions, which may still arrive over links.
    #[error("the next write depends on writes of {0} that this node lacks and the bundle could not carry")]
    Lacks(String),
    /// The step may succeed shortly.
    #[error("{0}; retry")]
    Busy(String),
    /// The bundle cannot be completed.
    #[error("{0}")]
    Failed(String),
}

impl BundleError {
    /// Whether the same step may succeed later.
    pub fn is_temporary(&self) -> bool {
        matches!(self, BundleError::Busy(_) | BundleError::Lacks(_))
    }
}

/// The description of a bundle's content.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Manifest {
    /// Whether the bundle begins with all records.
    pub is_full: bool,
    /// The sender's placement version.
    pub placement: u64,
    /// The entries that the recipient must have before the import.
    pub after: VersionVector,
    /// The entries that the recipient has after the import.
    pub upto: VersionVector,
    /// The reports of the sender, and of the nodes that it knows.
    pub reports: Vec<Report>,
    /// The sender's applied entries, and the digest of the rows that both nodes may have.
    pub digest: Option<(VersionVector, u128)>,
}

/// One decoded part of a bundle.
pub enum Part {
    /// Entries in causal order.
    Entries {
        /// A frame of entries, as a link carries it.
        frame: Bytes,
        /// Their dots.
        dots: Vec<Dot>,
    },
    /// All records of a range.
    Records(Box<RecordRange>),
}

/// The records of a range, at one version vector.
pub struct RecordRange {
    span: Span,
    vector: VersionVector,
    hlc: Hlc,
    rows: SpanRows,
}

impl Part {
    /// Decodes the bytes of [`ExportStep::Part`]. Does not need the member.
    pub fn decode(bytes: Bytes) -> Result<Part, FrameError> {
        let mut reader = Reader::new(bytes);
        if reader.bounded(u64::from(RECORDS), "kind of a part")? == u64::from(RECORDS) {
            let (span, vector) = (Span::decode(&mut reader, PLACE_BYTES_MAX)?, VersionVector::decode(&mut reader)?);
            let hlc = Hlc(reader.varint("timestamp of records")?);
            return Ok(Part::Records(Box::new(RecordRange {
                span,
                vector,
                hlc,
                rows: SpanRows::decode(reader.rest())?,
            })));
        }
        let frame = reader.rest();
        let Frame::Entries { entries, .. } = wire::decode(frame.clone())? else {
            return Err(Malformed::Unknown("frame in a bundle").into());
        };
        let dots = entries.into_iter().map(|bytes| Entry::decode_outline(bytes).map(|entry| entry.dot));
        Ok(Part::Entries { frame, dots: dots.collect::<Result<_, _>>()? })
    }
}

/// A frame in which the sender's entries that are dated after `now_ms` have a [`Note::Imported`], so that every node
/// accepts them. They keep their timestamps, because the sender's rows have these.
pub fn accept_future_timestamps(frame: &Bytes, sender: NodeId, now_ms: u64) -> Bytes {
    let accepted = |bytes: &Bytes| {
        let mut entry = Entry::decode(bytes.clone()).ok()?;
        (entry.dot.replica.node() == sender && entry.hlc.ms() > now_ms).then_some(())?;
        entry.ops.insert(0, Op::Note(Note::Imported { at_ms: now_ms }));
        Some(crate::placement::encoded(entry).1).filter(|bytes| bytes.len() <= limits::ENTRY_BYTES_MAX)
    };
    let entries: Vec<Bytes> = entries_of(frame).into_iter().map(|bytes| accepted(&bytes).unwrap_or(bytes)).collect();
    wire::encode(&Message::Entries { entries: entries.into(), urgent: false })
}

/// The entries in the frame of a [`Part::Entries`].
fn entries_of(frame: &Bytes) -> Vec<Bytes> {
    match wire::decode(frame.clone()) {
        Ok(Frame::Entries { entries, .. }) => entries,
        _ => Vec::new(),
    }
}

impl Manifest {
    /// Appends its bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.is_full));
        put_varint(out, self.placement);
        self.after.encode(out);
        self.upto.encode(out);
        encode_reports(&self.reports, out);
        put_bytes(out, &self.digest.as_ref().map(|(_, digest)| digest.to_le_bytes().to_vec()).unwrap_or_default());
        self.digest.iter().for_each(|(at, _)| at.encode(out));
    }

    /// Reads the output of [`Manifest::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Manifest, Malformed> {
        let (is_full, placement) = (reader.bounded(1, "kind of a bundle")? == 1, reader.varint("placement version")?);
        let (after, upto) = (VersionVector::decode(reader)?, VersionVector::decode(reader)?);
        let reports = decode_reports(reader)?;
        let digest = match <[u8; 16]>::try_from(reader.bytes(16, "digest")?.as_ref()) {
            Ok(digest) => Some((VersionVector::decode(reader)?, u128::from_le_bytes(digest))),
            Err(_) => None,
        };
        Ok(Manifest { is_full, placement, after, upto, reports, digest })
    }
}

/// Appends the bytes of reports.
pub fn encode_reports(reports: &[Report], out: &mut Vec<u8>) {
    put_varint(out, reports.len() as u64);
    for Report { watermark, durable } in reports {
        [watermark.origin.0.into(), watermark.seq, watermark.ended_ms].into_iter().for_each(|it| put_varint(out, it));
        durable.encode(out);
    }
}

/// Reads the output of [`encode_reports`].
pub fn decode_reports(reader: &mut Reader) -> Result<Vec<Report>, Malformed> {
    let mut reports = Vec::new();
    for _ in 0..reader.bounded(limits::REPLICAS_MAX as u64, "count of reports")? {
        let origin = ReplicaId(reader.bounded(u16::MAX.into(), "replica of a report")? as u16);
        let watermark = Watermark { origin, seq: reader.varint("sequence")?, ended_ms: reader.varint("watermark")? };
        reports.push(Report { watermark, durable: VersionVector::decode(reader)? });
    }
    Ok(reports)
}

const ENTRIES: u8 = 0;
const RECORDS: u8 = 1;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::wire::Reader;
    use lc_core::{ReplicaId, VersionVector};
    use lc_repl::{Report, Watermark};

    use super::Manifest;

    /// A bundle may travel for weeks, so every later release has to read these bytes.
    const VERSION_1: &[u8] =
        b"\x01\x09\x01\x01\x02\x01\x01\x03\x01\x01\x04\x05\x01\x01\x06\x10\x08\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\x01\x07";

    #[test]
    fn the_manifest_of_version_1_stays_readable() {
        let vector = |seq| [(ReplicaId(1), seq)].into_iter().collect::<VersionVector>();
        let report = Report { watermark: Watermark { origin: ReplicaId(1), seq: 4, ended_ms: 5 }, durable: vector(6) };
        let (after, upto, digest) = (vector(2), vector(3), Some((vector(7), 8)));
        let manifest = Manifest { is_full: true, placement: 9, after, upto, reports: vec![report], digest };
        let mut bytes = Vec::new();
        manifest.encode(&mut bytes);
        assert_eq!(bytes, VERSION_1);
        assert_eq!(Manifest::decode(&mut Reader::new(Bytes::from_static(VERSION_1))), Ok(manifest));
    }
}
