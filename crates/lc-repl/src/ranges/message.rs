//! The messages of a state transfer. Drawn in `docs/formats/ranges.md`.

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Hlc, Span, VersionVector};

/// A message of a state transfer. Any of them may be lost, doubled or late.
#[derive(Clone, PartialEq, Debug)]
pub enum RangeMessage {
    /// A request for records.
    Ask(RangeAsk),
    /// Records, or the reason why there are none.
    Answer {
        /// The id of the request.
        id: u64,
        /// The answer.
        answer: RangeAnswer,
    },
    /// A request for digest sums.
    SumsAsk(SumsAsk),
    /// Digest sums.
    Sums(Sums),
}

/// A request for records.
#[derive(Clone, PartialEq, Debug)]
pub struct RangeAsk {
    /// The id of the request, chosen by the asker.
    pub id: u64,
    /// Only records of this table; empty: of every table that both sides may have.
    pub table: Bytes,
    /// The salt of the fingerprints.
    pub salt: u64,
    /// The entries that the sender must have applied, so that its records can replace the asker's.
    pub at_least: VersionVector,
    /// The approximate size of the answer, in bytes of records.
    pub bytes_max: u32,
    /// The wanted ranges, in order; with each, fingerprints of the cells that the asker has there.
    pub spans: Vec<(Span, Bytes)>,
    /// The catalogue's version at which a placement changed last, as the asker knows it. A peer that knows another
    /// version sends no records, because the two would disagree on which records both may have.
    pub placement: u64,
}

/// An answer to [`RangeAsk`].
#[derive(Clone, PartialEq, Debug)]
pub enum RangeAnswer {
    /// Records.
    Rows(RangeRows),
    /// The sender has not applied all of `at_least`.
    Behind {
        /// The entries that the sender has applied.
        applied: VersionVector,
        /// The sender is catching up itself.
        catching_up: bool,
    },
    /// The sender serves no records now: too many peers ask, it is not well, or both sides know different placements.
    Busy,
}

/// Records of the first requested ranges.
#[derive(Clone, PartialEq, Debug)]
pub struct RangeRows {
    /// The entries that the sender had applied.
    pub vector: VersionVector,
    /// The latest stamp that the sender has seen.
    pub hlc: Hlc,
    /// How many of the requested ranges are complete.
    pub whole: u32,
    /// The position up to which the next range is included; empty: nothing of it.
    pub cut: Bytes,
    /// The records.
    pub rows: Bytes,
    /// The sender's list of uncommitted writes that the records may include; usually empty.
    pub uncommitted: Bytes,
}

/// A request for digest sums.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SumsAsk {
    /// Only records of this table; empty: of every table that both sides may have.
    pub table: Bytes,
    /// Identifies the comparison and salts its digests: each side scans all its records once for it.
    pub salt: u64,
    /// The length of the hash prefix that defines a smallest range, in bits.
    pub bits: u8,
    /// The length of `prefixes`, in bits.
    pub depth: u8,
    /// Each range is cut into 2^`fan` parts.
    pub fan: u8,
    /// The hash prefixes of the requested ranges, ascending.
    pub prefixes: Vec<u32>,
    /// As in [`RangeAsk`].
    pub placement: u64,
    /// The entries that the sender must have applied before it scans its records. The asker's own vector may include them although it
    /// lacks some of their records.
    pub at_least: VersionVector,
}

/// The answer to [`SumsAsk`].
#[derive(Clone, PartialEq, Debug)]
pub struct Sums {
    /// `salt` of the request.
    pub salt: u64,
    /// `depth` of the request.
    pub depth: u8,
    /// `fan` of the request.
    pub fan: u8,
    /// The first of the request's `prefixes`.
    pub first: u32,
    /// The entries that the sender had applied when its scan began; `None`: it has no scan, because none has finished
    /// yet or it was dropped.
    pub vector: Option<VersionVector>,
    /// One digest sum for each part, in order.
    pub sums: Bytes,
}

impl RangeMessage {
    /// Appends its bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            RangeMessage::Ask(ask) => ask.encode(out),
            RangeMessage::Answer { id, answer } => answer.encode(*id, out),
            RangeMessage::SumsAsk(ask) => ask.encode(out),
            RangeMessage::Sums(sums) => sums.encode(out),
        }
    }

    /// Its bytes.
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Vec::new();
        self.encode(&mut out);
        out.into()
    }

    /// Reads the output of [`RangeMessage::encode`]. Every bound is checked, and bytes left over are an error.
    pub fn decode(bytes: Bytes) -> Result<RangeMessage, Malformed> {
        let mut reader = Reader::new(bytes);
        let message = match reader.byte("range message")? {
            ASK => RangeMessage::Ask(RangeAsk::decode(&mut reader)?),
            tag @ (ROWS | BEHIND | BUSY) => {
                let id = reader.varint("question")?;
                RangeMessage::Answer { id, answer: RangeAnswer::decode(tag, &mut reader)? }
            }
            SUMS_ASK => RangeMessage::SumsAsk(SumsAsk::decode(&mut reader)?),
            SUMS => RangeMessage::Sums(Sums::decode(&mut reader)?),
            _ => return Err(Malformed::Unknown("range message")),
        };
        reader.end("range message")?;
        Ok(message)
    }
}

impl RangeAsk {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(ASK);
        put_varint(out, self.id);
        put_bytes(out, &self.table);
        out.extend_from_slice(&self.salt.to_le_bytes());
        self.at_least.encode(out);
        put_varint(out, u64::from(self.bytes_max));
        put_varint(out, self.spans.len() as u64);
        for (span, known) in &self.spans {
            span.encode(out);
            put_bytes(out, known);
        }
        put_placement(out, self.placement);
    }

    fn decode(reader: &mut Reader) -> Result<RangeAsk, Malformed> {
        let id = reader.varint("question")?;
        let table = reader.bytes(TABLE_BYTES_MAX, "table")?;
        let salt = reader.fixed_u64("salt")?;
        let at_least = VersionVector::decode(reader)?;
        let bytes_max = reader.bounded(ANSWER_BYTES_MAX, "bytes of an answer")? as u32;
        let count = reader.bounded(SPANS_MAX as u64, "ranges")?;
        let mut spans = Vec::new();
        for _ in 0..count {
            let span = Span::decode(reader, POSITION_BYTES_MAX)?;
            spans.push((span, reader.bytes(KNOWN_BYTES_MAX, "fingerprints")?));
        }
        Ok(RangeAsk { id, table, salt, at_least, bytes_max, spans, placement: placement(reader)? })
    }
}

impl RangeAnswer {
    fn encode(&self, id: u64, out: &mut Vec<u8>) {
        out.push(match self {
            RangeAnswer::Rows(_) => ROWS,
            RangeAnswer::Behind { .. } => BEHIND,
            RangeAnswer::Busy => BUSY,
        });
        put_varint(out, id);
        match self {
            RangeAnswer::Rows(rows) => {
                out.reserve(rows.rows.len() + rows.cut.len() + ROWS_HEAD_BYTES);
                rows.vector.encode(out);
                out.extend_from_slice(&rows.hlc.0.to_le_bytes());
                put_varint(out, u64::from(rows.whole));
                put_bytes(out, &rows.cut);
                put_bytes(out, &rows.rows);
                out.extend_from_slice(&rows.uncommitted);
            }
            RangeAnswer::Behind { applied, catching_up } => {
                applied.encode(out);
                out.push(u8::from(*catching_up));
            }
            RangeAnswer::Busy => {}
        }
    }

    fn decode(tag: u8, reader: &mut Reader) -> Result<RangeAnswer, Malformed> {
        match tag {
            BEHIND => Ok(RangeAnswer::Behind {
                applied: VersionVector::decode(reader)?,
                catching_up: reader.bounded(1, "catching up")? == 1,
            }),
            ROWS => Ok(RangeAnswer::Rows(RangeRows {
                vector: VersionVector::decode(reader)?,
                hlc: Hlc(reader.fixed_u64("hlc")?),
                whole: reader.bounded(SPANS_MAX as u64, "ranges")? as u32,
                cut: reader.bytes(POSITION_BYTES_MAX, "place")?,
                rows: reader.bytes(reader.remaining(), "records")?,
                uncommitted: reader.take(reader.remaining(), "uncommitted writes")?,
            })),
            _ => Ok(RangeAnswer::Busy),
        }
    }
}

impl SumsAsk {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(SUMS_ASK);
        put_bytes(out, &self.table);
        out.extend_from_slice(&self.salt.to_le_bytes());
        out.extend_from_slice(&[self.bits, self.depth, self.fan]);
        put_varint(out, self.prefixes.len() as u64);
        // Neighbouring positions are close, so the distance to the next one takes a byte or two.
        let mut last = 0;
        for &prefix in &self.prefixes {
            put_varint(out, u64::from(prefix.wrapping_sub(last)));
            last = prefix;
        }
        if self.at_least == VersionVector::new() {
            return put_placement(out, self.placement);
        }
        put_varint(out, self.placement);
        self.at_least.encode(out);
    }

    fn decode(reader: &mut Reader) -> Result<SumsAsk, Malformed> {
        let table = reader.bytes(TABLE_BYTES_MAX, "table")?;
        let salt = reader.fixed_u64("salt")?;
        let bits = reader.byte("bits")?;
        let depth = reader.byte("depth")?;
        let fan = reader.byte("fan")?;
        let fits = bits <= crate::ranges::MerkleTree::BITS_MAX && depth <= bits && fan <= bits - depth;
        let count = reader.bounded(SUMS_MAX as u64, "ranges")?;
        if !fits || count << fan > SUMS_MAX as u64 {
            return Err(Malformed::OutOfBounds("sums"));
        }
        let (mut prefixes, mut last) = (Vec::new(), 0u64);
        for at in 0..count {
            let step = reader.bounded(u64::from(u32::MAX), "range")?;
            last += step;
            if last >> depth > 0 || at > 0 && step == 0 {
                return Err(Malformed::OutOfBounds("range"));
            }
            prefixes.push(last as u32);
        }
        let placement = placement(reader)?;
        let at_least = if reader.remaining() == 0 { VersionVector::new() } else { VersionVector::decode(reader)? };
        Ok(SumsAsk { table, salt, bits, depth, fan, prefixes, placement, at_least })
    }
}

impl Sums {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(SUMS);
        out.extend_from_slice(&self.salt.to_le_bytes());
        out.extend_from_slice(&[self.depth, self.fan]);
        put_varint(out, u64::from(self.first));
        match &self.vector {
            None => out.push(0),
            Some(vector) => {
                out.push(1);
                vector.encode(out);
                put_bytes(out, &self.sums);
            }
        }
    }

    fn decode(reader: &mut Reader) -> Result<Sums, Malformed> {
        let salt = reader.fixed_u64("salt")?;
        let (depth, fan) = (reader.byte("depth")?, reader.byte("fan")?);
        let first = reader.bounded(u64::from(u32::MAX), "range")? as u32;
        if reader.bounded(1, "sums")? == 0 {
            return Ok(Sums { salt, depth, fan, first, vector: None, sums: Bytes::new() });
        }
        let vector = Some(VersionVector::decode(reader)?);
        let sums = reader.bytes(SUMS_MAX * crate::ranges::SUM_BYTES, "sums")?;
        Ok(Sums { salt, depth, fan, first, vector, sums })
    }
}

/// The end of a request: no bytes if no placement ever changed.
fn put_placement(out: &mut Vec<u8>, placement: u64) {
    if placement > 0 {
        put_varint(out, placement);
    }
}

fn placement(reader: &mut Reader) -> Result<u64, Malformed> {
    if reader.remaining() == 0 { Ok(0) } else { reader.varint("version of placements") }
}

const ASK: u8 = 1;
const ROWS: u8 = 2;
const BEHIND: u8 = 3;
const BUSY: u8 = 4;
const SUMS_ASK: u8 = 5;
const SUMS: u8 = 6;
/// Largest answer that a request may ask for, in bytes of records; a single cell may be larger.
const ANSWER_BYTES_MAX: u64 = 4 << 20;
/// Longest table name; the name is a part of the key.
const TABLE_BYTES_MAX: usize = lc_core::limits::KEY_BYTES_MAX;
/// Approximate size of an answer without its records.
const ROWS_HEAD_BYTES: usize = 256;
/// Most ranges in one request.
pub(crate) const SPANS_MAX: usize = 256;
/// Longest position: twice the longest key, the longest field, and a few bytes.
const POSITION_BYTES_MAX: usize = 2 * lc_core::limits::KEY_BYTES_MAX + lc_core::limits::FIELD_BYTES_MAX + 16;
/// Most bytes of fingerprints for one range.
const KNOWN_BYTES_MAX: usize = 1 << 16;
/// Most sums in one answer.
pub(crate) const SUMS_MAX: usize = 4096;
