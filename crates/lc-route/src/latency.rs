//! Turns the round trips that clients report into medians that are worth storing.

use std::collections::{BTreeMap, VecDeque};

use crate::{Latencies, Network};

/// The most pairs of a network and a region for which a cluster stores a round trip.
pub const LATENCIES_MAX: usize = 8192;

/// The latest samples of each network and region on one node.
#[derive(Debug, Default)]
pub struct LatencySamples {
    samples: BTreeMap<(Network, String), Samples>,
}

#[derive(Debug, Default)]
struct Samples {
    rtt_ms: VecDeque<u32>,
    is_new: bool,
}

impl LatencySamples {
    /// Adds a sample. Returns false if there is no space for another network until [`LatencySamples::take_changes`].
    pub fn add(&mut self, network: Network, region: &str, rtt_ms: u32) -> bool {
        let key = (network, region.to_owned());
        if self.samples.len() >= PAIRS_MAX && !self.samples.contains_key(&key) {
            self.samples.retain(|_, samples| samples.is_new);
            if self.samples.len() >= PAIRS_MAX {
                return false;
            }
        }
        let samples = self.samples.entry(key).or_default();
        if samples.rtt_ms.len() == SAMPLES_MAX {
            samples.rtt_ms.pop_front();
        }
        samples.rtt_ms.push_back(rtt_ms);
        samples.is_new = true;
        true
    }

    /// The medians with new samples that differ from `stored` by more than 5 ms and 20%.
    pub fn take_changes(&mut self, stored: &Latencies) -> Latencies {
        let mut changes = Latencies::new();
        for ((network, region), samples) in self.samples.iter_mut().filter(|(_, samples)| samples.is_new) {
            samples.is_new = false;
            let mut sorted: Vec<u32> = samples.rtt_ms.iter().copied().collect();
            sorted.sort_unstable();
            let median = sorted[sorted.len() / 2];
            let before = stored.get(network).and_then(|regions| regions.get(region));
            if before.is_none_or(|before| before.abs_diff(median) > (before / 5).max(5)) {
                changes.entry(*network).or_default().insert(region.clone(), median);
            }
        }
        changes
    }
}

const SAMPLES_MAX: usize = 9;
/// The changes must fit into one command of the catalogue.
const PAIRS_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::{LatencySamples, PAIRS_MAX};
    use crate::{Latencies, Network};

    #[test]
    fn outliers_and_small_changes_are_not_stored() {
        let (mut samples, network) = (LatencySamples::default(), "10.0.0.0/24".parse().expect("valid"));
        assert!([40, 900, 42].iter().all(|ms| samples.add(network, "eu", *ms)));
        let stored = samples.take_changes(&Latencies::new());
        assert_eq!(stored[&network]["eu"], 42);
        assert!((0..9).all(|_| samples.add(network, "eu", 47)) && samples.take_changes(&stored).is_empty());
        assert!((0..5).all(|_| samples.add(network, "eu", 90)));
        assert_eq!(samples.take_changes(&stored)[&network]["eu"], 90);
    }

    #[test]
    fn the_samples_are_bounded() {
        let mut samples = LatencySamples::default();
        let network = |number: usize| Network::of_client(((number as u32) << 8).to_be_bytes().into());
        assert_eq!((0..2000).filter(|number| samples.add(network(*number), "eu", 1)).count(), PAIRS_MAX);
        samples.take_changes(&Latencies::new());
        assert!(samples.add(network(5000), "eu", 1));
    }
}
