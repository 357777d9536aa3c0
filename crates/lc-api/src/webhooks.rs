//! `/v1/webhooks`: testing the delivery of alarms.

use serde::{Deserialize, Serialize};

/// The response of `POST /v1/webhooks/test`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WebhookTests {
    /// One result for each webhook of the node.
    pub webhooks: Vec<WebhookTest>,
}

/// The result of sending a test alarm to one webhook. It never contains the URL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WebhookTest {
    /// The webhook's name.
    pub name: String,
    /// `json`, `slack`, `alertmanager` or `pagerduty`.
    #[cfg_attr(test, schemars(extend("enum" = ["json", "slack", "alertmanager", "pagerduty"])))]
    pub format: String,
    /// Why the alarm was not delivered; `None` if it was.
    pub error: Option<String>,
}
