//! A command that an operator sends to a region of their choice, by way of the node that they talk to.
//!
//! ```text
//! 22  number varint  session, ack, read: length varint, text  words: length varint, bytes, each
//! 23  number varint  JSON: the rest
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_api::commands::{CommandDone, CommandOutcome};
use lc_api::values::Receipt;
use lc_core::wire::{Malformed, Reader, put_bytes};
use lc_core::{Level, limits};
use lc_db::{ConsistencyOverride, Error, Reply, check_relayed};
use lc_member::{Label, MAX_FRAME_BYTES};
use lc_policy::Tables;
use serde_json::{Value, json};

use crate::admin::{Refusal, RefusalKind, text_or_base64};
use crate::peers::{PeerRequest, Requester, Tag};
use crate::{Answered, Asked, ClientInfo, Node, task};

/// The commands that this node executes for others.
#[derive(Default)]
pub(crate) struct RelayedCommands {
    running: AtomicU64,
}

impl Node {
    /// Runs one command in a region, this one unless another is named, and returns a [`CommandDone`]. Dropping the future ends the wait, not
    /// the command.
    pub async fn run_command(
        self: &Arc<Node>,
        region: Option<&str>,
        words: Vec<Bytes>,
        asked: Asked,
    ) -> Result<Value, Refusal> {
        let outcome = match region.filter(|region| *region != self.config.region) {
            None => self.carry_out(words, asked).await,
            Some(region) => self.relay_command(region, &words, &asked).await?,
        };
        Ok(CommandDone { region: region.unwrap_or(&self.config.region).to_owned(), outcome }.into())
    }

    /// Runs a command here, for at most [`TIMEOUT`].
    async fn carry_out(self: &Arc<Node>, words: Vec<Bytes>, asked: Asked) -> CommandOutcome {
        let mut connection = self.connect(ClientInfo { address: "http".to_owned(), ..ClientInfo::default() });
        match tokio::time::timeout(TIMEOUT, connection.call_in_any_shard(&words, asked)).await {
            Ok(Ok(answered)) => shown(answered),
            Ok(Err(error)) => refused(&error),
            Err(_) => failed(&format!("the command timed out after {} s", TIMEOUT.as_secs())),
        }
    }

    /// Runs a command for a peer; returns the answer and its label. Placement is checked at both ends, because either
    /// node's catalogue may be behind.
    async fn carry_out_for(self: &Arc<Node>, peer: u16, words: Vec<Bytes>, asked: Asked) -> (CommandOutcome, Label) {
        let check = |tables: &Tables| check_command(tables, &words, &self.region_of(peer), &self.config.region);
        if let Err(error) = check(&self.tables()) {
            return (refused(&error), Label::Metadata);
        }
        let answer = self.carry_out(words.clone(), asked).await;
        // A blocking command can outlast a change of placement.
        let tables = self.tables();
        match check(&tables) {
            Ok(_) => (answer, Label::filtered_by(&tables)),
            Err(error) => {
                let withheld = format!("the command was executed, but its reply is withheld: {error}");
                (refused(&Error::Unknown(withheld)), Label::Metadata)
            }
        }
    }

    async fn relay_command(&self, region: &str, words: &[Bytes], asked: &Asked) -> Result<CommandOutcome, Refusal> {
        let known = self.known();
        let of_region = || known.peers.iter().filter(|peer| peer.region == region);
        if of_region().next().is_none() {
            return Err(Refusal::not_found(format!("there is no other region {region:?}")));
        }
        let label = match check_command(&known.tables, words, &self.config.region, region) {
            Ok(label) => label,
            Err(error) => return Ok(refused(&error)),
        };
        let links = self.links.stats();
        let is_up = |node: u16| links.iter().any(|link| link.node_id == node && link.up);
        let away = || Refusal::new(RefusalKind::Unreachable, format!("{region} is unreachable from this node"));
        let peer = of_region().find(|peer| is_up(peer.node_id)).ok_or_else(away)?;
        if !self.links.speaks(peer.node_id, Level::LISTS) {
            let text =
                format!("{region} runs an earlier release, which does not accept commands relayed by another region");
            return Err(Refusal::new(RefusalKind::NotOffered, text));
        }
        let (body, timeout) = (encode(words, asked), TIMEOUT + ON_THE_WAY);
        let request = PeerRequest { to: peer.node_id, tag: Tag::Command, body: &body, label, timeout };
        let answer = request.send(self).ok_or_else(away)?.wait().await;
        let answer: Option<Value> = answer.and_then(|json| serde_json::from_slice(&json).ok());
        answer.and_then(|json| CommandOutcome::try_from(&json).ok()).ok_or_else(|| {
            let text = format!("{region} did not respond in time; the command may have been executed there");
            Refusal::new(RefusalKind::Unknown, text)
        })
    }
}

pub(crate) fn on_request(node: &Arc<Node>, (requester, body): (Requester, Bytes)) -> Result<(), Malformed> {
    let (words, asked) = decode(body)?;
    let node = node.clone();
    task::spawn(async move {
        let is_crowded = node.relayed_commands.running.fetch_add(1, Ordering::Relaxed) >= RUNNING_MAX;
        let (answer, label) = match is_crowded {
            true => {
                (not_relayed("BUSY this node is running too many commands for other regions; retry"), Label::Metadata)
            }
            false => node.carry_out_for(requester.peer, words, asked).await,
        };
        node.relayed_commands.running.fetch_sub(1, Ordering::Relaxed);
        let mut json = Value::from(answer).to_string();
        if json.len() > MAX_FRAME_BYTES / 2 {
            let too_large = not_relayed(&format!("the reply of {} bytes is too large to relay", json.len()));
            json = Value::from(too_large).to_string();
        }
        requester.reply(&node, json.as_bytes(), label);
    });
    Ok(())
}

/// Checks that placement lets a command go from one region to another; returns the label of its frame.
fn check_command(tables: &Tables, words: &[Bytes], from: &str, to: &str) -> Result<Label, Error> {
    let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
    check_relayed(tables, &words, from, to).map(|keys| Label::of_keys(&keys))
}

fn encode(words: &[Bytes], asked: &Asked) -> Bytes {
    let mut frame = Vec::new();
    put_bytes(&mut frame, asked.session.as_deref().unwrap_or_default().as_bytes());
    put_bytes(&mut frame, asked.overrides.ack.map(|ack| ack.to_string()).unwrap_or_default().as_bytes());
    put_bytes(&mut frame, asked.overrides.read.map(|read| read.to_string()).unwrap_or_default().as_bytes());
    words.iter().for_each(|word| put_bytes(&mut frame, word));
    frame.into()
}

fn decode(frame: Bytes) -> Result<(Vec<Bytes>, Asked), Malformed> {
    let mut reader = Reader::new(frame);
    let mut text = |what| reader.bytes(TEXT_BYTES_MAX, what).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let (session, ack, read) = (text("session")?, text("ack")?, text("read")?);
    let overrides = ConsistencyOverride { ack: ack.parse().ok(), read: read.parse().ok() };
    let mut words = Vec::new();
    while reader.remaining() > 0 {
        words.push(reader.bytes(limits::ENTRY_BYTES_MAX, "word of a command")?);
    }
    Ok((words, Asked { session: Some(session).filter(|session| !session.is_empty()), overrides, ..Asked::default() }))
}

fn refused(error: &Error) -> CommandOutcome {
    failed(&error.line())
}

fn failed(error: &str) -> CommandOutcome {
    CommandOutcome { receipt: Some(None), session: Some(None), ..not_relayed(error) }
}

fn not_relayed(error: &str) -> CommandOutcome {
    CommandOutcome { reply: json!({ "error": error }), receipt: None, session: None }
}

fn shown(answered: Answered) -> CommandOutcome {
    let Answered { reply, session, receipt } = answered;
    let receipt = Receipt {
        level: receipt.level(),
        read: receipt.source(),
        staleness_ms: receipt.staleness_ms,
        decided_by: Some(receipt.decided_by),
        regions: receipt.regions,
        wan_bytes: receipt.wan_bytes,
        waited_ms: receipt.waited_ms,
        fallback: receipt.fallback,
    };
    CommandOutcome { reply: shown_reply(&reply), session: Some(session), receipt: Some(Some(receipt)) }
}

/// A reply as JSON. Maps are lists of pairs, because their keys need not be text.
fn shown_reply(reply: &Reply) -> Value {
    let pairs = |pairs: &[(Reply, Reply)]| {
        pairs.iter().map(|(name, value)| json!([shown_reply(name), shown_reply(value)])).collect::<Value>()
    };
    match reply {
        Reply::Word(word) => json!(word),
        Reply::Text(text) => json!(text),
        Reply::Int(number) => json!(number),
        Reply::Bulk(bytes) => text_or_base64(bytes).into(),
        Reply::Nil | Reply::NilArray => Value::Null,
        Reply::Bool(yes) => json!(yes),
        Reply::Double(number) if number.is_finite() => json!(number),
        Reply::Double(number) => json!(lc_db::float::format(*number)),
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Several(items) => {
            items.iter().map(shown_reply).collect()
        }
        Reply::Map(items) | Reply::Pairs(items) | Reply::Named(items) => pairs(items),
        Reply::ByProtocol(both) => shown_reply(&both[0]),
        Reply::Error(error) => json!({ "error": error.line() }),
    }
}

/// A person waits for the reply. A blocking command ends before, or is given up.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Two ways around the Earth, plus a margin.
const ON_THE_WAY: Duration = Duration::from_secs(2);
/// People send these; more at once are a program, which should connect to the region itself.
const RUNNING_MAX: u64 = 64;
/// A session token has some hundred bytes.
const TEXT_BYTES_MAX: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_db::{ConsistencyOverride, Reply};
    use serde_json::json;

    use super::{decode, encode, shown_reply};
    use crate::Asked;

    #[test]
    fn a_command_is_read_as_it_was_sent_and_garbage_is_refused() {
        let words = vec![Bytes::from_static(b"SET"), Bytes::from_static(b"a\0b"), Bytes::new()];
        let overrides = ConsistencyOverride { ack: "regions(2)".parse().ok(), read: None };
        let asked = Asked { session: Some("token".to_owned()), overrides, ..Asked::default() };
        let frame = encode(&words, &asked);
        assert_eq!(decode(frame.clone()), Ok((words, asked)));
        assert!((0..12).all(|length| decode(frame.slice(..length)).is_err()), "{frame:?}");
    }

    #[test]
    fn replies_become_json_without_losing_bytes() {
        let pairs = Reply::Pairs(vec![(Reply::bulk("a"), Reply::Double(f64::INFINITY))]);
        let reply = Reply::Array(vec![Reply::Int(7), Reply::bulk(b"\xff"), Reply::Nil, pairs]);
        assert_eq!(shown_reply(&reply), json!([7, { "base64": "/w==" }, null, [["a", "inf"]]]));
    }
}
