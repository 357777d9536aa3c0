use lc_core::{Level, NodeId};

use crate::catalogue::testing::{apply, three_regions};
use crate::{Catalogue, Change, ReportChange, ReportDefinition, ReportResult};

#[test]
fn each_period_has_one_result() {
    let mut catalogue = three_regions();
    let nodes = [1, 2, 3].map(NodeId).into();
    apply(&mut catalogue, 20, Change::Level { level: Level::CONSENSUS.0, nodes }).expect("raised");
    let mut changes = |at_ms, change| {
        let answer = apply(&mut catalogue, at_ms, Change::Report(change)).expect("accepted");
        assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&catalogue));
        answer.changed
    };
    let (name, tables) = (|| "plans".to_owned(), ["default".to_owned()].into());
    let definition = ReportDefinition {
        tables,
        group_by: None,
        sum: None,
        clamp: None,
        person: None,
        min_group: 5,
        round_to: 1,
        every_ms: 60_000,
    };
    let publish = |requested_ms, computed_ms| {
        let result = ReportResult { requested_ms, computed_ms, ..ReportResult::default() };
        ReportChange::Publish { name: name(), table: "default".to_owned(), result }
    };
    assert!(changes(1000, ReportChange::Create { name: name(), definition }));
    assert!(changes(2000, publish(1000, 2000)));
    assert!(!changes(3000, publish(1000, 3000)), "a second holder");
    assert!(changes(62_000, publish(1000, 62_000)));
    assert!(changes(63_000, ReportChange::Refresh { name: name() }));
    assert!(!changes(64_000, publish(1000, 64_000)), "it began before the refresh");
    assert!(changes(64_000, publish(63_000, 64_000)));
}
