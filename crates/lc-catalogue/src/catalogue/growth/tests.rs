use lc_core::{Level, NodeId};
use lc_policy::Shard;

use crate::catalogue::testing::{HOUR_MS, apply, invite, three_regions};
use crate::growth::{GrowthChange, OperationState, Plan, Progress, SpareClaim, Step};
use crate::{Catalogue, Change, Refused, ShardChange, TokenHash};

fn cluster() -> Catalogue {
    let mut catalogue = three_regions();
    let level = Change::Level { level: Level::LIFECYCLE.0, nodes: (1..=3).map(NodeId).collect() };
    for change in [level, Change::Shard(ShardChange::Enable(Shard::whole())), invite(1, "oslo", None, HOUR_MS)] {
        apply(&mut catalogue, 20, change).expect("accepted");
    }
    catalogue
}

/// Whether the change had an effect.
fn grow(catalogue: &mut Catalogue, change: GrowthChange) -> Result<bool, Refused> {
    apply(catalogue, 30, Change::Growth(change)).map(|answer| answer.changed)
}

fn add_spare(instance: u64) -> GrowthChange {
    GrowthChange::AddSpare { token_hash: TokenHash([1; 32]), instance, address: "oslo:7".to_owned() }
}

fn claims() -> [SpareClaim; 3] {
    let claim =
        |region: &str| SpareClaim { address: format!("{region}:7"), region: region.into(), ..Default::default() };
    ["oslo", "paris", "kyiv"].map(claim)
}

#[test]
fn an_invitation_admits_one_spare_and_a_spare_becomes_one_node() {
    let mut catalogue = cluster();
    assert_eq!(
        [5, 5, 6].map(|it| grow(&mut catalogue, add_spare(it))),
        [Ok(true), Ok(false), Err(Refused::NoInvitation)]
    );
    let admit = GrowthChange::Admit(claims()[0].clone());
    assert_eq!([admit.clone(), admit].map(|it| grow(&mut catalogue, it)), [Ok(true), Ok(false)]);
    assert_eq!(catalogue.active_nodes().map(|node| node.id.0).max(), Some(4));
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
}

#[test]
fn one_operation_runs_at_a_time_and_a_former_leader_cannot_advance_it() {
    let mut catalogue = cluster();
    let split = Step::Split { from: 0, new: Shard::whole(), spares: vec!["oslo:7".to_owned()] };
    let plan =
        Plan { kind: "add".into(), steps: vec![split, Step::Retire { shard: 1, discard: false }], warnings: vec![] };
    let begin = |id| GrowthChange::Begin { id, plan: plan.clone() };
    let done = |step| GrowthChange::Report { id: 1, step, progress: Progress::Done };
    let remove = GrowthChange::RemoveSpare { address: "oslo:7".to_owned() };
    let changes = [
        (begin(1), None),
        (add_spare(5), Some(true)),
        (begin(1), Some(true)),
        (begin(1), Some(false)),
        (begin(2), None),
        (remove, None),
        (done(0), Some(true)),
        (done(0), None),
        (done(1), Some(true)),
        (GrowthChange::Cancel(1), None),
    ];
    for (change, expected) in changes {
        assert_eq!(grow(&mut catalogue, change.clone()).ok(), expected, "{change:?}");
    }
    assert_eq!((catalogue.growth().operations[0].state, catalogue.growth().spares.len()), (OperationState::Done, 0));
}

#[test]
fn no_two_shards_get_the_same_number() {
    let mut catalogue = cluster();
    let next = |catalogue: &Catalogue| catalogue.plan_split_onto(&claims(), 40).map(|shard| shard.number);
    assert_eq!(next(&catalogue), Ok(1));
    assert_eq!((grow(&mut catalogue, GrowthChange::Forget(1)), next(&catalogue)), (Ok(true), Ok(2)));
    let mut reserve =
        |by, at_ms| apply(&mut catalogue, at_ms, Change::Growth(GrowthChange::Reserve { number: 2, by })).is_ok();
    assert_eq!([reserve(0, 50), reserve(0, 60), reserve(7, 70), reserve(7, HOUR_MS)], [true, true, false, true]);
}
