//! Whether a policy can keep its promise, and if not, the nearest one that can.

use lc_core::Fault;
use serde::{Serialize, Serializer};

use crate::contradiction::{Problem, first_problem};
use crate::{Dial, Policy, Topology};

/// A policy that cannot be kept.
#[derive(Clone, PartialEq, Debug, Serialize, thiserror::Error)]
#[error("{dial}={setting}: {reason}; the nearest valid setting is {nearest_words}")]
pub struct Refusal {
    /// The dial that stands in the way.
    pub dial: Dial,
    /// Its setting.
    pub setting: String,
    /// The reason against it, a sentence without its full stop.
    pub reason: String,
    /// Whether that may change.
    pub why: Why,
    /// The nearest policy that can be kept.
    pub nearest: Box<Policy>,
    /// The nearest policy's differences from the requested one, as `ack=all, read=quorum(1)`.
    pub nearest_words: String,
}

/// Why a policy is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Why {
    /// Its dials contradict each other, the cluster, or the speed of light.
    Contradiction,
    /// The feature that would keep the promise does not exist yet.
    NotYet,
}

impl Policy {
    /// Whether a cluster of these regions can keep every promise of this policy. Only the regions' locations count,
    /// never measurements, so that a slow day refuses nothing.
    pub fn check(&self, topology: &Topology) -> Result<(), Refusal> {
        match first_problem(self, topology) {
            None => Ok(()),
            Some(problem) => Err(self.refusal(problem, topology)),
        }
    }

    fn refusal(&self, problem: Problem, topology: &Topology) -> Refusal {
        let Problem { dial, reason, why, instead } = problem;
        let nearest = keepable(instead, topology);
        let words = self.differences(&nearest).into_iter().map(|dial| format!("{dial}={}", nearest.setting(dial)));
        Refusal {
            dial,
            setting: crate::text::clipped(&self.setting(dial)),
            reason,
            why,
            nearest_words: words.collect::<Vec<_>>().join(", "),
            nearest: Box::new(nearest),
        }
    }
}

/// Repairs one problem after the other, because repairing one dial may reveal the next problem.
fn keepable(mut policy: Policy, topology: &Topology) -> Policy {
    for _ in 0..CORRECTIONS_MAX {
        match first_problem(&policy, topology) {
            None => return policy,
            Some(problem) => policy = problem.instead,
        }
    }
    // Any cluster can keep the default dials.
    Policy::default()
}

impl Refusal {
    /// The caller's remedy: ask for the nearest policy.
    pub fn fault(&self) -> Fault {
        match self.why {
            Why::Contradiction | Why::NotYet => Fault::Caller,
        }
    }
}

impl Why {
    /// The stable code of the reason.
    pub fn name(self) -> &'static str {
        match self {
            Why::Contradiction => "contradiction",
            Why::NotYet => "not_yet",
        }
    }
}

impl Serialize for Why {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// An upper bound: there are fewer rules than this, and no repair undoes an earlier one.
const CORRECTIONS_MAX: usize = 32;
