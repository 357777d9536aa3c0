//! Reads during a state transfer: some keys are ahead of others, and a session must not be shown an effect without its
//! cause.

use lc_core::{ReplicaId, VersionVector};
use lc_db::Beyond;
use lc_db::testing::Replica;

fn written() -> Replica {
    let mut replica = Replica::new(1);
    assert_eq!(replica.run("MSET question 1 answer 2"), "OK");
    replica
}

#[test]
fn what_a_session_was_shown_ahead_of_the_rest_is_not_missing_from_what_it_reads_next() {
    let mut replica = written();
    let seen: VersionVector = [(ReplicaId(2), 7)].into_iter().collect();
    replica.ahead = Some(Beyond::Even(seen.clone()));
    assert_eq!(replica.run("GET answer"), "2");
    replica.ahead = None;
    let refused = replica.run("GET question");
    assert!(refused.starts_with("BEHIND"), "{refused}");
    replica.vector.merge(&seen);
    assert_eq!(replica.run("GET question"), "1");
}

#[test]
fn keys_that_have_not_had_the_same_are_not_shown_together_but_to_who_asks_for_no_more() {
    let mut replica = written();
    replica.ahead = Some(Beyond::Uneven);
    let refused = replica.run("MGET answer question");
    assert!(refused.starts_with("UNAVAILABLE"), "{refused}");
    assert_eq!(replica.run("WITH READ eventual MGET answer question"), "[2 1]");
    replica.ahead = None;
    assert_eq!(replica.run("MGET answer question"), "[2 1]");
}
