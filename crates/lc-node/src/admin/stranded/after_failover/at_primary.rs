//! Runs the replays and drops of a stranded write on the primary of its first key, one at a time. Otherwise a drop could
//! succeed while another node replays the write.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::Op;
use lc_member::Label;
use lc_policy::{Primary, stranded_key};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::admin::{Refusal, RefusalKind};
use crate::control_plane::is_reachable;
use crate::peers::{PeerRequest, Requester, Tag};
use crate::{Node, task};

/// An operator's request for one write.
#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    pub table: String,
    pub id: String,
    pub action: Action,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Action {
    /// With its options.
    Replay(Value),
    Drop,
}

impl Request {
    /// Runs here if the key has no reachable primary, so that its list can still be emptied.
    pub(super) async fn run(self, node: &Arc<Node>) -> Result<Value, Refusal> {
        let (entry, tables) = (node.stranded_write(&self.table, &self.id).await?, node.tables());
        let primary = entry.ops.iter().find_map(Op::key).and_then(|key| match tables.primary(key) {
            Ok(Primary::Node(primary, _)) => Some(primary.0),
            _ => None,
        });
        let is_usable = |to: &u16| {
            *to != node.config.node_id && is_reachable(node, *to) && node.links.speaks(*to, Level::APPLICATIONS)
        };
        let body = serde_json::to_vec(&self).map_err(Refusal::unavailable)?;
        let request =
            |to| PeerRequest { to, tag: Tag::Stranded, body: &body, label: Label::Metadata, timeout: TIMEOUT };
        let Some(pending) = primary.filter(is_usable).and_then(|to| request(to).send(node)) else {
            return Ok(self.run_here(node).await?.0);
        };
        let silent = || Refusal::new(RefusalKind::Unknown, "the table's primary has not answered; repeat the command");
        let reply: Result<(Value, bool), Refusal> =
            serde_json::from_slice(&pending.wait().await.ok_or_else(silent)?).map_err(Refusal::unavailable)?;
        let (response, is_done) = reply?;
        if is_done {
            // The operator's next request may arrive before the primary's removal.
            self.unlist(node).await?;
        }
        Ok(response)
    }

    async fn unlist(&self, node: &Arc<Node>) -> Result<(), Refusal> {
        node.of_notes(&[b"HDEL".to_vec(), stranded_key(&self.table), self.id.as_bytes().to_vec()]).await.map(drop)
    }

    /// The response, and whether the write has left the list.
    async fn run_here(&self, node: &Arc<Node>) -> Result<(Value, bool), Refusal> {
        let _turn = node.replay_turn.lock().await;
        let (response, is_done) = match &self.action {
            Action::Replay(options) => super::replay_listed(node, &self.table, &self.id, options).await?,
            Action::Drop => node.stranded_write(&self.table, &self.id).await.map(|_| (Value::Null, true))?,
        };
        if is_done {
            self.unlist(node).await?;
        }
        Ok((response, is_done))
    }
}

/// Answers another node's [`Request::run`].
pub(crate) fn on_request(node: &Arc<Node>, (requester, body): (Requester, Bytes)) -> serde_json::Result<()> {
    let (request, node): (Request, _) = (serde_json::from_slice(&body)?, node.clone());
    task::spawn(async move {
        let reply = serde_json::to_vec(&request.run_here(&node).await).unwrap_or_default();
        requester.reply(&node, &reply, Label::of_keys(&[stranded_key(&request.table)]));
    });
    Ok(())
}

/// Longer than all attempts of a replay.
const TIMEOUT: Duration = Duration::from_secs(25);
