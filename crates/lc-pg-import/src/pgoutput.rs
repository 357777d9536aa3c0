//! The messages of logical replication, with version 1 of `pgoutput`: it sends whole transactions in commit order.

use bytes::Bytes;

use crate::connection::Reader;
use crate::error::{Error, Result};
use crate::source::Lsn;

#[derive(PartialEq, Debug)]
pub(crate) enum Message {
    /// All commits before this position have been sent.
    Keepalive(Lsn),
    /// With the start of its commit record.
    Begin(Lsn),
    /// With the end of its record.
    Commit(Lsn),
    /// A table's oid, and the columns that its following changes have.
    Relation(u32, Vec<String>),
    Change(u32, Change),
    Truncate(Vec<u32>),
    /// About a type or a replication origin.
    Other,
}

#[derive(PartialEq, Debug)]
pub(crate) enum Change {
    Insert(Row),
    /// The old row is missing if the table has a key and that has not changed.
    Update(Option<OldRow>, Row),
    Delete(OldRow),
}

pub(crate) type Row = Vec<Datum>;

#[derive(PartialEq, Debug)]
pub(crate) struct OldRow {
    pub values: Row,
    /// The other columns are then NULL.
    pub is_only_key: bool,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Datum {
    /// As text; `None` is NULL.
    Value(Option<Bytes>),
    /// Not sent: a TOAST value that the update has not changed, or a generated one.
    Missing,
}

/// Decodes the body of a `CopyData` message.
pub(crate) fn decode(data: Bytes) -> Result<Message> {
    let mut it = Reader(data);
    match it.u8()? {
        b'k' => return Ok(Message::Keepalive(Lsn(it.u64()?))),
        b'w' => it.bytes(24)?,
        other => return Err(unknown(other)),
    };
    Ok(match it.u8()? {
        b'B' => Message::Begin(Lsn(it.u64()?)),
        b'C' => Message::Commit(Lsn(it.bytes(9).and_then(|_| it.u64())?)),
        b'R' => {
            let (oid, _namespace, _name, _identity) = (it.u32()?, it.text()?, it.text()?, it.u8()?);
            let column = |it: &mut Reader| Ok((it.u8()?, it.text()?, it.u64()?).1);
            Message::Relation(oid, (0..it.u16()?).map(|_| column(&mut it)).collect::<Result<_>>()?)
        }
        kind @ (b'I' | b'U' | b'D') => {
            let (oid, first, values) = (it.u32()?, it.u8()?, row(&mut it)?);
            let old = |values| OldRow { values, is_only_key: first == b'K' };
            let change = match (kind, first) {
                (b'I', _) => Change::Insert(values),
                (b'U', b'N') => Change::Update(None, values),
                (b'U', _) => Change::Update(Some(old(values)), it.u8().and_then(|_| row(&mut it))?),
                _ => Change::Delete(old(values)),
            };
            Message::Change(oid, change)
        }
        b'T' => {
            let (count, _options) = (it.u32()?, it.u8()?);
            Message::Truncate((0..count).map(|_| it.u32()).collect::<Result<_>>()?)
        }
        b'Y' | b'O' => Message::Other,
        other => return Err(unknown(other)),
    })
}

fn row(it: &mut Reader) -> Result<Row> {
    let datum = |it: &mut Reader| match it.u8()? {
        b'n' => Ok(Datum::Value(None)),
        b'u' => Ok(Datum::Missing),
        b't' => Ok(Datum::Value(Some(it.u32().and_then(|length| it.bytes(length as usize))?))),
        other => Err(unknown(other)),
    };
    (0..it.u16()?).map(|_| datum(it)).collect()
}

fn unknown(tag: u8) -> Error {
    Error::fatal(format!("the replication stream has the unknown tag '{}'", tag.escape_ascii()))
}

/// Lets the source remove its log up to `committed`, and requests a [`Message::Keepalive`].
pub(crate) fn status(received: Lsn, committed: Lsn) -> Vec<u8> {
    let fields = [received.0, committed.0, committed.0, 0].map(u64::to_be_bytes);
    [b"r", fields.as_flattened(), &[1]].concat()
}

#[cfg(test)]
mod tests {
    use super::{Bytes, Change, Datum, Message, OldRow, decode};

    const UPDATE: &[u8] = b"U\0\0\0\x07K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\x012u";

    #[test]
    fn an_update_of_a_key_has_both_rows_and_no_part_of_it_decodes() {
        let whole = Bytes::from([&b"w"[..], &[0; 24], UPDATE].concat());
        let text = |text: &'static str| Datum::Value(Some(text.into()));
        let old = OldRow { values: vec![text("1"), Datum::Value(None)], is_only_key: true };
        let expected = Message::Change(7, Change::Update(Some(old), vec![text("2"), Datum::Missing]));
        assert_eq!(decode(whole.clone()).expect("valid"), expected);
        assert!((0..whole.len()).all(|length| decode(whole.slice(..length)).is_err()));
    }
}
