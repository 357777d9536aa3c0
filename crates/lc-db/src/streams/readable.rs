//! Stored changes of streams and consumer groups, shown as the commands that have the same effect.

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_crdt::{Address, Kind, Op};

use super::{Id, Pending, unpacked};

/// The command that an operation on a stream or its groups stands for. `None` for other operations, and for internal
/// bookkeeping such as a group's position.
pub fn readable(op: &Op) -> Option<Vec<Bytes>> {
    match op {
        Op::Put { at, value, .. } | Op::PutOver { at, value, .. } | Op::Collapse { at, value, .. } => stored(at, value),
        Op::Remove { at, .. } => removed(at),
        Op::RemoveSpan { key, kind: Kind::Stream, to, .. } if to.len() == 16 => {
            Some(vec!["XTRIM".into(), key.clone(), "MINID".into(), id(to)])
        }
        Op::RemoveSpan { key, kind: Kind::Stream, .. } => {
            Some(vec!["XTRIM".into(), key.clone(), "MAXLEN".into(), "0".into()])
        }
        Op::RemoveSpan { key, kind: Kind::Group, from, .. } => {
            let (group, row, _) = parts(from)?;
            (row == GROUP).then(|| vec!["XGROUP".into(), "DESTROY".into(), key.clone(), group])
        }
        _ => None,
    }
}

fn stored(at: &Address, value: &Bytes) -> Option<Vec<Bytes>> {
    let key = at.key.clone();
    if at.kind == Kind::Stream {
        return Some([vec!["XADD".into(), key, id(&at.field)], unpacked(value.clone())].concat());
    }
    match parts(&at.field).filter(|_| at.kind == Kind::Group)? {
        (group, GROUP, rest) if rest.is_empty() => Some(vec!["XGROUP".into(), "CREATE".into(), key, group, id(value)]),
        (group, PENDING, entry) => {
            Some(vec!["XCLAIM".into(), key, group, Pending::decode(value.clone()).consumer, "0".into(), id(&entry)])
        }
        _ => None,
    }
}

fn removed(at: &Address) -> Option<Vec<Bytes>> {
    let key = at.key.clone();
    if at.kind == Kind::Stream {
        return Some(vec!["XDEL".into(), key, id(&at.field)]);
    }
    match parts(&at.field).filter(|_| at.kind == Kind::Group)? {
        (group, PENDING, entry) => Some(vec!["XACK".into(), key, group, id(&entry)]),
        (group, CONSUMER, name) => Some(vec!["XGROUP".into(), "DELCONSUMER".into(), key, group, name]),
        _ => None,
    }
}

/// Splits the name of a group's row into the group, the type of row, and the rest.
fn parts(name: &[u8]) -> Option<(Bytes, u8, Bytes)> {
    let mut reader = Reader::new(Bytes::copy_from_slice(name.strip_prefix(b"g")?));
    let group = reader.bytes(reader.remaining(), "group").ok()?;
    let rest = reader.rest();
    Some((group, *rest.first()?, rest.slice(1..)))
}

fn id(bytes: &[u8]) -> Bytes {
    Id::of(bytes).to_string().into()
}

const GROUP: u8 = 0;
const PENDING: u8 = 3;
const CONSUMER: u8 = 4;
