use lc_core::{Level, NodeId};

use crate::catalogue::testing::{apply, three_regions};
use crate::{Catalogue, Change, ErasureChange, ErasureStage, Refused};

fn cluster() -> Catalogue {
    let mut catalogue = three_regions();
    let nodes = [1, 2, 3].map(NodeId).into();
    apply(&mut catalogue, 20, Change::Level { level: Level::CONSENSUS.0, nodes }).expect("raised");
    catalogue
}

fn begin(catalogue: &mut Catalogue, id: u64) -> Result<bool, Refused> {
    let tables = ["default".to_owned()].into();
    let begin = ErasureChange::Begin { id, tables, keys: 1, listed: (1, 7), purge_now: false };
    apply(catalogue, 1000, Change::Erasure(begin)).map(|answer| answer.changed)
}

fn report(catalogue: &mut Catalogue, stage: ErasureStage, nodes: &[u16]) -> ErasureStage {
    for &node in nodes {
        let done = ErasureChange::Done { node, stage, ids: [0].into(), last: (node, 10) };
        apply(catalogue, 2000, Change::Erasure(done)).expect("noted");
    }
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&*catalogue));
    catalogue.erasures()[0].stage
}

#[test]
fn a_stage_ends_when_every_remaining_node_has_reported_it() {
    assert!(begin(&mut three_regions(), 0).is_err(), "an earlier release could not read it");
    let mut catalogue = cluster();
    assert_eq!((begin(&mut catalogue, 0), begin(&mut catalogue, 0)), (Ok(true), Ok(false)));
    assert_eq!(report(&mut catalogue, ErasureStage::Fencing, &[1, 2, 2, 9]), ErasureStage::Fencing);
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[3]), ErasureStage::Fencing);
    assert_eq!(report(&mut catalogue, ErasureStage::Fencing, &[3]), ErasureStage::Deleting);
    assert_eq!(catalogue.erasures()[0].after, [(1, 10), (2, 10), (3, 10)]);
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[1, 2]), ErasureStage::Deleting);
    assert!(!catalogue.awaits_erasure(&catalogue.erasures()[0], 1));
    apply(&mut catalogue, 3000, Change::RemoveRegion { region: "kyiv".to_owned() }).expect("removed");
    assert!(catalogue.awaits_erasure(&catalogue.erasures()[0], 1));
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[1]), ErasureStage::Purging);
    assert_eq!(report(&mut catalogue, ErasureStage::Purging, &[1, 2]), ErasureStage::Complete);
}

#[test]
fn many_erasures_are_purged_early_and_only_finished_ones_are_dropped() {
    let mut catalogue = cluster();
    begin(&mut catalogue, 0).expect("begun");
    assert!(catalogue.erasures()[0].purge_due_ms > 1000);
    let refused = (1..).find(|&id| begin(&mut catalogue, id).is_err()).expect("a limit");
    assert!(refused > 300 && catalogue.erasures()[0].purge_due_ms == 1000);
    apply(&mut catalogue, 2000, Change::Erasure(ErasureChange::Fail { id: 5 })).expect("noted");
    assert_eq!(begin(&mut catalogue, refused), Ok(true));
    assert!(catalogue.erasures().iter().all(|erasure| erasure.id != 5));
}
