//! The reply to a client, before a protocol encodes it.

use bytes::Bytes;

use crate::{Error, float};

/// A reply. RESP2, RESP3 and JSON each have an encoding of it.
#[derive(Clone, PartialEq, Debug)]
pub enum Reply {
    /// A fixed word such as `OK`.
    Word(&'static str),
    /// A whole number.
    Int(i64),
    /// Bytes.
    Bulk(Bytes),
    /// No value.
    Nil,
    /// No value, where RESP2 answers a null array.
    NilArray,
    /// A boolean: in RESP2, 1 or 0.
    Bool(bool),
    /// A float: in RESP2, bulk text.
    Double(f64),
    /// A list.
    Array(Vec<Reply>),
    /// A map: in RESP2, a flat list.
    Map(Vec<(Reply, Reply)>),
    /// Pairs, such as members with scores or fields with values: in RESP3 a list of lists of two, in RESP2 a flat list.
    Pairs(Vec<(Reply, Reply)>),
    /// Values with names: in RESP3 a map, in RESP2 a list of lists of two.
    Named(Vec<(Reply, Reply)>),
    /// A set: in RESP2, a list.
    Set(Vec<Reply>),
    /// Human-readable text (RESP3 verbatim string, RESP2 bulk).
    Text(String),
    /// A message that is no reply to a command; in RESP2, a list.
    Push(Vec<Reply>),
    /// Several replies to one command, as of `SUBSCRIBE`.
    Several(Vec<Reply>),
    /// A reply whose shapes in RESP2 and in RESP3 have nothing in common, in this order.
    ByProtocol(Box<[Reply; 2]>),
    /// An error in place of an element, as in the reply of `EXEC`.
    Error(Error),
}

impl Reply {
    /// `+OK`.
    pub const OK: Reply = Reply::Word("OK");

    /// Copied bytes.
    pub fn bulk(bytes: impl AsRef<[u8]>) -> Reply {
        Reply::Bulk(Bytes::copy_from_slice(bytes.as_ref()))
    }

    /// A map with fixed names.
    pub(crate) fn fields(fields: impl IntoIterator<Item = (&'static str, Reply)>) -> Reply {
        Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
    }

    /// Bytes, or nil.
    pub fn bulk_or_nil(bytes: Option<Bytes>) -> Reply {
        bytes.map_or(Reply::Nil, Reply::Bulk)
    }

    /// 1 or 0.
    pub fn flag(yes: bool) -> Reply {
        Reply::Int(i64::from(yes))
    }

    /// A count.
    pub fn count(count: usize) -> Reply {
        Reply::Int(count as i64)
    }

    /// A float as bulk text, for commands that answer text in both protocols.
    pub fn float_text(value: f64) -> Reply {
        Reply::bulk(float::format(value))
    }
}

impl From<Result<Reply, Error>> for Reply {
    fn from(result: Result<Reply, Error>) -> Reply {
        result.unwrap_or_else(Reply::Error)
    }
}
