//! The HTTP API's interface to monitoring: the cluster overview, alarms, metrics, costs.

use lc_api::backups::BackupReport;
use serde_json::Value;

/// A request for the cluster's state. The node answers in plain JSON.
#[derive(Clone, PartialEq, Debug)]
pub enum WatchRequest {
    /// Regions, nodes, links and rates.
    Overview,
    /// Conditions that need a person: `{"alarms": [...]}`.
    Alarms,
    /// Tells nobody of an alarm for some time.
    Silence {
        /// The alarm's id.
        id: String,
        /// For how long, ms.
        for_ms: u64,
    },
    /// Tells of an alarm again.
    Unsilence {
        /// The alarm's id.
        id: String,
    },
    /// Sends a test alarm to each webhook.
    TestWebhooks,
    /// The successful and failed commands of each table, on all nodes.
    Availability {
        /// How far back commands are counted, ms.
        window_ms: u64,
    },
    /// The gateways and edges of all nodes.
    Proxies,
    /// The newest backup of each region, and each node's archive.
    LatestBackups,
    /// Records a backup of this region.
    ReportBackup(BackupReport),
    /// The last 24 hours of each figure.
    Figures,
    /// Bytes that went to other regions.
    Cost,
    /// Forecasts a plan.
    Plan {
        /// The plan, as `lightcone plan` reads it; empty: an example.
        text: String,
    },
    /// The processes and links of a dev world.
    World,
    /// An order to a dev world.
    Order {
        /// As `lightcone fault` sends it.
        body: Value,
    },
}
