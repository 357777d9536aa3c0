//! The node's answers to clients' questions about itself: `INFO`, `CONFIG`, `CLIENT`, `CLUSTER`.

use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use lc_db::{Error, Host, Invalidations, Message, Notices, Topic, Tracker, TrackingOptions};

use crate::{Attempt, Node, Protocol};

impl Node {
    /// Whether clients in cluster mode are answered.
    pub(crate) fn cluster_enabled(&self) -> bool {
        self.clients.cluster_enabled.load(Ordering::Relaxed)
    }
}

impl Host for Node {
    fn now_ms(&self) -> u64 {
        self.wall_ms()
    }

    fn info(&self, section: Option<&str>) -> String {
        let wanted = section.map(str::to_ascii_lowercase);
        if let Some(text) = wanted.as_deref().and_then(|name| self.routing_section(name)) {
            return text;
        }
        let all = wanted.as_deref().is_none_or(|name| matches!(name, "all" | "everything" | "default"));
        let mut text = String::new();
        for (name, lines) in self.sections() {
            if !all && wanted.as_deref() != Some(&name.to_ascii_lowercase()) {
                continue;
            }
            let gap = if text.is_empty() { "" } else { "\r\n" };
            // Writing to a String cannot fail.
            let _ = write!(text, "{gap}# {name}\r\n");
            for (field, value) in lines {
                let _ = write!(text, "{field}:{value}\r\n");
            }
        }
        text
    }

    fn config(&self) -> Vec<(String, String)> {
        let config = &self.config;
        let own = [
            ("appendonly", "yes".to_owned()),
            ("appendfsync", "always".to_owned()),
            ("busy-reply-threshold", config.script_time.as_millis().to_string()),
            (CLUSTER_ENABLED, if self.cluster_enabled() { "yes" } else { "no" }.to_owned()),
            ("databases", "16".to_owned()),
            ("lua-time-limit", config.script_time.as_millis().to_string()),
            ("maxclients", config.clients_max.to_string()),
            ("maxmemory", self.default_cache().bytes_max().unwrap_or(0).to_string()),
            ("maxmemory-policy", self.default_cache().redis_policy().to_owned()),
            ("maxmemory-clients", config.client_buffers_bytes_max.to_string()),
            (NOTICES, crate::shards::notices::setting(self).letters()),
            ("proto-max-bulk-len", config.bounds.value_bytes_max.to_string()),
            ("save", String::new()),
            ("lightcone-cache-bytes", config.cache_bytes.to_string()),
            ("lightcone-cluster", config.cluster.clone()),
            ("lightcone-dirty-bytes-max", config.dirty_bytes_max.to_string()),
            ("lightcone-journal-pending-bytes-max", config.queues.journal_pending_bytes_max.to_string()),
            ("lightcone-journal-wait-ms", config.queues.journal_wait.as_millis().to_string()),
            ("lightcone-key-bytes-max", config.bounds.key_bytes_max.to_string()),
            ("lightcone-field-bytes-max", config.bounds.field_bytes_max.to_string()),
            ("lightcone-value-bytes-max", config.bounds.value_bytes_max.to_string()),
            ("lightcone-reply-elements-max", config.bounds.reply_elements_max.to_string()),
            ("lightcone-reply-bytes-max", config.bounds.reply_bytes_max.to_string()),
            ("lightcone-max-offset-ms", config.max_offset_ms.to_string()),
            ("lightcone-node-id", config.node_id.to_string()),
            ("lightcone-region", config.region.clone()),
        ];
        let own = own.map(|(name, value)| (name.to_owned(), value));
        own.into_iter().chain(self.observation.monitoring.config()).chain(config.shown.iter().cloned()).collect()
    }

    fn bounds(&self) -> lc_db::Bounds {
        self.config.bounds
    }

    fn set_config(&self, name: &str, value: &str) -> Result<(), Error> {
        let refused =
            |why: &str| Error::caller(format!("CONFIG SET failed (possibly related to argument '{name}') - {why}"));
        if name == CLUSTER_ENABLED {
            let enabled = yes_or_no(value).ok_or_else(|| refused("argument must be 'yes' or 'no'"))?;
            self.clients.cluster_enabled.store(enabled, Ordering::Relaxed);
            return Ok(());
        }
        let is_current = || Host::config(self).iter().any(|(known, current)| known == name && current == value);
        if matches!(name, "maxmemory" | "maxmemory-policy") && !is_current() {
            return Err(refused("limits belong to tables: use `lightcone table alter NAME --cache 'lru(1GiB)'`"));
        }
        if name == NOTICES {
            crate::shards::notices::set(self, Notices::parse(value).map_err(refused)?);
            return Ok(());
        }
        if let Some(outcome) = self.observation.monitoring.set_config(name, value) {
            return outcome.map_err(|why| refused(&why));
        }
        match Host::config(self).iter().find(|(known, _)| known == name) {
            // Programs make sure of a setting by setting it.
            Some((_, current)) if current == value => Ok(()),
            Some(_) => Err(refused("it can only be changed in the node's configuration file")),
            None => Err(Error::caller(format!("Unknown option or number of arguments for CONFIG SET - '{name}'"))),
        }
    }

    fn reset_statistics(&self) {
        self.clients.reset_statistics();
        self.observation.monitoring.reset_statistics();
    }

    fn password_required(&self) -> bool {
        self.sign_ins().has_password() || self.access.needs_sign_in.load(Ordering::Acquire)
    }

    fn check_knows_users(&self) -> Result<(), Error> {
        if self.access.knows_users.load(Ordering::SeqCst) {
            return Ok(());
        }
        let why = crate::control_plane::why_wait(self).unwrap_or_else(|| "retry shortly".to_owned());
        Err(Error::Unavailable(format!("this node does not have the cluster's users yet; {why}")))
    }

    fn access(&self) -> Arc<lc_db::AccessPolicy> {
        self.access.policy()
    }

    fn access_epoch(&self) -> u64 {
        self.access.epoch.load(Ordering::SeqCst)
    }

    fn set_client_user(&self, client: u64, user: &str) {
        if let Some(client) = self.clients.of(client) {
            *client.user.lock() = Some(user.to_owned());
        }
    }

    fn change_users(&self, by: &str, change: lc_acl::UserChange, is_admin: bool) -> Result<(), Error> {
        self.change_users_blocking(by, change, is_admin)
    }

    fn was_erased_since(&self, key: &[u8], since_ms: u64) -> Result<bool, Error> {
        Ok(self.last_erased_ms(key)?.is_some_and(|erased_ms| erased_ms >= since_ms))
    }

    fn fill_random(&self, into: &mut [u8]) -> Result<(), Error> {
        lc_env::Random::fill(&lc_env::RealRandom, into);
        Ok(())
    }

    fn authenticate(&self, client: u64, user: &str, password: &[u8]) -> bool {
        let knows_users = self.access.knows_users.load(Ordering::SeqCst);
        let (client, policy) = (self.clients.of(client), self.access.policy());
        let (sign_ins, directory) = (self.sign_ins(), policy.directory());
        let address = client.as_ref().and_then(|client| client.address().parse::<SocketAddr>().ok());
        let attempt = Attempt { protocol: Protocol::Redis, address: address.map(|address| address.ip()), user };
        // A transaction could try many passwords before its one reply is delayed.
        let may_try = client.as_ref().is_none_or(|client| !client.is_delayed());
        let check = || {
            may_try
                && (knows_users && sign_ins.is_open(directory, user) || sign_ins.is_right(directory, user, password))
        };
        let (is_right, delay) = sign_ins.judge(directory, attempt, check);
        if let Some(client) = client {
            // A slow check can use up the delay, and the failure must still stop the transaction's next attempt.
            let delay_ms = (delay.as_millis() as u64).max(u64::from(!is_right));
            client.sign_in_delay_ms.fetch_max(delay_ms, Ordering::Relaxed);
        }
        is_right
    }

    fn clients(&self) -> Vec<(u64, String)> {
        self.clients.lines(self.wall_ms())
    }

    fn client_line(&self, id: u64) -> Option<String> {
        self.clients.line(id, self.wall_ms())
    }

    fn kill_client(&self, id: u64) -> bool {
        self.clients.kill(id)
    }

    fn unblock_client(&self, id: u64, with_error: bool) -> bool {
        self.clients.unblock(id, with_error)
    }

    fn key_count(&self) -> Option<u64> {
        self.member.read().settled_keys_by_database().map(|keys| keys[0])
    }

    fn monitoring(&self) -> Option<&lc_db::Monitoring> {
        Some(&self.observation.monitoring)
    }

    fn set_monitor(&self, client: u64, is_on: bool) -> Result<(), Error> {
        if is_on {
            return self.add_monitor(client);
        }
        self.observation.remove_monitor(client);
        // After RESET the client would take further lines for replies.
        self.clients.of(client).into_iter().for_each(|client| while client.inbox.take().is_some() {});
        Ok(())
    }

    fn pause_clients(&self, pause: Option<(u64, bool)>) -> Result<(), Error> {
        match pause {
            Some((ms, is_all)) => self.observation.pause(self.now().saturating_add(Duration::from_millis(ms)), is_all),
            None => self.observation.unpause(),
        }
        Ok(())
    }

    fn cluster_node_id(&self) -> Option<String> {
        self.cluster_enabled().then(|| self.id_in_cluster())
    }

    fn id_in_cluster(&self) -> String {
        // A node keeps its number for good, and no other node of its shard ever gets it.
        Node::cluster_id_of(self.shard_number(), self.config.node_id)
    }

    fn ownership(&self) -> lc_db::Ownership {
        self.shards.ownership()
    }

    fn are_shards_upgraded(&self) -> bool {
        lc_member::shard_messages::is_supported(&self.member.read())
    }

    fn expects_shards(&self) -> bool {
        !self.control_plane.catalogue().growth().spares.is_empty()
    }

    fn note_cross_slot(&self, refusal: String) {
        crate::shards::cross_slot::note(self, refusal);
    }

    fn other_shards(&self) -> Vec<lc_db::SlotOwner> {
        self.other_slot_owners()
    }

    fn subscribe(&self, client: u64, topic: Topic, name: &Bytes, database: u8) -> Result<(), Error> {
        self.check_is_member()?;
        self.add_subscription(client, topic, name, database);
        Ok(())
    }

    fn unsubscribe(&self, client: u64, topic: Topic, name: &Bytes) {
        self.remove_subscription(client, topic, name);
    }

    fn check_is_member(&self) -> Result<(), Error> {
        self.control_plane.removal.check()
    }

    fn publish(&self, message: Message) -> usize {
        self.publish_message(&message)
    }

    fn subscriptions(&self, topic: Topic) -> Vec<(Bytes, usize)> {
        let subscriptions = self.messages.subscriptions.read();
        let mut all = subscriptions.of(topic).map(|(name, clients)| (name.clone(), clients.count())).collect();
        drop(subscriptions);
        self.messages.others.add_to(topic, &mut all);
        all.into_iter().collect()
    }

    fn subscriber_count(&self, topic: Topic, name: &Bytes) -> usize {
        let own = self.messages.subscriptions.read().subscribers(topic, name).map_or(0, |clients| clients.count());
        own + self.messages.others.count(topic, name)
    }

    fn tracker(&self) -> Option<&Tracker> {
        Some(&self.tracking.tracker)
    }

    fn invalidations(&self, client: u64) -> Option<Arc<Invalidations>> {
        self.clients.of(client).map(|client| client.invalidations.clone())
    }

    fn start_tracking(&self, client: u64, options: &TrackingOptions) -> Result<(), Error> {
        self.add_tracking_client(client, options)
    }

    fn stop_tracking(&self, client: u64) {
        self.remove_tracking_client(client, Tracker::stop);
    }

    fn reached_at(&self, client: u64) -> Option<SocketAddr> {
        self.clients.reached_at(client)
    }
}

fn yes_or_no(value: &str) -> Option<bool> {
    match value {
        _ if value.eq_ignore_ascii_case("yes") => Some(true),
        _ if value.eq_ignore_ascii_case("no") => Some(false),
        _ => None,
    }
}

/// The setting's name in Redis.
const NOTICES: &str = "notify-keyspace-events";
const CLUSTER_ENABLED: &str = "cluster-enabled";
