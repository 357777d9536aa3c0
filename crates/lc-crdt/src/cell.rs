//! One cell: its current values, and the increments on top. A value is current until a write that saw it replaces it.

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint, varint_of};
use lc_core::{Dot, Hlc, ReplicaId, limits};

use crate::{Added, Count, Merge, Number, Reset, RowError, Stamp, WriteName, counter};

/// A value and the write it came from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sibling {
    /// The write.
    pub dot: Dot,
    /// When it was committed.
    pub hlc: Hlc,
    /// The written value.
    pub value: Bytes,
    /// When the key ends according to this write; `None`: never. Strings only.
    pub expires_ms: Option<u64>,
    /// A later `Op::Expire` saw this write and chose another expiry.
    pub expiry_replaced: bool,
    /// The writes in other shards that a moved value stands for. Empty if a client has written it here.
    pub former: Box<[WriteName]>,
}

/// Siblings sorted by dot, and counts sorted by replica. Empty means absent.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Cell {
    /// Concurrent values; nearly always one.
    pub siblings: Vec<Sibling>,
    /// Increments on top of the value.
    pub counts: Vec<Count>,
}

/// The value of a cell as a reader sees it under last-writer-wins.
#[derive(Clone, PartialEq, Debug)]
pub enum Visible {
    /// Bytes as written.
    Text(Bytes),
    /// A value with increments on top, or increments alone.
    Number(Number),
}

impl Cell {
    /// Whether the cell has neither values nor increments.
    pub fn is_empty(&self) -> bool {
        self.siblings.is_empty() && self.counts.is_empty()
    }

    /// The sibling with the highest (HLC, replica); the others stay until a write that saw them replaces them.
    pub fn winner(&self) -> Option<&Sibling> {
        self.siblings.iter().max_by_key(|sibling| (sibling.hlc, sibling.dot))
    }

    /// The winner with the increments added to it. A winner that is no number hides the increments.
    pub fn visible(&self) -> Option<Visible> {
        let winner = self.winner();
        if self.counts.is_empty() {
            return winner.map(|sibling| Visible::Text(sibling.value.clone()));
        }
        // Without decimals, parse the value as releases without decimals do; otherwise regions would show different digits
        // during an upgrade.
        let is_exact = self.counts.iter().any(Count::is_exact);
        let read = if is_exact { Number::parse_exact } else { Number::parse };
        match winner {
            None => Some(Visible::Number(self.sum(Number::ZERO))),
            Some(sibling) => Some(match read(&sibling.value) {
                Some(base) => Visible::Number(self.sum(base)),
                None => Visible::Text(sibling.value.clone()),
            }),
        }
    }

    /// Whether the value and all increments are whole numbers.
    pub fn is_whole(&self) -> bool {
        let is_whole = |number: Number| matches!(number, Number::Int(_));
        self.winner().is_none_or(|sibling| Number::parse_int(&sibling.value).is_some())
            && self.counts.iter().all(|count| is_whole(count.total) && is_whole(count.cut_total))
    }

    /// The value that a reader sees under a table's merge rule. For a function, see [`Merge::of`].
    pub fn visible_under(&self, merge: &Merge) -> Option<Visible> {
        let by_time = matches!(merge, Merge::Typed | Merge::Lww | Merge::Siblings);
        if by_time || self.siblings.len() < 2 || !self.counts.is_empty() {
            return self.visible();
        }
        merge.of(&self.siblings).map(|merged| Visible::Text(merged.value))
    }

    /// The score of a sorted-set member: the winner plus the increments.
    pub fn score(&self) -> Option<f64> {
        if self.is_empty() {
            return None;
        }
        let base = self.winner().map_or(0.0, |sibling| score_of_value(&sibling.value));
        let score = self.counts.iter().fold(base, |sum, count| sum + count.amount().as_f64());
        Some(number_or_zero(score))
    }

    /// Adds up the increments. Every replica adds in the same order, by replica, so floats agree to the bit.
    fn sum(&self, base: Number) -> Number {
        let amounts = || self.counts.iter().map(Count::amount);
        let is_exact = amounts().any(|amount| matches!(amount, Number::Decimal(_)));
        let exact = || amounts().try_fold(base.as_decimal()?, |sum, amount| sum.plus(amount.as_decimal()?));
        if is_exact && let Some(sum) = exact() {
            return Number::Decimal(sum);
        }
        if [base].into_iter().chain(amounts()).any(|number| !matches!(number, Number::Int(_))) {
            let sum = self.counts.iter().fold(base.as_f64(), |sum, count| sum + count.amount().as_f64());
            return Number::Float(if sum.is_nan() { 0.0 } else { sum });
        }
        let whole = |number: Number| if let Number::Int(value) = number { i128::from(value) } else { 0 };
        let sum = self.counts.iter().fold(whole(base), |sum, count| sum + whole(count.amount()));
        Number::Int(sum.clamp(i128::from(i64::MIN), i128::from(i64::MAX)) as i64)
    }

    /// The resets that a write replacing this cell must name, beyond its dependencies.
    pub fn resets(&self) -> Vec<Reset> {
        self.counts.iter().map(|count| Reset { replica: count.replica, seq: count.seq, total: count.total }).collect()
    }

    /// The sequence number and running total of `replica`, as the base of its next increment.
    pub fn running(&self, replica: ReplicaId) -> (u64, Number) {
        match self.counts.iter().find(|count| count.replica == replica) {
            Some(count) => (count.seq, count.total),
            None => (0, Number::ZERO),
        }
    }

    /// Sets the value. Returns the replaced values, if there were several.
    pub(crate) fn put(
        &mut self,
        stamp: &Stamp<'_>,
        value: Bytes,
        expires_ms: Option<u64>,
        resets: &[Reset],
    ) -> Vec<Sibling> {
        let removed = self.remove(stamp, resets);
        self.insert(stamp, value, expires_ms, Box::default());
        removed
    }

    /// Replaces exactly the writes in `over`. Returns their values, if there were several.
    pub(crate) fn put_over(
        &mut self,
        stamp: &Stamp<'_>,
        value: Bytes,
        expires_ms: Option<u64>,
        over: &[Dot],
        former: &[WriteName],
    ) -> Vec<Sibling> {
        let named = |dot: Dot| over.contains(&dot) && stamp.saw(dot);
        let removed = self.take(|sibling| named(sibling.dot) || sibling.dot == stamp.dot);
        self.insert(stamp, value, expires_ms, former.into());
        removed
    }

    fn insert(&mut self, stamp: &Stamp<'_>, value: Bytes, expires_ms: Option<u64>, former: Box<[WriteName]>) {
        let sibling = Sibling { dot: stamp.dot, hlc: stamp.hlc, value, expires_ms, expiry_replaced: false, former };
        let at = self.siblings.partition_point(|other| other.dot < stamp.dot);
        // Nearly all cells have one value, and a vector would start with space for four.
        self.siblings.reserve_exact(1);
        self.siblings.insert(at, sibling);
    }

    /// Removes siblings. A single sibling was replaced by a write that saw it, which is the normal case. Only if
    /// several are removed together may the conflict ledger have to record overwritten values, so only then are they
    /// returned.
    fn take(&mut self, gone: impl Fn(&Sibling) -> bool) -> Vec<Sibling> {
        if self.siblings.len() < 2 {
            if self.siblings.first().is_some_and(gone) {
                self.siblings.clear();
            }
            return Vec::new();
        }
        let (removed, kept): (Vec<_>, Vec<_>) = std::mem::take(&mut self.siblings).into_iter().partition(gone);
        self.siblings = kept;
        if removed.len() > 1 { removed } else { Vec::new() }
    }

    pub(crate) fn add(&mut self, stamp: &Stamp<'_>, added: &Added) {
        counter::add(&mut self.counts, stamp, added);
    }

    /// Removes the values that the write saw. Returns them, if there were several.
    pub(crate) fn remove(&mut self, stamp: &Stamp<'_>, resets: &[Reset]) -> Vec<Sibling> {
        counter::reset(&mut self.counts, stamp, resets);
        self.take(|sibling| stamp.saw(sibling.dot))
    }

    /// Appends its bytes: one plain sibling takes 1 + 1..3 + 1..10 + 8 bytes and the value.
    pub fn encode(&self, out: &mut Vec<u8>) {
        if let Some(plain) = self.plain() {
            return encode_plain(plain.dot, plain.hlc, &plain.value, out);
        }
        out.push(GENERAL);
        self.encode_general(out);
    }

    /// Whether an encoded cell holds one plain value, without increments.
    pub fn is_plain_row(row: &[u8]) -> bool {
        row.first() == Some(&PLAIN)
    }

    /// Lends the winning value of an encoded cell, as a slice of the row.
    #[inline]
    pub fn with_value<T>(row: &Bytes, read: impl FnOnce(&[u8]) -> T) -> Result<T, RowError> {
        Ok(match plain_at(row)? {
            Some((_, value_at)) => read(&row[value_at..]),
            None => read(&Cell::decode(row.clone())?.winner().ok_or(Malformed::Truncated("value"))?.value),
        })
    }

    /// Reads the output of [`Cell::encode`].
    pub fn decode(bytes: Bytes) -> Result<Cell, Malformed> {
        let mut reader = Reader::new(bytes);
        match reader.byte("cell layout")? {
            PLAIN => Ok(Cell { siblings: vec![decode_plain(reader)?], counts: Vec::new() }),
            GENERAL => {
                let cell = Cell::decode_general(&mut reader)?;
                reader.end("cell")?;
                Ok(cell)
            }
            found => Err(Malformed::Version { what: "cell layout", found, known: PLAIN }),
        }
    }

    /// The only sibling, if it needs none of the optional parts.
    pub(crate) fn plain(&self) -> Option<&Sibling> {
        match (self.siblings.as_slice(), self.counts.as_slice()) {
            ([one], []) if one.expires_ms.is_none() && !one.expiry_replaced && one.former.is_empty() => Some(one),
            _ => None,
        }
    }

    pub(crate) fn encode_general(&self, out: &mut Vec<u8>) {
        put_varint(out, self.siblings.len() as u64);
        for sibling in &self.siblings {
            encode_dot(sibling.dot, sibling.hlc, out);
            let expiry = sibling.expires_ms.map_or(0, |ms| ms + 1);
            out.push(
                u8::from(sibling.expiry_replaced)
                    | u8::from(expiry > 0) << 1
                    | u8::from(!sibling.former.is_empty()) << 2,
            );
            if expiry > 0 {
                put_varint(out, expiry - 1);
            }
            if !sibling.former.is_empty() {
                WriteName::encode_all(&sibling.former, out);
            }
            put_bytes(out, &sibling.value);
        }
        counter::encode(&self.counts, out);
    }

    pub(crate) fn decode_general(reader: &mut Reader) -> Result<Cell, Malformed> {
        let length = reader.bounded(limits::SIBLINGS_MAX as u64, "siblings")?;
        let mut siblings = Vec::new();
        for _ in 0..length {
            let (dot, hlc) = decode_dot(reader)?;
            let flags = reader.bounded(7, "sibling flags")?;
            let expires_ms = if flags & 2 > 0 { Some(reader.varint("expiry")?) } else { None };
            let former = if flags & 4 > 0 { WriteName::decode_all(reader)? } else { Box::default() };
            let value = reader.bytes(limits::ELEMENT_BYTES_MAX, "value")?;
            siblings.push(Sibling { dot, hlc, value, expires_ms, expiry_replaced: flags & 1 > 0, former });
        }
        Ok(Cell { siblings, counts: counter::decode(reader)? })
    }
}

pub(crate) const GENERAL: u8 = 0;
pub(crate) const PLAIN: u8 = 1;
const HLC_BYTES: usize = 8;

/// Decodes a score. Its length is checked when an op is decoded; a value of another length counts as 0 instead of
/// failing the read.
/// The score in the value of a sorted set's element. The index by score has another encoding.
pub fn score_of_value(value: &[u8]) -> f64 {
    value.try_into().map_or(0.0, |bits| f64::from_bits(u64::from_le_bytes(bits)))
}

/// A sum of opposite infinities from two replicas is no number. It counts as 0, like in Redis' ZUNIONSTORE.
fn number_or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// Like [`Cell::score`], for a cell that is one plain value.
pub(crate) fn plain_score(value: &[u8]) -> f64 {
    number_or_zero(score_of_value(value))
}

/// The dot of a plain value, and the offset of its bytes, if the row holds one plain value and nothing else. An error
/// if the row is marked as plain and is malformed.
pub(crate) fn plain_at(row: &[u8]) -> Result<Option<(Dot, usize)>, Malformed> {
    if row.first() != Some(&PLAIN) {
        return Ok(None);
    }
    let (replica, used) = varint_of(&row[1..], "replica")?;
    let replica = u16::try_from(replica).map_err(|_| Malformed::OutOfBounds("replica"))?;
    let (seq, more) = varint_of(&row[1 + used..], "sequence")?;
    let value_at = 1 + used + more + HLC_BYTES;
    let dot = Dot::new(ReplicaId(replica), seq);
    if value_at > row.len() { Err(Malformed::Truncated("hlc")) } else { Ok(Some((dot, value_at))) }
}

/// Appends a row that holds one plain value.
pub(crate) fn encode_plain(dot: Dot, hlc: Hlc, value: &[u8], out: &mut Vec<u8>) {
    let varint_bytes = |number: u64| (number | 1).ilog2() as usize / 7 + 1;
    // An empty vector gets no spare capacity, and so becomes `Bytes` without a second allocation.
    out.reserve(1 + varint_bytes(dot.replica.0.into()) + varint_bytes(dot.seq) + HLC_BYTES + value.len());
    out.push(PLAIN);
    encode_dot(dot, hlc, out);
    out.extend_from_slice(value);
}

fn encode_dot(dot: Dot, hlc: Hlc, out: &mut Vec<u8>) {
    put_varint(out, u64::from(dot.replica.0));
    put_varint(out, dot.seq);
    out.extend_from_slice(&hlc.0.to_le_bytes());
}

fn decode_dot(reader: &mut Reader) -> Result<(Dot, Hlc), Malformed> {
    let replica = ReplicaId(reader.bounded(u64::from(u16::MAX), "replica")? as u16);
    let seq = reader.varint("sequence")?;
    Ok((Dot::new(replica, seq), Hlc(reader.fixed_u64("hlc")?)))
}

/// Reads a plain value, which takes all remaining bytes.
pub(crate) fn decode_plain(mut reader: Reader) -> Result<Sibling, Malformed> {
    let (dot, hlc) = decode_dot(&mut reader)?;
    Ok(Sibling { dot, hlc, value: reader.rest(), expires_ms: None, expiry_replaced: false, former: Box::default() })
}
