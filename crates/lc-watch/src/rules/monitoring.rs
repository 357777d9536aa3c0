//! Alarms about what peers report of themselves, and about webhooks that take no notifications.

use super::Finding;
use crate::alarm::{Kind, Severity};
use crate::reading::{PeerState, Reading};

/// The findings of this file.
pub(super) fn findings(reading: &Reading) -> Vec<Finding> {
    peers_without_writes(reading).chain(different_settings(reading)).chain(failing_webhooks(reading)).collect()
}

/// The peer has a critical alarm of its own, but it may have no webhook. A broken disk has its own alarm.
fn peers_without_writes(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    let has_disk = |peer: &&PeerState| reading.broken_disks.iter().all(|disk| disk.node != peer.node);
    reading.peer_states.iter().filter(has_disk).filter_map(|peer| {
        let text = format!("node {} of {} refuses writes: {}", peer.node, peer.region, peer.refuses_writes.as_ref()?);
        let action = "`lightcone status` on that node shows the cause; send its clients to another node";
        let subject = format!("{}/{}", peer.region, peer.node);
        Some(Finding::new(Kind::NoWrites, Severity::Warning, &subject, text, action).after(PEER_STATE_MS))
    })
}

/// A setting that only one of two nodes reports is not compared.
fn different_settings(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    reading.settings.iter().filter_map(|(name, own)| {
        let different = reading.peer_states.iter().filter_map(|peer| {
            let value = peer.settings.get(name).filter(|value| *value != own)?;
            Some(format!("{value} on node {} of {}", peer.node, peer.region))
        });
        let different: Vec<String> = different.collect();
        let text = format!("{name} is {own} on this node, but {}", different.join(", and "));
        let action = "set the same value in every node.toml, and restart the changed nodes one at a time";
        let finding = Finding::new(Kind::Config, Severity::Warning, name, text, action);
        (!different.is_empty()).then(|| finding.after(PEER_STATE_MS))
    })
}

fn failing_webhooks(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    reading.failing_webhooks.iter().map(|(name, why)| {
        let text = format!("notifications to the webhook {name} fail: {why}");
        let action = "check the receiver and the webhook's settings, then run `lightcone alarms test`";
        Finding::new(Kind::Webhook, Severity::Warning, name, text, action).after(WEBHOOK_MS)
    })
}

/// Peers are queried every 10 s, so this needs three responses in a row.
const PEER_STATE_MS: u64 = 22_000;
/// A receiver that is restarted is back by then.
const WEBHOOK_MS: u64 = 60_000;

#[cfg(test)]
mod tests {
    use super::findings;
    use crate::reading::{BrokenDisk, PeerState, Reading};

    fn texts(reading: &Reading) -> Vec<String> {
        findings(reading).into_iter().map(|finding| finding.text).collect()
    }

    fn peer(node: u16, settings: &[(&str, &str)]) -> PeerState {
        let settings = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        PeerState { node, region: "oslo".to_owned(), refuses_writes: None, settings }
    }

    #[test]
    fn a_setting_that_differs_is_reported_with_each_value() {
        let settings = peer(1, &[("a", "1"), ("b", "1"), ("c", "1")]).settings;
        let peer_states = vec![peer(2, &[("a", "1"), ("b", "2")]), peer(3, &[("b", "3"), ("d", "4")])];
        let reading = Reading { settings, peer_states, ..Reading::default() };
        assert_eq!(texts(&reading), ["b is 1 on this node, but 2 on node 2 of oslo, and 3 on node 3 of oslo"]);
    }

    #[test]
    fn a_peer_that_refuses_writes_has_one_alarm() {
        let peer_states = vec![PeerState { refuses_writes: Some("its clock is wrong".into()), ..peer(2, &[]) }];
        let reading = Reading { peer_states, ..Reading::default() };
        assert_eq!(texts(&reading), ["node 2 of oslo refuses writes: its clock is wrong"]);
        let broken_disks = vec![BrokenDisk { node: 2, ..BrokenDisk::default() }];
        assert_eq!(texts(&Reading { broken_disks, ..reading }), [""; 0]);
    }
}
