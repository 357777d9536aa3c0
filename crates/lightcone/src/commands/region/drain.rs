//! `lightcone region drain`, `undrain` and `weight`.

use std::time::Duration;

use lc_api::routing::{DrainStatus, Weight};
use lc_env::{Clock, RealClock};
use lc_route::{FULL_WEIGHT, RouteMap};

use crate::Error;
use crate::client::endpoint::{Body, NodeEndpoint};
use crate::client::http::segment;
use crate::output::shown::{UNKNOWN, printable};

/// Starts the drain, and shows its progress for up to `timeout_ms`, if that is given.
pub(super) async fn run(node: &NodeEndpoint, region: &str, timeout_ms: Option<u64>) -> Result<(Body, String), Error> {
    let mut body = node.ask("PUT", &path(region), None, &[]).await?;
    let Some(timeout_ms) = timeout_ms else { return Ok((body, format!("{region} is draining\n"))) };
    let (clock, mut shown) = (RealClock::new(), String::new());
    let deadline = clock.monotonic() + Duration::from_millis(timeout_ms);
    loop {
        let status: DrainStatus = body.parse()?;
        if status.safe_to_stop {
            return Ok((body, format!("{region} is drained and safe to stop\n")));
        }
        if status.complete {
            let warnings = printable(&status.warnings.join("; "));
            return Ok((body, format!("{region} is drained, but do not stop it: {warnings}\n")));
        }
        if !status.drained {
            return Err(Error::Asked(format!("the drain of {region} was ended by another command")));
        }
        let line = progress(&status);
        if clock.monotonic() >= deadline {
            return Err(Error::Asked(format!(
                "{region} is still draining: {line}\nrepeat the command to wait longer, or run \
                 `lightcone region undrain {region}`"
            )));
        }
        if line != shown {
            eprintln!("{line}");
            shown = line;
        }
        tokio::time::sleep(INTERVAL).await;
        body = node.ask("GET", &path(region), None, &[]).await?;
    }
}

pub(super) async fn end(node: &NodeEndpoint, region: &str) -> Result<(Body, String), Error> {
    let body = node.ask("DELETE", &path(region), None, &[]).await?;
    let map: RouteMap = node.ask("GET", "/v1/routes", None, &[]).await?.parse()?;
    let text = match map.regions.get(region).map_or(FULL_WEIGHT, |it| it.weight) {
        FULL_WEIGHT => format!("{region} is not drained; its traffic and its primaries return\n"),
        weight => format!(
            "{region} is not drained, and its primaries return, but its weight is {weight}\n\
             `lightcone region weight {region} {FULL_WEIGHT}` returns all its traffic\n"
        ),
    };
    Ok((body, text))
}

pub(super) async fn set_weight(node: &NodeEndpoint, region: &str, weight: u32) -> Result<(Body, String), Error> {
    let path = format!("/v1/regions/{}/weight", segment(region));
    let body = node.ask("PUT", &path, Some(&lc_api::to_json(&Weight { weight })), &[]).await?;
    Ok((body, format!("{region} has weight {weight}\n")))
}

fn path(region: &str) -> String {
    format!("/v1/regions/{}/drain", segment(region))
}

fn progress(status: &DrainStatus) -> String {
    let count = |count: Option<u64>| count.map_or(UNKNOWN.to_owned(), |count| count.to_string());
    let parts = [
        (status.dns_wait_ms > 0).then(|| format!("DNS answers expire in {} s", status.dns_wait_ms.div_ceil(1000))),
        (!status.primaries.is_empty()).then(|| format!("still the primary of {}", status.primaries.join(", "))),
        (status.in_use == Some(true)).then(|| "clients were active in the last 2 s".to_owned()),
        status.in_use.is_none().then(|| "a node of the region does not answer".to_owned()),
        Some(format!("connections: {}", count(status.connections))),
        Some(format!("unreplicated writes: {}", count(status.unreplicated_writes))),
    ];
    printable(&parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
}

const INTERVAL: Duration = Duration::from_millis(500);
