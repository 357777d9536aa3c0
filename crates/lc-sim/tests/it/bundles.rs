//! A remote region that only bundles reach converges with the others.

use std::ops::Range;

use lc_sim::{BundleBug, BundleScenario};

fn converge(seeds: Range<u64>) {
    let (mut imported, mut full, mut gaps, mut crashes) = (0, 0, 0, 0);
    for seed in seeds {
        let report = BundleScenario::run(seed, None);
        assert!(report.violations.is_empty(), "seed {seed}: {:?}", report.violations);
        (imported, full) = (imported + report.imported, full + report.full);
        (gaps, crashes) = (gaps + report.gaps, crashes + report.crashes);
    }
    println!("{imported} bundles imported, {full} of them full; {gaps} refused after a gap; {crashes} crashes");
    assert!(imported > full && full > 0 && gaps > 0 && crashes > 0, "the seeds cover every case");
}

#[test]
fn regions_converge_through_a_bad_courier() {
    converge(1..5);
}

#[test]
fn an_altered_key_is_found() {
    let finds = |seed| BundleScenario::run(seed, Some(BundleBug::KeyAltered)).violations;
    assert!((1..5).flat_map(finds).any(|violation| violation.checker == "convergence"));
}

mod long_form {
    #[test]
    fn regions_converge_through_a_bad_courier() {
        super::converge(5..60);
    }
}
