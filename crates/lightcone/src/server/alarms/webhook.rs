//! Delivers alarms to a webhook. [`Outbox`] chooses what is sent and when; this file sends it.

mod payload;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lc_api::webhooks::{WebhookTest, WebhookTests};
use lc_node::Node;
use lc_watch::{Alarm, Deliveries, Failure, Kind, News, Outbox, State};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

pub use self::payload::Sender;
use crate::Error;
use crate::client::receiver::Receiver;
use crate::server::config::{Format, WebhookConfig};

/// A receiver of alarms, and the notifications that wait for it.
pub struct Webhook {
    config: WebhookConfig,
    sender: Sender,
    receiver: Receiver,
    outbox: Mutex<Outbox>,
    /// Set when a delivery has changed the outbox since it was last saved.
    has_delivered: AtomicBool,
}

impl Webhook {
    /// Loads the trusted CAs. Does not connect yet.
    pub fn open(config: &WebhookConfig, sender: Sender) -> Result<Arc<Webhook>, Error> {
        let receiver = Receiver::new(config.url.clone(), config.authority_file.as_deref(), TIMEOUT)
            .map_err(|why| Error::Usage(format!("webhook {}: {why}", config.name)))?;
        let (outbox, has_delivered) = Default::default();
        Ok(Arc::new(Webhook { config: config.clone(), sender, receiver, outbox, has_delivered }))
    }

    /// The name that stands for the URL.
    pub fn name(&self) -> &str {
        &self.config.name
    }

    /// Starts the requests that are due for these active alarms, and does not wait for them. Returns whether the
    /// outbox has to be saved.
    pub fn notify(self: &Arc<Webhook>, node: &Arc<Node>, alarms: &[Alarm]) -> bool {
        let is_about_itself = |alarm: &Alarm| alarm.kind == Kind::Webhook && alarm.subject == self.config.name;
        let is_wanted = |alarm: &&Alarm| alarm.severity >= self.config.severity_min && !is_about_itself(alarm);
        let wanted: Vec<&Alarm> = alarms.iter().filter(is_wanted).collect();
        let repeat_ms = (self.config.format == Format::Alertmanager).then_some(payload::ALERTMANAGER_REPEAT_MS);
        let (now_ms, mut outbox) = (node.right_ms(), self.outbox.lock());
        let dropped_before = outbox.counts().dropped;
        let has_changed = outbox.update(now_ms, &wanted, repeat_ms);
        if let dropped @ 1.. = outbox.counts().dropped - dropped_before {
            tracing::warn!(webhook = self.name(), dropped, "gave up notifications of alarms that ended a day ago");
        }
        for news in outbox.start_due(now_ms) {
            tokio::spawn(self.clone().deliver(node.clone(), news));
        }
        self.has_delivered.swap(false, Ordering::Relaxed) || has_changed
    }

    async fn deliver(self: Arc<Webhook>, node: Arc<Node>, news: News) {
        let result = self.post(&news, node.right_ms()).await;
        let (alarm, error) = (&news.alarm().id, result.as_ref().err().map(|failure| failure.why.clone()));
        match self.outbox.lock().finish(node.right_ms(), alarm, result) {
            None => self.has_delivered.store(true, Ordering::Relaxed),
            Some(delay_ms) => {
                let (webhook, retry_in_s) = (self.name(), delay_ms / 1000);
                tracing::warn!(webhook, alarm, error, retry_in_s, "the webhook did not take a notification");
            }
        }
    }

    async fn post(&self, news: &News, now_ms: u64) -> Result<(), Failure> {
        self.receiver.post(payload::body(&self.config.format, &self.sender, news, now_ms).to_string()).await
    }

    /// Sends a test alarm and resolves it, without retries.
    async fn test(self: Arc<Webhook>, now_ms: u64) -> WebhookTest {
        let alarm = Alarm {
            id: Kind::Test.name().to_owned(),
            kind: Kind::Test,
            severity: self.config.severity_min,
            state: State::Firing,
            subject: String::new(),
            since_ms: now_ms,
            text: "this is a test alarm from `lightcone alarms test`".to_owned(),
            action: "no action is needed".to_owned(),
            silenced_until_ms: None,
        };
        let mut result = self.post(&News::Begins(alarm.clone()), now_ms).await;
        // Alertmanager notifies nobody of an alert that ends at once, so there the alert is left to expire.
        if result.is_ok() && self.config.format != Format::Alertmanager {
            result = self.post(&News::Ends(alarm), now_ms).await;
        }
        let (name, format) = (self.config.name.clone(), self.config.format.name().to_owned());
        WebhookTest { name, format, error: result.err().map(|failure| failure.why) }
    }

    /// The last error, while a notification is being retried.
    pub fn failure(&self) -> Option<String> {
        self.outbox.lock().failure().map(str::to_owned)
    }

    /// The counts since the start, and the number of pending notifications.
    pub fn counts(&self) -> (Deliveries, usize) {
        let outbox = self.outbox.lock();
        (outbox.counts(), outbox.pending())
    }

    /// The outbox for the data directory, with its key there.
    pub fn saved(&self) -> (String, Value) {
        (self.key(), json!(*self.outbox.lock()))
    }

    /// Continues with the outbox that an earlier process saved for the same receiver.
    pub fn resume(&self, saved: &Value) {
        *self.outbox.lock() = Outbox::deserialize(&saved[self.key()]).unwrap_or_default();
    }

    /// Changes with the receiver, so that a new receiver is told of the active alarms.
    fn key(&self) -> String {
        let mut hash = Sha256::new().chain_update(self.config.url.secret_bytes());
        if let Format::PagerDuty { routing_key } = &self.config.format {
            hash.update(routing_key);
        }
        let digits: String = hash.finalize()[..4].iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{}/{digits}", self.config.name)
    }
}

/// Tests all webhooks at the same time. If cancelled, the tests still run to their end.
pub async fn test_all(webhooks: &[Arc<Webhook>], now_ms: u64) -> WebhookTests {
    let tests: Vec<_> = webhooks.iter().map(|webhook| tokio::spawn(webhook.clone().test(now_ms))).collect();
    let mut webhooks = Vec::new();
    for test in tests {
        webhooks.extend(test.await.ok());
    }
    WebhookTests { webhooks }
}

/// The limit for one request, from connecting to the response's status.
const TIMEOUT: Duration = Duration::from_secs(10);
