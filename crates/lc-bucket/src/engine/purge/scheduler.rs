//! SlateDB's size-tiered compaction, and on request a rewrite of all files.
//!
//! Level 0 is compacted first and alone. In one job with the sorted runs, it would stall flushes for the whole rewrite.

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::Mutex;
use slatedb::compactor::{
    CompactionScheduler, CompactionSchedulerSupplier, CompactionSpec, CompactorStateView,
    SizeTieredCompactionSchedulerSupplier, SourceId,
};
use slatedb::config::CompactorOptions;
use slatedb::manifest::SsTableId;

/// The progress of a rewrite. Clones share it.
#[derive(Clone, Default)]
pub(in crate::engine) struct Rewrite(Arc<Mutex<Stage>>);

#[derive(Default)]
enum Stage {
    #[default]
    Idle,
    /// The compactor has not seen this manifest yet.
    Requested(u64),
    /// These files must leave level 0.
    Level0(HashSet<SsTableId>),
    /// The runs up to `last` must be merged. A job's output has the lowest id of its sources, so old rows stay in them.
    Runs { last: u32, proposed: Option<HashSet<SsTableId>> },
}

impl Rewrite {
    /// Returns once one compaction has merged all rows of this manifest.
    pub(super) async fn run(&self, manifest_id: u64) {
        *self.0.lock() = Stage::Requested(manifest_id);
        while !matches!(*self.0.lock(), Stage::Idle) {
            tokio::time::sleep(super::CHECK_INTERVAL).await;
        }
    }
}

impl CompactionSchedulerSupplier for Rewrite {
    fn compaction_scheduler(&self, options: &CompactorOptions) -> Box<dyn CompactionScheduler + Send + Sync> {
        let usual = SizeTieredCompactionSchedulerSupplier::new().compaction_scheduler(options);
        Box::new(Scheduler { usual, rewrite: self.clone() })
    }
}

struct Scheduler {
    usual: Box<dyn CompactionScheduler + Send + Sync>,
    rewrite: Rewrite,
}

impl CompactionScheduler for Scheduler {
    fn propose(&self, state: &CompactorStateView) -> Vec<CompactionSpec> {
        let mut stage = self.rewrite.0.lock();
        if let Some(job) = stage.advance(state) {
            return vec![job];
        }
        let mut jobs = self.usual.propose(state);
        if let Stage::Runs { last, .. } = *stage {
            jobs.retain(|job| !merges_runs_upto(job, last));
        }
        jobs
    }

    fn validate(&self, state: &CompactorStateView, job: &CompactionSpec) -> Result<(), slatedb::Error> {
        self.usual.validate(state, job)
    }
}

impl Stage {
    /// The next job of the rewrite, once no other job has its sources. A job that has failed is proposed again.
    fn advance(&mut self, state: &CompactorStateView) -> Option<CompactionSpec> {
        let (manifest, jobs) = (state.manifest(), state.compactions()?);
        let active = || jobs.recent_compactions().filter(|job| job.active()).map(|job| job.spec());
        let run_ids = || manifest.compacted().iter().map(|run| run.id);
        let has_any = |files: &HashSet<SsTableId>| manifest.all_sst_views().any(|view| files.contains(&view.sst.id));
        loop {
            *self = match self {
                Stage::Idle => return None,
                Stage::Requested(id) if manifest.id() < *id => return None,
                Stage::Requested(_) => Stage::Level0(manifest.l0().iter().map(|view| view.sst.id).collect()),
                Stage::Level0(files) if has_any(files) => {
                    let highest = run_ids().chain(active().filter_map(CompactionSpec::destination)).max();
                    let sources = manifest.l0().iter().map(|view| SourceId::SstView(view.id)).collect();
                    let job = CompactionSpec::new(sources, highest.map_or(0, |id| id + 1));
                    return (!active().any(CompactionSpec::has_l0_sources)).then_some(job);
                }
                Stage::Level0(_) => Stage::Runs { last: run_ids().max().unwrap_or(0), proposed: None },
                Stage::Runs { last, .. } if active().any(|job| merges_runs_upto(job, *last)) => return None,
                Stage::Runs { proposed: Some(files), .. } if !has_any(files) => Stage::Idle,
                Stage::Runs { last, proposed } => {
                    let runs = || manifest.compacted().iter().filter(|run| run.id <= *last);
                    *proposed = Some(runs().flat_map(|run| run.sst_views()).map(|view| view.sst.id).collect());
                    let sources = runs().map(|run| SourceId::SortedRun(run.id)).collect();
                    return Some(CompactionSpec::new(sources, runs().map(|run| run.id).min()?));
                }
            };
        }
    }
}

fn merges_runs_upto(job: &CompactionSpec, last: u32) -> bool {
    job.has_sr_sources() && job.destination() <= Some(last)
}
