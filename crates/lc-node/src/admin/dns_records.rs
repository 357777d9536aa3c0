//! The operator's DNS records, and the challenges with which gateways prove a name to a certificate authority.

use std::sync::Arc;
use std::time::Duration;

use lc_api::dns::Challenge;
use lc_catalogue::TrafficChange;
use lc_route::{Record, RecordKind, is_within, plain_name};
use serde::Serialize;

use super::Refusal;
use crate::Node;

/// A response that lists records.
#[derive(Debug, Serialize)]
pub struct DnsRecords {
    records: Vec<Record>,
}

impl Node {
    /// All of the operator's records.
    pub fn dns_records(&self) -> DnsRecords {
        DnsRecords { records: self.route_map().records.clone() }
    }

    /// Adds a value to a name, or changes its TTL. If the future is dropped, the change may still be made.
    pub async fn add_dns_record(&self, record: Record) -> Result<DnsRecords, Refusal> {
        let record = record.normalized();
        record.data()?;
        if record.expires_ms.is_some() {
            return Err(Refusal::invalid("expires_ms cannot be set; only challenges expire"));
        }
        self.check_zone(&record)?;
        self.change_traffic(TrafficChange::AddRecord(record.clone())).await?;
        Ok(DnsRecords { records: vec![record] })
    }

    /// Removes one value of a name and type, or all. If the future is dropped, they may still be removed.
    pub async fn remove_dns_records(
        &self,
        name: &str,
        kind: RecordKind,
        value: Option<&str>,
    ) -> Result<DnsRecords, Refusal> {
        let Record { name, value: wanted, .. } = Record::new(name, kind, value.unwrap_or_default()).normalized();
        let value = value.map(|_| wanted);
        let mut records = self.route_map().records.clone();
        records
            .retain(|it| it.name == name && it.kind == kind && value.as_ref().is_none_or(|value| it.value == *value));
        if records.is_empty() {
            let why = format!("{name:?} has no such {kind} record; `lightcone route record list` shows the records");
            return Err(Refusal::not_found(why));
        }
        self.change_traffic(TrafficChange::RemoveRecords { name, kind, value }).await?;
        Ok(DnsRecords { records })
    }

    /// Publishes a challenge for a routed name, for a limited time. If the future is dropped, it may still be published.
    pub async fn publish_challenge(&self, name: &str, value: &str) -> Result<Challenge, Refusal> {
        let expires_ms = Some(self.right_ms().saturating_add(CHALLENGE_LIFETIME_MS));
        let record = Record { ttl_s: 1, expires_ms, ..challenge_record(name, value)? };
        let (map, name) = (self.route_map(), plain_name(name));
        if !map.services.values().any(|service| service.dns_name.as_ref().is_some_and(|it| is_within(&name, it))) {
            return Err(Refusal::invalid(format!("{name} is neither the DNS name of a service nor below one")));
        }
        self.change_traffic(TrafficChange::AddRecord(record)).await?;
        self.challenge(&name, value)
    }

    /// Removes a challenge, but never a permanent record. If the future is dropped, it may still be removed.
    pub async fn withdraw_challenge(&self, name: &str, value: &str) -> Result<Challenge, Refusal> {
        let record = challenge_record(name, value)?;
        self.change_traffic(TrafficChange::RemoveChallenge { name: record.name, value: record.value }).await?;
        self.challenge(name, value)
    }

    /// Which of this shard's name servers serve a challenge.
    pub fn challenge(&self, name: &str, value: &str) -> Result<Challenge, Refusal> {
        let (record, map) = (challenge_record(name, value)?, self.route_map());
        let exists = map.records.iter().any(|it| it.is_same_value(&record));
        let mut challenge = Challenge::default();
        for (node, served, is_reachable) in self.name_servers() {
            match is_reachable {
                _ if !is_within(&record.name, &served.zone) => {}
                false => challenge.unreachable.push(node),
                true if exists && served.version >= map.catalogue_version => challenge.serving.push(node),
                true => challenge.pending.push(node),
            }
        }
        challenge.served = !challenge.serving.is_empty() && challenge.pending.is_empty();
        Ok(challenge)
    }

    /// Refuses a record that the known name servers would not serve. The catalogue does not know their zones.
    fn check_zone(&self, record: &Record) -> Result<(), Refusal> {
        let (name, servers) = (&record.name, self.name_servers());
        let zones = || servers.iter().map(|(_, served, _)| &served.zone);
        if record.kind == RecordKind::Cname && zones().any(|zone| zone == name) {
            return Err(Refusal::invalid(format!("{name} is the zone's own name, which cannot have a CNAME record")));
        }
        let is_outside = !self.has_other_shards() && !zones().any(|zone| is_within(name, zone));
        match zones().next().filter(|_| is_outside) {
            Some(zone) => {
                Err(Refusal::invalid(format!("{name} is outside the zone {zone}; write the record's full name")))
            }
            None => Ok(()),
        }
    }
}

fn challenge_record(name: &str, value: &str) -> Result<Record, Refusal> {
    if value.len() > 128 || !value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        return Err(Refusal::invalid("a challenge's value must have 1 to 128 characters of base64url"));
    }
    let record = Record::new(&format!("_acme-challenge.{name}"), RecordKind::Txt, value).normalized();
    record.data()?;
    Ok(record)
}

/// Removes the challenges that their gateways have left behind, until the node stops. Other shards copy shard 0.
pub(crate) async fn expire(node: Arc<Node>) {
    while !node.is_stopping() {
        node.next_tick(EXPIRY_INTERVAL).await;
        let (catalogue, now_ms) = (node.control_plane.catalogue(), node.right_ms());
        let is_due = catalogue.traffic().records.iter().any(|it| it.expires_ms.is_some_and(|ms| ms <= now_ms))
            && catalogue.shard().is_none_or(|shard| shard.number == 0)
            && node.config.remote.is_none()
            && node.control_plane.status().leader == Some(node.config.node_id);
        if is_due && let Err(refusal) = node.change_traffic(TrafficChange::ExpireRecords).await {
            tracing::debug!(%refusal, "cannot remove expired DNS challenges; retrying");
        }
    }
}

/// Far longer than a certificate authority takes to validate.
const CHALLENGE_LIFETIME_MS: u64 = 3_600_000;
const EXPIRY_INTERVAL: Duration = Duration::from_secs(5);
