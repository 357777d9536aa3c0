//! A gateway's requests to nodes for its certificate: challenge records and alarms.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use lc_acme::Challenge;
use lc_api::dns::Challenge as ChallengeState;
use lc_api::routing::CertificateReport;
use tokio::time::sleep;

use crate::Error;
use crate::client::endpoint::first_line;
use crate::client::http::{Answer, Target, Trust, segment};
use crate::commands::gateway::options::GatewayOptions;

/// The nodes of `--at`. Every method is safe to cancel, because nodes remove challenges after an hour.
pub(super) struct Nodes {
    targets: Vec<Target>,
    /// The node that succeeded last, so that a silent node delays only one request.
    preferred: AtomicUsize,
}

impl Nodes {
    pub(super) fn new(options: &GatewayOptions) -> Result<Nodes, Error> {
        let token = options.token_file.as_deref().map(first_line).transpose()?;
        let trust = options.authority.as_deref().map_or(Trust::Nobody, Trust::Signer);
        let targets = options.at.iter().map(|url| Target::parse("--at", url, trust, token.clone()));
        Ok(Nodes { targets: targets.collect::<Result<_, _>>()?, preferred: AtomicUsize::new(0) })
    }

    /// Publishes the records, and waits until every reachable name server has them.
    pub(super) async fn publish(&self, challenges: &[Challenge]) -> Result<(), Error> {
        for challenge in challenges {
            self.ask("PUT", challenge).await?;
        }
        for challenge in challenges {
            self.wait_until_served(challenge).await?;
        }
        Ok(())
    }

    async fn wait_until_served(&self, challenge: &Challenge) -> Result<(), Error> {
        let mut state = ChallengeState::default();
        for _ in 0..POLLS_MAX {
            state = self.ask("GET", challenge).await?;
            if state.served {
                return Ok(());
            }
            sleep(POLL_PAUSE).await;
        }
        let domain = &challenge.domain;
        Err(Error::Asked(match state.pending.is_empty() {
            true => format!("no reachable node serves DNS for {domain}; see docs/routing/dns.md"),
            false => format!("the nodes {:?} have not received the challenge record of {domain}", state.pending),
        }))
    }

    pub(super) async fn withdraw(&self, challenges: &[Challenge]) {
        for challenge in challenges {
            if let Err(error) = self.ask("DELETE", challenge).await {
                tracing::warn!(%error, "cannot remove a challenge record; it expires within an hour");
            }
        }
    }

    /// Sends the report to every node, and returns the responses of those that respond.
    pub(super) async fn report(&self, report: &CertificateReport) -> Vec<Answer> {
        let body = lc_api::to_json(report).to_string();
        let mut requests = Vec::new();
        for target in &self.targets {
            requests.push(target.ask("POST", "/v1/routes/certificate", Some(&body), REPORT_LIMIT));
        }
        join_all(requests).await.into_iter().flatten().collect()
    }

    /// Tries each node once. If all fail, the error is a node's refusal rather than another node's silence.
    async fn ask(&self, method: &str, challenge: &Challenge) -> Result<ChallengeState, Error> {
        let path = format!("/v1/dns/challenges/{}/{}", segment(&challenge.domain), segment(&challenge.value));
        let (first, count) = (self.preferred.load(Ordering::Relaxed), self.targets.len());
        let (mut refusal, mut silence) = (None, String::new());
        for turn in 0..count {
            let at = (first + turn) % count;
            let target = &self.targets[at];
            match target.ask(method, &path, None, REQUEST_LIMIT).await.map(Answer::ok) {
                Ok(Ok(body)) => {
                    self.preferred.store(at, Ordering::Relaxed);
                    let unexpected =
                        |error: serde_json::Error| format!("{}{path}: unexpected response: {error}", target.shown());
                    return serde_json::from_str(&body).map_err(unexpected).map_err(Error::Asked);
                }
                Ok(Err(error)) => refusal = Some(format!("{method} {}{path}: {error}", target.shown())),
                Err(error) => silence = error.to_string(),
            }
        }
        Err(Error::Asked(refusal.unwrap_or(silence)))
    }
}

const REQUEST_LIMIT: Duration = Duration::from_secs(15);
const REPORT_LIMIT: Duration = Duration::from_secs(5);
/// At least 20 s in all.
const POLLS_MAX: usize = 80;
const POLL_PAUSE: Duration = Duration::from_millis(250);
