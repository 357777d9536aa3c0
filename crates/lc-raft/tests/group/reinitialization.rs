//! Most members are lost for good, and the remaining ones continue.

use std::time::Duration;

use lc_raft::Error;

use crate::post::CALM;
use crate::world::{World, simulate};

#[test]
fn one_of_two_goes_on_alone_with_all_that_was_committed() {
    simulate(async {
        let mut world = World::with_members(1, CALM, 2, |_| {}).await;
        for number in 0..30u8 {
            world.groups[&2].propose(vec![number]).await.unwrap();
        }
        world.crash(2);
        assert!(world.groups[&1].propose(b"to nobody".to_vec()).await.is_err());
        world.reinitialize(1, 7).await.unwrap();
        world.until("a leader", Duration::from_secs(10), |world| world.leader() == Some(1)).await;
        world.groups[&1].propose(b"alone".to_vec()).await.unwrap();
        let history = world.history(1);
        assert_eq!(
            (&history[0].1, &history[29].1, &history.last().unwrap().1),
            (&vec![0], &vec![29], &b"alone".to_vec())
        );
        // Member 2 comes back with the old log. It neither commits anything for the new group nor stops it.
        world.start(2).await;
        assert!(world.groups[&2].propose(b"of the old group".to_vec()).await.is_err());
        world.groups[&1].propose(b"still alone".to_vec()).await.unwrap();
        assert_eq!(world.groups[&1].status().voters.len(), 1);
        // The same must hold after a restart.
        world.stop(1).await;
        world.start(1).await;
        world.groups[&1].propose(b"and again".to_vec()).await.unwrap();
        assert_eq!(world.history(1).len(), history.len() + 2);
    });
}

#[test]
fn those_that_are_left_follow_and_vote_and_the_old_majority_has_no_say() {
    simulate(async {
        let mut world = World::with_members(2, CALM, 5, |_| {}).await;
        for number in 0..30u8 {
            world.groups[&2].propose(vec![number]).await.unwrap();
        }
        world.until_equal().await;
        for lost in [3, 4, 5] {
            world.crash(lost);
        }
        world.reinitialize(1, 7).await.unwrap();
        world.until("a leader", Duration::from_secs(10), |world| world.groups[&1].status().leader == Some(1)).await;
        assert!(matches!(world.groups[&1].add_member(2).await, Err(Error::Refused { .. })), "it is in the old group");
        let beginning = world.groups[&1].beginning().await.unwrap().unwrap();
        assert_eq!((world.groups[&1].lineage(), world.groups[&2].lineage()), (&[7][..], &[][..]));
        world.follow(2, beginning.clone()).await.unwrap();
        world.groups[&1].add_member(2).await.unwrap();
        world.groups[&2].propose(b"by both".to_vec()).await.unwrap();
        assert_eq!(world.groups[&1].status().voters.len(), 2);
        // These three are a majority of the old group, but not of the new one.
        for back in [3, 4, 5] {
            world.start(back).await;
        }
        world.groups[&1].propose(b"and on".to_vec()).await.unwrap();
        assert_eq!(world.groups[&2].status().voters.len(), 2);
        world.reinitialize(3, 8).await.unwrap();
        let refused = world.follow(3, beginning).await;
        assert!(matches!(refused, Err(Error::Refused { .. })), "it was reinitialized without them: {refused:?}");
    });
}

#[test]
fn a_crash_while_it_is_reinitialized_leaves_the_old_group_or_the_new_one() {
    for writes in 0..12 {
        simulate(async {
            let mut world = World::with_members(3, CALM, 2, |_| {}).await;
            world.groups[&1].propose(b"committed".to_vec()).await.unwrap();
            world.until_equal().await;
            world.crash(2);
            world.reinitialize_until(1, 7, writes).await;
            world.start(1).await;
            let begun = world.groups[&1].lineage() == [7];
            let commits = world.groups[&1].propose(b"alone".to_vec()).await.is_ok();
            assert_eq!(begun, commits, "after {writes} writes");
            assert_eq!(world.history(1)[0].1, b"committed", "after {writes} writes");
        });
    }
}
