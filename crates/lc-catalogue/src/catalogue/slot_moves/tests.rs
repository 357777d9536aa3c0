use lc_core::{Level, NodeId};
use lc_policy::{MoveOutcome, MovePhase, MoveReport, MoveStep, Shard, SlotMove};

use crate::catalogue::testing::{apply, create, policy, three_regions};
use crate::{Catalogue, Change, DatabaseChange, Refused, ShardChange};

/// Shard 0 with all slots, and shard 1 with none.
struct Pair([Catalogue; 2]);

impl Pair {
    fn new() -> Pair {
        let mut pair = Pair([three_regions(), three_regions()]);
        for (number, shard) in [Shard::whole(), Shard { number: 1, slots: Default::default() }].into_iter().enumerate()
        {
            pair.change(number, Change::Level { level: Level::LIFECYCLE.0, nodes: [1, 2, 3].map(NodeId).into() });
            pair.change(number, Change::Shard(ShardChange::Enable(shard)));
        }
        for number in 0..2 {
            let hint = pair.0[number].shard_for_others().expect("enabled");
            pair.change(1 - number, Change::Shard(ShardChange::Learn(number as u16, hint)));
        }
        pair
    }

    fn change(&mut self, shard: usize, change: Change) -> bool {
        apply(&mut self.0[shard], 20, change).expect("a valid change").changed
    }

    fn begin(&mut self, from: usize, to: u16, slots: &str) -> Result<bool, Refused> {
        let (id, slots) = (self.0[from].slot_moves().next_id(20), slots.parse().expect("slots"));
        let begin = MoveStep::Begin { id, to, slots, pause_ms_max: SlotMove::PAUSE_MS_DEFAULT };
        apply(&mut self.0[from], 20, Change::SlotMove(begin)).map(|answer| answer.changed)
    }

    fn record(&self, shard: usize) -> Option<SlotMove> {
        self.0[shard].slot_moves().latest().cloned()
    }

    /// Plays all nodes until shard 0 is in a phase, or both shards are idle. Returns the steps.
    fn run_until(&mut self, goal: Option<MovePhase>) -> Vec<(usize, MoveStep)> {
        let mut steps = Vec::new();
        for shard in (0..2).cycle().take(60) {
            let Some(record) = self.record(shard) else { continue };
            let (id, phase) = (record.id, record.phase);
            let reports =
                (1..=3).map(|node| (shard, MoveStep::Report(MoveReport { id, phase, node, ..Default::default() })));
            let news =
                (phase >= MovePhase::Offering).then(|| (1 - shard, MoveStep::Heard(shard as u16, Box::new(record))));
            for (to, step) in news.into_iter().chain(reports) {
                if goal.is_some() && self.record(0).map(|it| it.phase) == goal {
                    return steps;
                }
                self.change(to, Change::SlotMove(step.clone()));
                assert!(!self.0[0].shard().unwrap().slots.overlaps(&self.0[1].shard().unwrap().slots));
                assert_eq!(Catalogue::restore(&self.0[to].snapshot()).as_ref(), Ok(&self.0[to]));
                steps.push((to, step));
            }
        }
        assert!(goal.is_none() && self.0.iter().all(|it| it.slot_moves().running.is_none()));
        steps
    }

    fn slots(&self) -> [String; 2] {
        self.0.each_ref().map(|it| it.shard().expect("enabled").slots.to_string())
    }
}

#[test]
fn late_steps_of_a_move_change_nothing_after_its_slots_have_returned() {
    let mut pair = Pair::new();
    assert_eq!(pair.begin(0, 1, "5-9"), Ok(true));
    let steps = pair.run_until(None);
    assert_eq!(pair.slots(), ["0-4,10-16383", "5-9"]);
    assert_eq!(pair.begin(1, 0, "5-9"), Ok(true));
    pair.run_until(None);
    assert!(steps.into_iter().all(|(shard, step)| !pair.change(shard, Change::SlotMove(step))));
    assert_eq!(pair.slots(), ["0-16383", "none"]);
    assert_eq!(pair.0.each_ref().map(|it| it.slot_moves().epoch), [2, 1]);
}

#[test]
fn a_move_that_cannot_work_is_refused() {
    let mut pair = Pair::new();
    for (from, to, slots) in [(0, 1, "none"), (0, 0, "1-2"), (0, 7, "1-2"), (1, 0, "1-2")] {
        assert!(pair.begin(from, to, slots).is_err(), "{slots} from {from} to {to}");
    }
    assert_eq!([pair.begin(0, 1, "1-2").is_ok(), pair.begin(0, 1, "3-4").is_ok()], [true, false]);
}

#[test]
fn a_change_of_tables_or_nodes_aborts_a_move_only_before_its_commit() {
    for change in [create("new", &[]), Change::RemoveNode { node: NodeId(3) }] {
        for (phase, slots) in [(MovePhase::Confirming, "none"), (MovePhase::Committed, "0-9")] {
            let mut pair = Pair::new();
            assert_eq!(pair.begin(0, 1, "0-9"), Ok(true));
            pair.run_until(Some(phase));
            (0..2).for_each(|shard| _ = pair.change(shard, change.clone()));
            pair.run_until(None);
            assert_eq!(pair.slots()[1], slots);
        }
    }
}

#[test]
fn a_source_that_has_lost_its_majority_takes_the_outcome_from_the_target() {
    for (has_committed, slots) in [(false, ["0-16383", "none"]), (true, ["10-16383", "0-9"])] {
        let mut pair = Pair::new();
        assert_eq!(pair.begin(0, 1, "0-9"), Ok(true));
        pair.run_until(Some(MovePhase::Confirming));
        let survivor = pair.0[0].clone().reinitialized();
        if has_committed {
            pair.run_until(None);
        }
        pair.0[0] = survivor;
        pair.change(0, Change::RemoveNode { node: NodeId(3) });
        assert!(pair.0[0].slot_moves().uncertain().is_some());
        for from in [0, 1] {
            let record = Box::new(pair.record(from).expect("a move"));
            pair.change(1 - from, Change::SlotMove(MoveStep::Heard(from as u16, record)));
        }
        pair.run_until(None);
        assert_eq!(pair.slots(), slots);
    }
}

#[test]
fn slots_that_a_restored_shard_lacks_change_their_owner_at_the_time_of_the_restore() {
    for (survivor, slots) in [(0, "0-16383"), (1, "0-9")] {
        let mut pair = Pair::new();
        assert_eq!(pair.begin(0, 1, "0-9"), Ok(true));
        pair.run_until(Some(MovePhase::Committed));
        let hint = pair.0[1 - survivor].shard_for_others().expect("enabled");
        pair.change(survivor, Change::Shard(ShardChange::Restored(1 - survivor as u16, 500, hint)));
        assert_eq!(pair.0[survivor].slot_history().last(), Some(&(500, slots.parse().expect("slots"))));
    }
}

#[test]
fn a_database_is_in_one_shard_at_a_time_and_leaves_no_table_behind() {
    let mut pair = Pair::new();
    let policy = Box::new(policy(&[("writers", "consensus(oslo)")]));
    let change = DatabaseChange::Create { owner: "ann".to_owned(), policy, settings: [].into() };
    pair.change(0, Change::Database { name: "shop".to_owned(), oid: 77, change });
    let oids = |pair: &Pair| pair.0.each_ref().map(|it| it.database("shop").map(|it| it.oid));
    for (aborts, expected) in [(true, [Some(77), None]), (false, [None, Some(77)])] {
        assert_eq!(pair.begin(0, 1, "0-16383"), Ok(true));
        pair.run_until(Some(MovePhase::Confirming));
        assert_eq!(oids(&pair), [Some(77), None]);
        if aborts {
            let change = DatabaseChange::Settings([("lock_timeout".to_owned(), "1s".to_owned())].into());
            pair.change(0, Change::Database { name: "shop".to_owned(), oid: 77, change });
            assert!(matches!(pair.record(0).and_then(|it| it.outcome), Some(MoveOutcome::Aborted(_))));
        }
        pair.run_until(None);
        assert_eq!(oids(&pair), expected);
        assert_eq!(pair.0.each_ref().map(|it| it.tables().named("sql@shop").map(|_| 77)), expected);
    }
}
