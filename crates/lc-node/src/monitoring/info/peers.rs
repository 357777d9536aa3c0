//! `INFO peers`, which an import polls before its first write. `docs/internals/import.md` describes the fields.

use std::time::Duration;

use lc_core::NodeId;

use crate::Node;

impl Node {
    /// A line for this node, and one for each other node of its shard, including remote ones.
    pub(super) fn peers_section(&self) -> String {
        let (tables, shard, is_sharded) = (self.tables(), self.shard_number(), self.has_other_shards());
        let (member, me, now) = (self.member.read(), NodeId(self.config.node_id), self.now());
        let (importing, reports) = (member.importing_nodes(), member.reports());
        let Some(own) = reports.first() else { return String::new() };
        let remotes = tables.remotes().iter().filter(|(node, _)| **node != me);
        let peers = member.peer_regions().chain(remotes.map(|(node, remote)| (*node, remote.region.as_str())));
        let peers: Vec<_> = peers.map(|(node, region)| (node, region, member.peer_view(node))).collect();
        let is_recent = |at: Duration| now.saturating_sub(at) < SILENCE_MAX;
        let views = peers.iter().filter_map(|(node, _, view)| Some((*node, view.as_ref()?)));
        let heard: Vec<_> = views.filter(|(_, view)| view.up && view.heard_at.is_some_and(is_recent)).collect();
        let has_link = |node: NodeId| tables.remotes().get(&node).is_none_or(|remote| remote.delay_ms.is_some());
        let mut lines = vec!["# Peers".to_owned(), format!("self{shard}:node={},region={}", me.0, self.config.region)];
        for (node, region, view) in &peers {
            // A command for another shard may go to any of its nodes in the region.
            let is_writer = |(id, name): &(NodeId, String)| name == region && (is_sharded || id == node);
            let mut held = heard.iter().flat_map(|(_, view)| view.have.iter());
            let is_pending = held.any(|(replica, seq)| replica.node() == *node && seq > own.durable.get(replica));
            let staleness = member.staleness_of(now, *node).map(|age| format!(",staleness_ms={}", age.as_millis()));
            lines.push(format!(
                "peer{shard}_{id}:node={id},region={region},link={},up={},pending={},importing={},written={},confirmed={}{}{}",
                u8::from(has_link(me) && has_link(*node)),
                u8::from(heard.iter().any(|(id, _)| id == node)),
                u8::from(is_pending),
                u8::from(importing.as_ref().is_none_or(|nodes| nodes.iter().any(is_writer))),
                own.durable.get(own.watermark.origin),
                view.as_ref().map_or(0, |view| view.have.get(own.watermark.origin)),
                staleness.unwrap_or_default(),
                if is_sharded { format!(",shard={shard}") } else { String::new() },
                id = node.0,
            ));
        }
        lines.join("\r\n") + "\r\n"
    }
}

const SILENCE_MAX: Duration = Duration::from_secs(3);
