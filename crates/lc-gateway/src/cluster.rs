//! Follows the route maps of several nodes, and combines them into the view that the gateway routes by.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue, USER_AGENT};
use hyper::{HeaderMap, Method, StatusCode};
use lc_api::proxies::Introduction;
use lc_route::{Health, RouteMap};
use parking_lot::{Mutex, RwLock};
use serde::de::DeserializeOwned;

use crate::body::Body;
use crate::destination::{Destination, Outbound, never};
use crate::{Error, Settings};

/// The nodes that the gateway knows.
pub(crate) struct Cluster {
    region: String,
    nodes: Vec<Arc<Destination>>,
    authorization: Option<HeaderValue>,
    /// The nodes list their gateways by this header.
    user_agent: Option<HeaderValue>,
    /// The outcome of the last poll of each node. `None` before the first one.
    reports: Mutex<Vec<Option<Report>>>,
    view: RwLock<Arc<View>>,
}

type Report = Result<Arc<RouteMap>, String>;

/// The cluster as the gateway sees it.
#[derive(Default)]
pub(crate) struct View {
    pub map: RouteMap,
    /// The index of a node of this region that responds.
    pub local_node: Option<usize>,
}

/// Why a call to a node failed.
pub(crate) struct CallError {
    /// The status of the node's response, if there was one.
    pub status: Option<StatusCode>,
    pub text: String,
}

impl Cluster {
    pub(crate) fn new(settings: &Settings) -> Result<Cluster, Error> {
        let nodes = settings.nodes.iter().map(|(address, tls)| {
            let tls = tls.clone().map(|tls| (tls, address.host.clone()));
            Destination::new(address.clone(), tls, CALL_TIMEOUT, IDLE_MAX)
        });
        let header = |token| HeaderValue::try_from(format!("Bearer {token}"));
        let authorization = settings.node_token.as_ref().map(header).transpose();
        let introduction = Introduction {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            listen: settings.listen,
            service: settings.service.clone(),
            region: settings.region.clone(),
        };
        Ok(Cluster {
            user_agent: HeaderValue::try_from(introduction.to_user_agent()).ok(),
            region: settings.region.clone(),
            nodes: nodes.collect(),
            authorization: authorization.map_err(|_| Error::Invalid("--token-file has a control character".into()))?,
            reports: Mutex::new(vec![None; settings.nodes.len()]),
            view: RwLock::default(),
        })
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.view.read().clone()
    }

    /// Whether every node has answered or failed at least once.
    pub(crate) fn has_polled_all(&self) -> bool {
        self.reports.lock().iter().all(Option::is_some)
    }

    /// A line for each node whose last poll failed.
    pub(crate) fn failures(&self) -> Vec<String> {
        let reports = self.reports.lock();
        let line = |(node, report): (&Arc<Destination>, &Option<Report>)| {
            Some(format!("{}: {}", node.address, report.as_ref()?.as_ref().err()?))
        };
        self.nodes.iter().zip(reports.iter()).filter_map(line).collect()
    }

    /// Polls one node until it is cancelled. The wait is short, so that a node that hangs is noticed soon.
    pub(crate) async fn follow(self: Arc<Self>, node: usize) {
        let mut path = ROUTES_PATH.to_owned();
        loop {
            let polled = self.call::<RouteMap>(node, &path, None, POLL_WAIT).await;
            let (pause, query) = match &polled {
                Ok(map) => (POLL_PAUSE, format!("?after={}&wait_ms={}", map.version, POLL_WAIT.as_millis())),
                Err(_) => (RETRY_PAUSE, String::new()),
            };
            path = format!("{ROUTES_PATH}{query}");
            self.report(node, polled.map(Arc::new).map_err(|error| error.text));
            tokio::time::sleep(pause).await;
        }
    }

    fn report(&self, node: usize, report: Report) {
        let (address, mut reports) = (&self.nodes[node].address, self.reports.lock());
        match (&reports[node], &report) {
            (Some(Ok(before)), Ok(map)) if before.version == map.version => return,
            (Some(Ok(_)), Err(cause)) => tracing::warn!(%address, cause, "lost contact with a node"),
            (Some(Err(_)), Ok(_)) => tracing::info!(%address, "reached a node again"),
            _ => {}
        }
        reports[node] = Some(report);
        let maps: Vec<Option<&RouteMap>> = reports.iter().map(|it| it.as_ref()?.as_deref().ok()).collect();
        let view = Arc::new(combine(&self.region, &maps, &self.view().map));
        *self.view.write() = view;
    }

    /// Sends a `GET`, or a `POST` if there is a body. The node may take `wait` before it responds.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        node: usize,
        path: &str,
        body: Option<Bytes>,
        wait: Duration,
    ) -> Result<T, CallError> {
        let failed = |text: String| CallError { status: None, text };
        let (destination, limit) = (&self.nodes[node], wait + CALL_TIMEOUT);
        let mut headers = HeaderMap::new();
        headers.extend(HeaderValue::try_from(destination.address.to_string()).ok().map(|host| (HOST, host)));
        headers.extend(self.authorization.clone().map(|token| (AUTHORIZATION, token)));
        headers.extend(self.user_agent.clone().map(|agent| (USER_AGENT, agent)));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let uri = path.parse().map_err(|_| failed(format!("invalid path {path}")))?;
        let body = Some(Body::Full(body.unwrap_or_default()));
        let mut outbound = Outbound { method, uri, headers, body, is_safe: true };
        let response = destination.send(&mut outbound, limit, &never).await.map_err(|failure| failed(failure.cause))?;
        let status = response.status();
        let collected = tokio::time::timeout(limit, Limited::new(response.into_body(), BODY_BYTES_MAX).collect()).await;
        let bytes = collected.ok().and_then(Result::ok).ok_or_else(|| failed("the response is incomplete".into()))?;
        let bytes = bytes.to_bytes();
        if !status.is_success() {
            let problem: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
            let text = format!("status {status}: {}", problem["detail"].as_str().unwrap_or("no details"));
            return Err(CallError { status: Some(status), text });
        }
        let json = if bytes.is_empty() { &b"null"[..] } else { &bytes };
        serde_json::from_slice(json).map_err(|error| failed(format!("unexpected response: {error}")))
    }
}

/// Takes the map of a node that hears a majority, preferably a local one. `maps` has `None` for a silent node.
fn combine(region: &str, maps: &[Option<&RouteMap>], previous: &RouteMap) -> View {
    let usable =
        || maps.iter().enumerate().filter_map(|(at, map)| Some((at, map.filter(|it| !it.regions.is_empty())?)));
    let best = usable().min_by_key(|(_, map)| (map.isolated, map.region != region));
    let local = usable().filter(|(_, map)| map.region == region).min_by_key(|(_, map)| map.isolated);
    let mut map = best.map_or(previous, |(_, map)| map).clone();
    // A dead node cannot report that its region is down, and other regions need a moment to notice.
    if local.is_none()
        && let Some(own) = map.regions.get_mut(region)
    {
        own.health = Health::Down;
        own.services.values_mut().for_each(|service| service.health = Health::Down);
    }
    View { map, local_node: local.map(|(at, _)| at) }
}

const ROUTES_PATH: &str = "/v1/routes";
const POLL_WAIT: Duration = Duration::from_millis(500);
const POLL_PAUSE: Duration = Duration::from_millis(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const IDLE_MAX: Duration = Duration::from_secs(5);
const BODY_BYTES_MAX: usize = 16 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use lc_route::{Health, RegionRoute, RouteMap};

    use super::combine;

    fn map(region: &str, isolated: bool) -> RouteMap {
        let regions = ["eu", "us"].map(|name| (name.to_owned(), RegionRoute::default())).into();
        RouteMap { region: region.to_owned(), isolated, regions, ..RouteMap::default() }
    }

    #[test]
    fn the_local_map_counts_unless_its_node_is_isolated_or_silent() {
        let (us, eu, isolated, empty) = (map("us", false), map("eu", false), map("eu", true), RouteMap::default());
        let seen = |maps: &[Option<&RouteMap>]| {
            let view = combine("eu", maps, &eu);
            (view.map.region.clone(), view.map.regions["eu"].health, view.local_node)
        };
        assert_eq!(seen(&[Some(&us), Some(&eu)]), ("eu".to_owned(), Health::Healthy, Some(1)));
        assert_eq!(seen(&[Some(&isolated), Some(&us)]), ("us".to_owned(), Health::Healthy, Some(0)));
        assert_eq!(seen(&[Some(&isolated), Some(&eu)]), ("eu".to_owned(), Health::Healthy, Some(1)));
        assert_eq!(seen(&[None, Some(&us)]), ("us".to_owned(), Health::Down, None));
        assert_eq!(seen(&[None, Some(&empty)]), ("eu".to_owned(), Health::Down, None));
    }
}
