//! The elements of a hash, list, set, sorted set or stream: all of them, or one page.

use bytes::Bytes;
use lc_db::Reply;
use serde_json::{Value, json};

use crate::asked::{Asked, said, word};
use crate::errors::Kind;
use crate::{Problem, json_bytes, reply_shape};

/// The type of a collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Collection {
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

impl Collection {
    /// The collection of a type that `TYPE` returns.
    pub(super) fn named(name: &str) -> Option<Collection> {
        match name {
            "hash" => Some(Collection::Hash),
            "list" => Some(Collection::List),
            "set" => Some(Collection::Set),
            "zset" => Some(Collection::SortedSet),
            "stream" => Some(Collection::Stream),
            _ => None,
        }
    }

    /// The number of elements.
    pub(super) async fn length(self, asked: &mut Asked, key: &Bytes) -> Result<i64, Problem> {
        let command = match self {
            Collection::Hash => "HLEN",
            Collection::List => "LLEN",
            Collection::Set => "SCARD",
            Collection::SortedSet => "ZCARD",
            Collection::Stream => "XLEN",
        };
        reply_shape::int(asked.call(command, [key.clone()]).await?)
    }

    /// All elements, read by one command.
    pub(super) async fn whole(self, asked: &mut Asked, key: &Bytes, length: i64) -> Result<Value, Problem> {
        if length > ELEMENTS_MAX {
            let detail = format!(
                "the record has {length} elements, and one response holds at most {ELEMENTS_MAX}; read it in pages \
                 with the parameters limit and cursor"
            );
            return Err(Problem::new(Kind::TOO_LARGE, detail));
        }
        let (command, arguments): (_, &[&'static str]) = match self {
            Collection::Hash => ("HGETALL", &[]),
            Collection::List => ("LRANGE", &["0", "-1"]),
            Collection::Set => ("SMEMBERS", &[]),
            Collection::SortedSet => ("ZRANGE", &["0", "-1", "WITHSCORES"]),
            Collection::Stream => ("XRANGE", &["-", "+"]),
        };
        let arguments: Vec<Bytes> = [key.clone()].into_iter().chain(arguments.iter().copied().map(word)).collect();
        self.show(asked.call(command, arguments).await?)
    }

    /// About `limit` elements from the request's cursor on, and the next page's cursor.
    pub(super) async fn page(
        self,
        asked: &mut Asked,
        key: &Bytes,
        limit: usize,
    ) -> Result<(Value, Option<String>), Problem> {
        let scan = match self {
            Collection::Hash => "HSCAN",
            Collection::Set => "SSCAN",
            Collection::List | Collection::SortedSet | Collection::Stream => {
                return self.ordered_page(asked, key, limit).await;
            }
        };
        let arguments = [key.clone(), said(asked.parameter("cursor").unwrap_or("0")), word("COUNT"), said(limit)];
        let (next, found) = reply_shape::page(asked.call(scan, arguments).await?)?;
        Ok((self.show(found)?, next))
    }

    /// The cursor is the index of the page's first element, or the id of a stream's last entry on the previous page.
    async fn ordered_page(
        self,
        asked: &mut Asked,
        key: &Bytes,
        mut limit: usize,
    ) -> Result<(Value, Option<String>), Problem> {
        let after = asked.parameter("cursor").map_or(word("-"), |id| said(format!("({id}")));
        let first = if self == Collection::Stream { 0 } else { asked.number("cursor", 0, INDEX_MAX)?.unwrap_or(0) };
        let reply = loop {
            let range = [key.clone(), said(first), said(first + limit - 1)];
            let reply = match self {
                Collection::Stream => {
                    asked.call("XRANGE", [key.clone(), after.clone(), word("+"), word("COUNT"), said(limit)]).await
                }
                Collection::SortedSet => asked.call("ZRANGE", range.into_iter().chain([word("WITHSCORES")])).await,
                _ => asked.call("LRANGE", range).await,
            };
            // Large elements make a shorter page.
            match reply {
                Err(problem) if problem.is(Kind::TOO_LARGE) && limit > 1 => limit = limit.div_ceil(8),
                Ok(reply) if bytes_of(&reply) > PAGE_BYTES && limit > 1 => {
                    limit = (limit * PAGE_BYTES / bytes_of(&reply)).clamp(1, limit.div_ceil(2));
                }
                reply => break reply?,
            }
        };
        let elements = self.show(reply)?;
        let last = elements.get(limit - 1);
        let next = match self {
            Collection::Stream => last.and_then(|entry| entry["id"].as_str()).map(str::to_owned),
            _ => last.map(|_| (first + limit).to_string()),
        };
        // A full page may be the last one.
        let is_last = match (self, &next) {
            (_, None) => true,
            (Collection::Stream, Some(id)) => {
                let newest = [key.clone(), word("+"), word("-"), word("COUNT"), word("1")];
                self.show(asked.call("XREVRANGE", newest).await?)?[0]["id"] == id.as_str()
            }
            _ => self.length(asked, key).await? <= (first + limit) as i64,
        };
        Ok((elements, next.filter(|_| !is_last)))
    }

    fn show(self, reply: Reply) -> Result<Value, Problem> {
        match self {
            Collection::Hash => Ok(json_bytes::show_named(&reply_shape::named(reply)?)),
            Collection::List | Collection::Set => {
                Ok(reply_shape::bytes_list(reply)?.iter().map(|element| json_bytes::show(element)).collect())
            }
            Collection::SortedSet => super::scores::show_all(reply),
            Collection::Stream => reply_shape::list(reply)?.into_iter().map(stream_entry).collect(),
        }
    }
}

/// The fields are a list of pairs, because they have an order and a name can occur twice.
fn stream_entry(entry: Reply) -> Result<Value, Problem> {
    let (id, fields) = reply_shape::pairs(entry)?
        .pop()
        .ok_or_else(|| Problem::new(Kind::INTERNAL, "an empty entry in XRANGE's reply"))?;
    let pair = |(name, value): &(Bytes, Bytes)| json!([json_bytes::show(name), json_bytes::show(value)]);
    let fields: Value = reply_shape::named(fields)?.iter().map(pair).collect();
    Ok(json!({ "id": reply_shape::text(id)?, "fields": fields }))
}

fn bytes_of(reply: &Reply) -> usize {
    match reply {
        Reply::Bulk(bytes) => bytes.len(),
        Reply::Array(items) => items.iter().map(bytes_of).sum(),
        Reply::Map(pairs) | Reply::Pairs(pairs) => {
            pairs.iter().map(|(one, other)| bytes_of(one) + bytes_of(other)).sum()
        }
        _ => 0,
    }
}

/// The largest collection that is returned whole: 10,000 elements of 100 bytes are a megabyte of JSON.
const ELEMENTS_MAX: i64 = 10_000;
/// A page of several elements has at most this many bytes, like a page of a scan.
const PAGE_BYTES: usize = 1024 * 1024;
const INDEX_MAX: usize = usize::MAX / 4;
