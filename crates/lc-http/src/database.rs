//! The HTTP API's interface to the node's records, and to the node itself.

use std::fmt::Display;
use std::future::Future;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use lc_db::{ConsistencyOverride, Reply};
use lc_node::{Answered, Asked, ClientInfo, Node};
use serde::{Deserialize, Serialize};

/// A future behind a trait object.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The records behind the HTTP API, and the node that carries out operators' actions.
pub trait Database: Send + Sync + 'static {
    /// Executes one command as on a connection of its own, with the request's options.
    ///
    /// A refusal may leave something behind, such as a write that too few regions acknowledged in time. Return it as [`Done`] with [`Reply::Error`]: then the
    /// client also gets the token that covers the write, and the receipt. Dropping the future gives up the wait, never the write.
    fn call(&self, call: Call) -> BoxFuture<'_, Result<Done, lc_db::Error>>;

    /// Whether a table of this name is declared, as far as this node knows. Called for each request, so it must not wait. The table `default` always exists,
    /// whatever this returns.
    fn has_table(&self, name: &str) -> bool;

    /// The node that carries out operators' actions; `None`: they are unavailable.
    fn node(&self) -> Option<Arc<Node>> {
        None
    }
}

impl Database for Arc<Node> {
    fn call(&self, call: Call) -> BoxFuture<'_, Result<Done, lc_db::Error>> {
        Box::pin(async move {
            let (words, asked) = call.parse()?;
            let mut connection = self.connect(ClientInfo { address: "http".to_owned(), ..ClientInfo::default() });
            let Answered { reply, session, receipt } = connection.call_in_any_shard(&words, asked).await?;
            Ok(Done { reply, session, receipt: receipt.into() })
        })
    }

    fn has_table(&self, name: &str) -> bool {
        Node::has_table(self, name)
    }

    fn node(&self) -> Option<Arc<Node>> {
        Some(self.clone())
    }
}

/// A command as in RESP, with the options of this request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Call {
    /// The command's name and its arguments.
    pub words: Vec<Bytes>,
    /// Token of the command's session; `None`: a new session. Not checked by the HTTP API.
    pub session: Option<String>,
    /// Replaces the table's `ack`, such as `regions(2)`. Not checked by the HTTP API.
    pub ack: Option<String>,
    /// Replaces the table's `read`, such as `quorum(2)`. Not checked by the HTTP API.
    pub read: Option<String>,
    /// The caller's `traceparent`. An invalid value is ignored.
    pub parent: Option<String>,
    /// The signed-in user; `None` for a caller with a token.
    pub user: Option<String>,
    /// Whether the request's previous command had the same key, so that the audit log has the access already.
    pub has_same_key: bool,
}

impl Call {
    /// The command's words, and its options as a node takes them.
    pub fn parse(self) -> Result<(Vec<Bytes>, Asked), lc_db::Error> {
        let overrides = ConsistencyOverride { ack: dial(self.ack.as_deref())?, read: dial(self.read.as_deref())? };
        let Call { words, session, parent, user, has_same_key, .. } = self;
        Ok((words, Asked { session, overrides, parent, user, has_same_key }))
    }
}

fn dial<T: FromStr<Err: Display>>(text: Option<&str>) -> Result<Option<T>, lc_db::Error> {
    text.map(str::parse).transpose().map_err(|error: T::Err| lc_db::Error::caller(error.to_string()))
}

/// The result of a command.
#[derive(Clone, PartialEq, Debug)]
pub struct Done {
    /// The reply that RESP would send. [`Reply::Error`] becomes a problem document, with token and receipt.
    pub reply: Reply,
    /// Token for everything that the session has seen and written; `None`: unchanged.
    pub session: Option<String>,
    /// The guarantees that were delivered.
    pub receipt: Receipt,
}

/// The guarantees that a request got, as `Lightcone-Receipt` shows them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Receipt {
    /// The regions that held the write before the answer: `local`, `regions(2), held by 3`; empty for a read.
    pub level: String,
    /// How a read was answered: `local`, `forwarded`, `quorum(2)`; empty for a write.
    pub read: String,
    /// Upper bound for the age of the answer, ms; `None`: unknown.
    pub staleness_ms: Option<u64>,
    /// For a write that another region executed: its name.
    #[serde(rename = "decided-by", default, skip_serializing_if = "Option::is_none")]
    pub decided_by: Option<String>,
    /// Regions that took part.
    pub regions: Vec<String>,
    /// Bytes sent between regions for the request, before the answer.
    pub wan_bytes: u64,
    /// The weaker guarantee that replaced the requested one, and the reason.
    pub fallback: Option<String>,
    /// Time spent waiting for other regions, or for writes that the session had seen, ms.
    pub waited_ms: u64,
}

impl From<lc_db::Receipt> for Receipt {
    fn from(receipt: lc_db::Receipt) -> Receipt {
        Receipt {
            read: receipt.source(),
            level: receipt.level(),
            staleness_ms: receipt.staleness_ms,
            decided_by: receipt.decided_by,
            regions: receipt.regions,
            wan_bytes: receipt.wan_bytes,
            fallback: receipt.fallback,
            waited_ms: receipt.waited_ms,
        }
    }
}

impl Receipt {
    /// Adds the receipt of a later command of the same request.
    pub(crate) fn add(&mut self, later: Receipt) {
        let either = |one: &mut String, other: String| {
            if one.is_empty() || (one == "local" && !other.is_empty()) {
                *one = other;
            }
        };
        self.decided_by = later.decided_by.or(self.decided_by.take());
        either(&mut self.level, later.level);
        either(&mut self.read, later.read);
        // If a part is unknown, the whole is unknown.
        self.staleness_ms = self.staleness_ms.zip(later.staleness_ms).map(|(one, other)| one.max(other));
        for region in later.regions {
            if !self.regions.contains(&region) {
                self.regions.push(region);
            }
        }
        self.wan_bytes = self.wan_bytes.saturating_add(later.wan_bytes);
        self.waited_ms = self.waited_ms.saturating_add(later.waited_ms);
        self.fallback = self.fallback.take().or(later.fallback);
    }
}

#[cfg(test)]
mod tests {
    use super::Receipt;

    #[test]
    fn a_command_s_receipt_says_who_held_a_write_or_where_a_read_was_answered() {
        let write = lc_db::Receipt { ack: Some(lc_policy::Ack::Regions(2)), held_by: 3, ..lc_db::Receipt::default() };
        assert_eq!(Receipt::from(write.clone()).level, "regions(2), held by 3");
        assert_eq!(Receipt::from(write).read, "");
        let read =
            lc_db::Receipt { read: lc_db::Source::Quorum(2), staleness_ms: Some(4), ..lc_db::Receipt::default() };
        assert_eq!(
            (Receipt::from(read.clone()).read.as_str(), Receipt::from(read).staleness_ms),
            ("quorum(2)", Some(4))
        );
    }

    #[test]
    fn receipts_of_one_request_add_up_and_unknown_staleness_stays_unknown() {
        let part = |read: &str, staleness_ms, region: &str| Receipt {
            read: read.to_owned(),
            staleness_ms,
            regions: vec![region.to_owned()],
            wan_bytes: 10,
            waited_ms: 1,
            ..Receipt::default()
        };
        let mut whole = part("local", Some(3), "oslo");
        whole.add(part("forwarded", Some(7), "kyiv"));
        assert_eq!((whole.read.as_str(), whole.staleness_ms), ("forwarded", Some(7)));
        whole.add(part("local", None, "oslo"));
        assert_eq!((whole.read.as_str(), whole.staleness_ms), ("forwarded", None));
        assert_eq!((whole.regions.len(), whole.wan_bytes, whole.waited_ms), (2, 30, 3));
    }
}
