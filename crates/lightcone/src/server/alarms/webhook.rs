//! Tells another program of alarms: a POST with JSON for each that begins or ends, repeated until it was taken.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use lc_node::Node;
use lc_watch::News;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::Error;
use crate::client::http::{Target, Trust};
use crate::server::config::AlarmsConfig;

/// Where alarms are sent, and those that wait to be sent.
pub struct Webhook {
    target: Target,
    path: String,
    /// The latest news of each alarm: earlier news that nobody has taken says nothing any more.
    waiting: Mutex<BTreeMap<String, Value>>,
    news: Notify,
}

impl Webhook {
    /// The webhook of a configuration, if it names one.
    pub fn open(config: &AlarmsConfig) -> Result<Option<Webhook>, Error> {
        let Some(url) = &config.webhook_url else { return Ok(None) };
        let usual = || USUAL_AUTHORITIES.iter().map(PathBuf::from).find(|path| path.exists());
        let authority = config.webhook_authority_file.clone().or_else(usual);
        let trust = authority.as_deref().filter(|_| url.starts_with("https:")).map_or(Trust::Nobody, Trust::Signer);
        let (base, path) = split(url);
        let target = Target::parse("alarms.webhook_url", base, trust, None)?;
        let (waiting, news) = (Mutex::default(), Notify::new());
        Ok(Some(Webhook { target, path: path.to_owned(), waiting, news }))
    }

    /// Notes news to be sent.
    pub fn tell(&self, node: &Node, news: &News) {
        let config = node.config();
        let (alarm, is_over) = (news.alarm(), matches!(news, News::Ends(_)));
        let word = if is_over { "resolved: " } else { "" };
        let mut body = json!({
            // Chat services show this member.
            "text": format!("{word}{} ({} of {}, node {})", alarm.text, config.region, config.cluster, config.node_id),
            "cluster": config.cluster,
            "region": config.region,
            "node": config.node_id,
        });
        if let (Some(body), Ok(Value::Object(news))) = (body.as_object_mut(), serde_json::to_value(news)) {
            body.extend(news);
        }
        self.waiting.lock().insert(alarm.id.clone(), body);
        self.news.notify_one();
    }

    /// Sends news for as long as the process lives.
    pub async fn run(self: Arc<Webhook>) {
        let mut pause = PAUSE_MIN;
        loop {
            let Some((id, body)) = self.waiting.lock().pop_first() else {
                self.news.notified().await;
                continue;
            };
            let Err(error) = self.target.notify(&self.path, &body.to_string(), LIMIT).await else {
                pause = PAUSE_MIN;
                continue;
            };
            tracing::warn!(%error, again_in_s = pause.as_secs(), "cannot deliver an alarm to the webhook");
            // News that came meanwhile is newer.
            self.waiting.lock().entry(id).or_insert(body);
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}

/// The part of a URL that names the server, and the path.
fn split(url: &str) -> (&str, &str) {
    let host = url.find("://").map_or(0, |at| at + 3);
    url[host..].find('/').map_or((url, "/"), |at| url.split_at(host + at))
}

/// Where Debian, Red Hat, SUSE and Alpine keep the authorities that everybody trusts.
const USUAL_AUTHORITIES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
const LIMIT: Duration = Duration::from_secs(10);
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(300);

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn a_url_is_a_server_and_a_path() {
        assert_eq!(split("https://chat.example/hooks/1?a=b"), ("https://chat.example", "/hooks/1?a=b"));
        assert_eq!(split("http://10.0.0.1:80"), ("http://10.0.0.1:80", "/"));
    }
}
