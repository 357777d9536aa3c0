//! `lightcone canary`: starts and follows the gradual return of traffic to a region. The cluster runs the canary.

pub(crate) mod options;

use std::time::Duration;

use lc_api::routing::{Canaries, CanaryStatus, NewCanary, Weight};
use lc_api::to_json;

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::segment;
use crate::output::shown::printable;
use crate::output::terminal;
use options::{CanaryAction, CanaryOptions};

/// Sends the request and prints the response.
pub async fn run(options: CanaryOptions) -> Result<(), Error> {
    let node = NodeEndpoint::open(&options.endpoint)?;
    let print =
        |json: String, text: String| terminal::print(&format!("{}\n", if options.endpoint.json { json } else { text }));
    match &options.action {
        CanaryAction::Start { region, steps, step_time, min_requests, no_wait } => {
            let plan = to_json(&NewCanary { steps: steps.clone(), step_ms: *step_time, requests_min: *min_requests });
            let path = format!("/v1/regions/{}/canary", segment(region));
            let mut canary: CanaryStatus = node.ask("POST", &path, Some(&plan), &[]).await?.parse()?;
            let mut shown = String::new();
            while !no_wait && canary.state == RUNNING {
                if std::mem::replace(&mut shown, line(&canary)) != shown {
                    eprintln!("{shown}");
                }
                tokio::time::sleep(INTERVAL).await;
                canary = status_of(&node, region).await?;
            }
            print(to_json(&canary).to_string(), line(&canary))?;
            if [RUNNING, "promoted"].contains(&canary.state.as_str()) {
                return Ok(());
            }
            Err(Error::Asked(format!(
                "the canary was {}; start another one, or run `lightcone region weight {region} 100`",
                printable(&canary.state)
            )))
        }
        CanaryAction::Status => {
            let body = node.ask("GET", "/v1/canaries", None, &[]).await?;
            let lines: Vec<String> = body.parse::<Canaries>()?.canaries.iter().map(line).collect();
            print(body.text, if lines.is_empty() { "no canary has run".to_owned() } else { lines.join("\n") })
        }
        CanaryAction::Abort { region } => {
            if status_of(&node, region).await?.state != RUNNING {
                return Err(Error::Asked(format!("no canary is running in {region}")));
            }
            let path = format!("/v1/regions/{}/weight", segment(region));
            node.ask("PUT", &path, Some(&to_json(&Weight { weight: 0 })), &[]).await?;
            let canary = status_of(&node, region).await?;
            print(to_json(&canary).to_string(), line(&canary))
        }
    }
}

async fn status_of(node: &NodeEndpoint, region: &str) -> Result<CanaryStatus, Error> {
    let Canaries { canaries } = node.ask("GET", "/v1/canaries", None, &[]).await?.parse()?;
    let canary = canaries.into_iter().find(|canary| canary.region == region);
    canary.ok_or_else(|| Error::Asked(format!("no canary is running in {region}")))
}

fn line(canary: &CanaryStatus) -> String {
    let CanaryStatus { region, state, step, weight, requests_min, .. } = canary;
    let detail = match canary.requests {
        Some(requests) if requests < *requests_min => format!("; {requests} of {requests_min} requests"),
        _ if canary.why.is_empty() => String::new(),
        _ => format!("; {}", canary.why),
    };
    printable(&format!("{region}: {state} at step {step} of {}, weight {weight}{detail}", canary.steps.len()))
}

const RUNNING: &str = "running";
const INTERVAL: Duration = Duration::from_secs(1);
