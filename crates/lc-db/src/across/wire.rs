//! The bytes of steps, grants and decision records. `docs/formats/locks.md` describes them.

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Hlc, NodeId, VersionVector};

use super::{Changes, Decision, Grant, Page, Reached, Role, Step, Wanted, Watched};
use crate::portable::Piece;
use crate::{AttemptId, LockHolder, LockMode, Reply};

/// A message between the members of two shards.
#[derive(Clone, PartialEq, Debug)]
pub enum Message {
    /// A step, with a number that its sender has not used before.
    Request(u64, Box<Step>),
    /// Its reply, with the entries that the reply depends on.
    Response(u64, Reply, VersionVector),
}

impl Message {
    /// Reads consecutive outputs of [`Message::encode`].
    pub fn decode_all(bytes: Bytes) -> Result<Vec<Message>, Malformed> {
        let (mut reader, mut messages) = (Reader::new(bytes), Vec::new());
        while reader.remaining() > 0 {
            reader.version(VERSION, WHAT)?;
            messages.push(Message::take(&mut reader)?);
        }
        Ok(messages)
    }
}

/// A value with an explicit encoding.
pub(super) trait Wire: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(reader: &mut Reader) -> Result<Self, Malformed>;
}

/// A version, and then the value.
pub(super) fn encoded(value: &impl Wire) -> Bytes {
    let mut out = vec![VERSION];
    value.put(&mut out);
    out.into()
}

pub(super) fn decoded<T: Wire>(bytes: Bytes) -> Result<T, Malformed> {
    let mut reader = Reader::new(bytes);
    reader.version(VERSION, WHAT)?;
    let value = T::take(&mut reader)?;
    reader.end(WHAT).map(|()| value)
}

/// Implements [`Wire`] by two functions.
macro_rules! by_functions {
    ($($type:ty: $put:expr, $take:expr;)*) => {$(
        impl Wire for $type {
            fn put(&self, out: &mut Vec<u8>) {
                let put: fn(&$type, &mut Vec<u8>) = $put;
                put(self, out);
            }

            fn take(reader: &mut Reader) -> Result<Self, Malformed> {
                let take: fn(&mut Reader) -> Result<$type, Malformed> = $take;
                take(reader)
            }
        }
    )*};
}

/// Implements [`Wire`] for structs: their fields in the given order.
macro_rules! by_fields {
    ($($type:ident { $($field:ident),* })*) => {
        by_functions! {$(
            $type: |it, out| { $(it.$field.put(out);)* }, |reader| Ok($type { $($field: Wire::take(reader)?),* });
        )*}
    };
}

/// Implements [`Wire`] for an enum: a tag, and the variant's fields in the given order.
macro_rules! by_variants {
    ($type:ident: $($tag:literal $variant:ident { $($field:tt $(as $name:ident)?),* })*) => {
        by_functions! {
            $type:
            |it, out| match it {$(
                $type::$variant { $($field $(: $name)?),* } => {
                    out.push($tag);
                    $(by_variants!(@binding $field $($name)?).put(out);)*
                }
            )*},
            |reader| match reader.byte(WHAT)? {
                $($tag => Ok($type::$variant { $($field: Wire::take(reader)?),* }),)*
                _ => Err(Malformed::Unknown(WHAT)),
            };
        }
    };
    (@binding $field:ident) => { $field };
    (@binding $position:tt $name:ident) => { $name };
}

/// Gives types a public encoding.
macro_rules! public {
    ($($type:ty),*) => {$(
        impl $type {
            /// Its bytes, which begin with a version.
            pub fn encode(&self) -> Bytes {
                encoded(self)
            }

            /// Reads the output of [`Self::encode`].
            pub fn decode(bytes: Bytes) -> Result<Self, Malformed> {
                decoded(bytes)
            }
        }
    )*};
}

public!(Message, Role, Grant, Watched);

by_variants! { Message:
    0 Request { 0 as number, 1 as step }
    1 Response { 0 as number, 1 as reply, 2 as entries }
}

by_variants! { Role:
    0 Transaction { 0 as watched }
    1 Step { 0 as step }
}

by_variants! { Step:
    0 Lock { key, mode, holder, watched, id, wanted }
    1 Finish { key, attempt, changes, reached }
    2 Query { holder, keys, is_wounded }
    3 Await { 0 as key }
}

by_fields! {
    AttemptId { node, process, number }
    Watched { key, state, shard, seen }
    Wanted { from, to, is_down, rows_max }
    Page { from, to, rows }
    Grant { id, pages }
    Changes { grant, hlc, versions, piece }
    Decision { attempt, key, anchor, changes }
}

by_functions! {
    bool: |it, out| out.push(u8::from(*it)), |reader| Ok(reader.bounded(1, WHAT)? == 1);
    u16: |it, out| put_varint(out, u64::from(*it)), |reader| Ok(reader.bounded(u16::MAX.into(), WHAT)? as u16);
    u64: |it, out| put_varint(out, *it), |reader| reader.varint(WHAT);
    u128: |it, out| out.extend(it.to_le_bytes()),
        |reader| Ok(u128::from(reader.fixed_u64(WHAT)?) | u128::from(reader.fixed_u64(WHAT)?) << 64);
    Bytes: |it, out| put_bytes(out, it), |reader| reader.bytes(reader.remaining(), WHAT);
    NodeId: |it, out| it.0.put(out), |reader| Wire::take(reader).map(NodeId);
    Hlc: |it, out| it.0.put(out), |reader| Wire::take(reader).map(Hlc);
    LockMode: |it, out| out.push(*it as u8), LockMode::decode;
    LockHolder: |it, out| it.encode(true, out), |reader| LockHolder::decode(reader, true);
    Box<Step>: |it, out| Step::put(it, out), |reader| Step::take(reader).map(Box::new);
    Reached: |it, out| Wire::put(&Vec::from_iter(it.0.clone()), out),
        |reader| Wire::take(reader).map(|all: Vec<(u16, (u64, VersionVector))>| Reached(all.into_iter().collect()));
    VersionVector: VersionVector::encode, VersionVector::decode;
    Piece: Piece::encode, Piece::decode;
    Reply: Reply::encode, Reply::decode;
}

impl<T: Wire> Wire for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        self.iter().for_each(|value| value.put(out));
    }

    fn take(reader: &mut Reader) -> Result<Self, Malformed> {
        bool::take(reader)?.then(|| T::take(reader)).transpose()
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        put_varint(out, self.len() as u64);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(reader: &mut Reader) -> Result<Self, Malformed> {
        (0..reader.varint(WHAT)?).map(|_| T::take(reader)).collect()
    }
}

impl<A: Wire, B: Wire> Wire for (A, B) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(reader: &mut Reader) -> Result<Self, Malformed> {
        Ok((A::take(reader)?, B::take(reader)?))
    }
}

const VERSION: u8 = 1;
const WHAT: &str = "transaction across shards";

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Hlc, NodeId};

    use super::{AttemptId, Changes, Decision, Piece, decoded, encoded};

    #[test]
    fn the_bytes_of_a_decision_are_fixed() {
        let attempt = AttemptId { node: NodeId(2), process: 7, number: 5 };
        let changes = Changes { grant: Hlc(8), hlc: Hlc(9), versions: vec![(3, 4)], piece: Piece::default() };
        let decision = Decision { attempt, key: "k".into(), anchor: "a".into(), changes };
        let bytes = Bytes::from_static(b"\x01\x02\x07\x05\x01k\x01a\x08\x09\x01\x03\x04\0");
        assert_eq!(encoded(&decision), bytes);
        assert!((0..bytes.len()).all(|length| decoded::<Decision>(bytes.slice(..length)).is_err()));
        assert_eq!(decoded(bytes), Ok(decision));
    }
}
