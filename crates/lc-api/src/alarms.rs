//! `/v1/alarms`: listing and silencing alarms.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/alarms`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Alarms {
    /// The active alarms, the most severe first.
    pub alarms: Vec<Alarm>,
}

/// A condition that needs an operator's attention.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Alarm {
    /// Kind and subject. Every node that raises this alarm uses the same id.
    pub id: String,
    /// Such as `region-lost` or `disk`.
    pub kind: String,
    /// `warning` or `critical`.
    #[cfg_attr(test, schemars(extend("enum" = ["warning", "critical"])))]
    pub severity: String,
    /// `firing`, or `unknown` if the node cannot evaluate the condition.
    #[cfg_attr(test, schemars(extend("enum" = ["firing", "unknown"])))]
    pub state: String,
    /// The affected region, table, file or node; empty for the node itself.
    pub subject: String,
    /// When the condition began, Unix ms.
    pub since_ms: u64,
    /// The condition, in words.
    pub text: String,
    /// The operator's next step.
    pub action: String,
    /// If set, the node sends no notifications until this time, Unix ms.
    pub silenced_until_ms: Option<u64>,
}

/// The request of `POST /v1/alarms/{alarm}/silence`. Without a body, the alarm is silenced for an hour.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Silence {
    /// The duration of the silence.
    pub for_ms: u64,
}

impl Default for Silence {
    fn default() -> Silence {
        Silence { for_ms: 60 * 60 * 1000 }
    }
}

/// The response of `POST` and `DELETE /v1/alarms/{alarm}/silence`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Silenced {
    /// The alarm's id.
    pub id: String,
    /// The end of the silence, Unix ms; `None` if the alarm is no longer silenced.
    pub silenced_until_ms: Option<u64>,
}
