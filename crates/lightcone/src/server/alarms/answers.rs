//! The answers to what people ask about the cluster over HTTP.

use std::time::Duration;

use lc_api::to_json;
use lc_http::{Problem, WatchRequest};
use serde_json::{Value, json};

use crate::server::listeners::Operated;

/// Answers a request. Dropping the future ends the wait, not an order that is under way.
pub async fn answer(operated: &Operated, request: WatchRequest) -> Result<Value, Problem> {
    let watcher = &operated.watcher;
    match request {
        WatchRequest::Overview => {
            let mut overview = operated.node.overview();
            super::locations::add_known(&mut overview);
            overview["alarms"] = to_json(&watcher.alarms().alarms);
            Ok(overview)
        }
        WatchRequest::Alarms => Ok(to_json(&watcher.alarms())),
        WatchRequest::Silence { id, for_ms } => Ok(to_json(&watcher.silence(&id, for_ms).await)),
        WatchRequest::Unsilence { id } => Ok(to_json(&watcher.unsilence(&id).await?)),
        WatchRequest::TestWebhooks => Ok(to_json(&watcher.test_webhooks().await)),
        WatchRequest::Availability { window_ms } => Ok(to_json(&watcher.availability(window_ms).await)),
        WatchRequest::Proxies => Ok(to_json(&super::survey::proxies(&watcher.node).await?)),
        WatchRequest::LatestBackups => Ok(to_json(&watcher.survey.latest_backups(&watcher.node).await?)),
        WatchRequest::ReportBackup(report) => {
            let backup = watcher.survey.report_backup(&watcher.node, report).await?;
            watcher.keep().await;
            Ok(to_json(&backup))
        }
        WatchRequest::Figures => Ok(watcher.figures()),
        WatchRequest::Cost => Ok(to_json(&watcher.cost())),
        WatchRequest::Plan { text } => forecast(text),
        WatchRequest::World => ask_world(operated, "GET", "/world", None).await,
        WatchRequest::Order { body } => ask_world(operated, "POST", "/orders", Some(body.to_string())).await,
    }
}

fn forecast(text: String) -> Result<Value, Problem> {
    let text = if text.trim().is_empty() { lc_plan::EXAMPLE.to_owned() } else { text };
    let plan = lc_plan::Plan::parse(&text).map_err(|error| Problem::invalid(error.to_string()))?;
    let forecast = lc_plan::forecast(&plan);
    let page = forecast.page().into_iter().map(|section| {
        let lc_plan::Section { title, intro, headings, rows, notes } = section;
        json!({ "title": title, "intro": intro, "headings": headings, "rows": rows, "notes": notes })
    });
    Ok(json!({ "plan": text, "page": page.collect::<Vec<_>>(), "forecast": forecast }))
}

/// Passes a request on to the process that runs the dev world, which takes orders from this machine only.
async fn ask_world(operated: &Operated, method: &str, path: &str, body: Option<String>) -> Result<Value, Problem> {
    let world = operated.world.as_ref();
    let world = world.ok_or_else(|| Problem::not_found("this node is not part of a dev cluster"))?;
    let answer = world.ask(method, path, body.as_deref(), ORDER_MAX).await;
    let answer = answer.map_err(|error| Problem::unavailable(error.to_string()))?;
    let is_refused = (400..500).contains(&answer.status);
    match answer.ok() {
        Ok(body) => serde_json::from_str(&body).map_err(|error| Problem::unavailable(error.to_string())),
        Err(error) if is_refused => Err(Problem::invalid(error.to_string())),
        Err(error) => Err(Problem::unavailable(error.to_string())),
    }
}

/// An order to start a node is answered once the node is healthy.
const ORDER_MAX: Duration = Duration::from_secs(50);
