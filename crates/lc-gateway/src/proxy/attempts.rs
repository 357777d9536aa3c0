//! The rules for circuit breakers and retries, which are the same for the application and for other gateways.
//!
//! One client's requests must not take a healthy application from others. So a breaker counts only failures to reach
//! the application, an open breaker only postpones its destination, and a delivered request is repeated at most once.

use std::sync::Arc;

use super::inbound::Inbound;
use super::{Outcome, Proxy};
use crate::destination::{Destination, GivesUp};
use crate::refusal::Refusal;

/// What has been tried for one request.
#[derive(Default)]
pub(super) struct Attempts {
    pub pass: Pass,
    /// The destinations whose breaker was open, each with its region.
    postponed: Vec<(String, Arc<Destination>)>,
    has_repeated: bool,
}

/// The destinations that a request may go to.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Pass {
    /// Those that their breaker admits.
    #[default]
    Admitted,
    /// Those that their breaker did not admit, because no other one is left.
    Postponed,
    All,
}

impl Attempts {
    pub(super) fn includes(&self, region: &str) -> bool {
        self.pass != Pass::Postponed || self.postponed.iter().any(|(of, _)| of == region)
    }

    fn admits(&mut self, region: &str, destination: &Arc<Destination>) -> bool {
        match self.pass {
            Pass::Admitted if !destination.admits() => {
                self.postponed.push((region.to_owned(), destination.clone()));
                false
            }
            Pass::Admitted | Pass::All => true,
            Pass::Postponed => self.postponed.iter().any(|(_, it)| it.address == destination.address),
        }
    }
}

impl Proxy {
    /// Tries the destinations of one region in order. After a failure, `may_retry` tells whether to try another region.
    pub(super) async fn send_to_any(
        &self,
        destinations: &[Arc<Destination>],
        region: &str,
        inbound: &mut Inbound,
        gives_up: GivesUp<'_>,
    ) -> Outcome {
        let (Inbound { outbound, attempts, .. }, mut reported) = (inbound, Refusal::Unavailable);
        for destination in destinations {
            if !attempts.admits(region, destination) {
                continue;
            }
            let sent = match region == self.settings.region {
                true => destination.send(outbound, self.settings.response_timeout, gives_up).await,
                false => Box::pin(self.send_to_peer(destination, region, outbound, gives_up)).await,
            };
            destination.record(sent.as_ref().err());
            let refusal = match sent {
                Ok(response) => return Ok(response),
                Err(failure) if outbound.may_retry(failure.refusal) => failure.refusal,
                Err(failure) => return Err(failure.refusal),
            };
            // No client can cause the failure of a region, so leaving it needs no budget.
            if gives_up() {
                self.metrics.retries.add(1);
                return Err(refusal);
            }
            if !refusal.is_undelivered()
                && (std::mem::replace(&mut attempts.has_repeated, true) || !self.retry_budget.take())
            {
                outbound.body = None;
                return Err(refusal);
            }
            self.metrics.retries.add(1);
            reported = reported.or_more_telling(refusal);
        }
        Err(reported)
    }
}
