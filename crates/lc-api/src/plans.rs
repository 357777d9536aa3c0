//! `POST /v1/plan`: the forecast for a planned cluster.

use serde::{Deserialize, Serialize};

use crate::values::Object;

/// A plan.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The text of a plan. If empty, an example is used.
    pub plan: String,
}

/// The consequences of a plan.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Forecast {
    /// The plan that was evaluated.
    pub plan: String,
    /// The forecast for people.
    pub page: Vec<Section>,
    /// The forecast for programs, as `lightcone plan --json` prints it.
    pub forecast: Object,
}

/// A part of a forecast's page.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Section {
    /// Its heading.
    pub title: String,
    /// Sentences before the table.
    pub intro: Vec<String>,
    /// The table's headings; empty if there is no table.
    pub headings: Vec<String>,
    /// A cell for each heading.
    pub rows: Vec<Vec<String>>,
    /// Sentences after the table.
    pub notes: Vec<String>,
}
