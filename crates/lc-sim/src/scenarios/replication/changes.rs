//! The replication scenario with consumers of change feeds.

use super::{ReplicationOptions, ReplicationScenario};
use crate::consumer::{ConsumerBug, Consumers, FeedReport};

impl ReplicationScenario {
    /// Runs a seed while consumers follow all its tables.
    pub fn run_with_consumers(seed: u64, options: &ReplicationOptions, bug: Option<ConsumerBug>) -> FeedReport {
        let mut world = ReplicationScenario::new(seed, options);
        let mut consumers = Consumers::new(seed, world.plan.last().iter().map(|table| table.name.clone()), bug);
        world.start_all();
        consumers.follow(&mut world, options.busy);
        world.heal();
        consumers.follow(&mut world, options.busy + options.busy / 4);
        world.settle();
        consumers.finish(&world, &world.history.entries)
    }
}
