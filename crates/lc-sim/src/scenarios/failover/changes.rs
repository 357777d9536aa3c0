//! The failover scenario with consumers of change feeds.

use super::control::{FAR, NEAR};
use super::{BUSY, FailoverOptions, FailoverScenario};
use crate::consumer::{ConsumerBug, Consumers, FeedReport};

impl FailoverScenario {
    /// Runs a seed while consumers follow its tables. `None` if the cluster does not settle.
    pub fn run_with_consumers(seed: u64, options: FailoverOptions, bug: Option<ConsumerBug>) -> Option<FeedReport> {
        let mut world = FailoverScenario::new(seed, options, None, None);
        let mut consumers = Consumers::new(seed, [NEAR, FAR].into_iter().map(str::to_owned), bug);
        world.begin_life();
        consumers.follow(&mut world, BUSY);
        world.heal();
        consumers.follow(&mut world, BUSY + BUSY / 4);
        (world.recover() && world.settle()).then(|| consumers.finish(&world, &world.executed))
    }
}
