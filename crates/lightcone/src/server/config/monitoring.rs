//! The settings for alarms, webhooks and traces.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use lc_watch::{Severity, Thresholds};

use super::reading::{File, Reading};
use super::{Error, secret};
use crate::client::receiver::SecretUrl;

/// When alarms fire, and where they are sent.
#[derive(Debug, Default)]
pub struct AlarmsConfig {
    /// The limits of the alarms that have a setting.
    pub thresholds: Thresholds,
    /// The receivers of notifications.
    pub webhooks: Vec<WebhookConfig>,
    /// The values of the settings that should be equal on all nodes, by name.
    pub shared_settings: BTreeMap<String, String>,
}

/// A receiver of alarm notifications.
#[derive(Clone, Debug)]
pub struct WebhookConfig {
    /// Stands for the URL in logs, metrics and alarms.
    pub name: String,
    /// The URL to which notifications are posted.
    pub url: SecretUrl,
    /// The format of the body.
    pub format: Format,
    /// Less severe alarms are not sent.
    pub severity_min: Severity,
    /// The trusted CAs; `None`: those of the system.
    pub authority_file: Option<PathBuf>,
}

/// The format of a notification.
#[derive(Clone, PartialEq, Eq)]
pub enum Format {
    /// Lightcone's own.
    Json,
    /// A message for a Slack incoming webhook.
    Slack,
    /// Version 2 of Alertmanager's API.
    Alertmanager,
    /// Version 2 of PagerDuty's Events API.
    PagerDuty {
        /// The service's integration key; never logged.
        routing_key: String,
    },
}

/// Where traces are sent.
#[derive(Debug, Default)]
pub struct TracesConfig {
    /// The collector's endpoint for traces.
    pub url: Option<SecretUrl>,
    /// The trusted CAs; `None`: those of the system.
    pub authority_file: Option<PathBuf>,
    /// One in this many writes, and one in this many reads, is traced.
    pub one_in: u64,
}

impl Format {
    /// The value of the setting `format`.
    pub fn name(&self) -> &'static str {
        match self {
            Format::Json => "json",
            Format::Slack => "slack",
            Format::Alertmanager => "alertmanager",
            Format::PagerDuty { .. } => "pagerduty",
        }
    }
}

impl fmt::Debug for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

pub(super) fn alarms(file: &File) -> Result<AlarmsConfig, Error> {
    let alarms = file.section("alarms");
    let mut webhooks = Vec::new();
    if let Some(url) = url(&alarms, "webhook_url")? {
        let (name, authority_file) = ("default".to_owned(), alarms.path_if_any("webhook_authority_file")?);
        webhooks.push(WebhookConfig {
            name,
            url,
            format: Format::Json,
            severity_min: Severity::Warning,
            authority_file,
        });
    }
    for section in file.sections("webhooks") {
        let webhook = webhook(&section)?;
        if webhooks.iter().any(|other| other.name == webhook.name) {
            let what = format!("another webhook is already called {}; give each its own name", webhook.name);
            return Err(section.together("name", what));
        }
        webhooks.push(webhook);
    }
    let thresholds = Thresholds {
        conflicts_per_minute: alarms.whole("conflicts_per_minute")?,
        packet_loss_percent: alarms.number("packet_loss_percent")?,
    };
    Ok(AlarmsConfig { thresholds, webhooks, shared_settings: shared_settings(file)? })
}

pub(super) fn traces(traces: &Reading<'_>) -> Result<TracesConfig, Error> {
    Ok(TracesConfig {
        url: url(traces, "url")?.map(|url| url.ending_in("/v1/traces")),
        authority_file: traces.path_if_any("authority_file")?,
        one_in: traces.whole("one_in")?,
    })
}

fn webhook(section: &Reading<'_>) -> Result<WebhookConfig, Error> {
    let url = match (url(section, "url")?, secret(section, "url_file")?) {
        (Some(url), None) => url,
        (None, Some(text)) => {
            SecretUrl::parse(&text).map_err(|why| section.together("url_file", format!("the URL in the file {why}")))?
        }
        _ => return Err(section.together("url_file", "a webhook needs either url or url_file")),
    };
    let format = match (section.text("format")?.as_str(), secret(section, "routing_key_file")?) {
        ("pagerduty", Some(routing_key)) => Format::PagerDuty { routing_key },
        ("pagerduty", None) => return Err(section.together("format", "requires routing_key_file")),
        ("json", None) => Format::Json,
        ("slack", None) => Format::Slack,
        ("alertmanager", None) => Format::Alertmanager,
        (_, None) => return Err(section.together("format", "must be json, slack, alertmanager or pagerduty")),
        (_, Some(_)) => return Err(section.together("routing_key_file", "requires format = \"pagerduty\"")),
    };
    let severity_min = match section.text("severity_min")?.as_str() {
        "warning" => Severity::Warning,
        "critical" => Severity::Critical,
        _ => return Err(section.together("severity_min", "must be warning or critical")),
    };
    Ok(WebhookConfig {
        name: section.text_if_any("name")?.unwrap_or_else(|| format.name().to_owned()),
        url: if format == Format::Alertmanager { url.ending_in("/api/v2/alerts") } else { url },
        format,
        severity_min,
        authority_file: section.path_if_any("authority_file")?,
    })
}

fn url(section: &Reading<'_>, name: &str) -> Result<Option<SecretUrl>, Error> {
    let text = section.text_if_any(name).map_err(|_| section.secret_error(name, "must be text in quotes"))?;
    text.map(|text| SecretUrl::parse(&text).map_err(|why| section.secret_error(name, why))).transpose()
}

fn shared_settings(file: &File) -> Result<BTreeMap<String, String>, Error> {
    let has_traces = file.section("traces").text_if_any("url")?.is_some();
    let compared = SHARED_SETTINGS.iter().filter(|(section, _)| *section != "traces" || has_traces);
    compared.map(|&(section, name)| Ok((format!("{section}.{name}"), file.section(section).shown(name)?))).collect()
}

/// If these differ, a request works on one node and fails on another, or a trace lacks some nodes.
const SHARED_SETTINGS: [(&str, &str); 12] = [
    ("limits", "key_bytes_max"),
    ("limits", "field_bytes_max"),
    ("limits", "value_bytes_max"),
    ("limits", "reply_elements_max"),
    ("limits", "reply_bytes_max"),
    ("limits", "script_time_ms"),
    ("resp", "request_bytes_max"),
    ("resp", "request_words_max"),
    ("resp", "cluster_enabled"),
    ("resp", "notify_keyspace_events"),
    ("clock", "max_offset_ms"),
    ("traces", "one_in"),
];
