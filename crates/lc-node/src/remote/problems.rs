//! Problems of remote regions that need an operator. Each bundle carries those that its sender has found, so that both
//! ends show them.

use std::collections::BTreeMap;

use lc_api::bundles::{AcceptedClock, RemoteProblem};
use lc_core::VersionVector;
use lc_member::bundles::BundleError;
use parking_lot::MutexGuard;

use crate::Node;
use crate::admin::Refusal;

/// The problems that imports have shown since the start, by remote region.
#[derive(Default)]
pub(super) struct Problems {
    /// The last bundle that was dated in the future or depended on missing writes, until another one is imported.
    found: BTreeMap<String, RemoteProblem>,
    /// The problems that the last bundle reported.
    reported: BTreeMap<String, Vec<RemoteProblem>>,
    /// The writes and the highest time that the region had reported at that import. A change means that a later bundle
    /// went to another node. The last time would not do: a restart can set it back, and peers then repeat the older one.
    as_of: BTreeMap<String, (VersionVector, u64)>,
}

impl Node {
    /// Takes the clock of this remote node as correct. If the future is dropped, a crash may undo that.
    pub async fn accept_clock(&self) -> Result<AcceptedClock, Refusal> {
        if self.config.remote.is_none() {
            let text = "this node compares its clock with those of its peers; run the command on a remote node";
            return Err(Refusal::conflict(text));
        }
        self.member.write().accept_clock(self.now(), self.wall_ms());
        self.flush_for_backup().await?;
        Ok(AcceptedClock { now_ms: self.right_ms() })
    }

    /// The problems of this remote region, or on any other node those of all remote regions.
    pub(super) fn remote_problems(&self) -> Vec<RemoteProblem> {
        let mut all = self.own_problems();
        let known = self.current_problems();
        all.extend(known.found.values().chain(known.reported.values().flatten()).cloned());
        all
    }

    /// The problems that a bundle for `recipient` reports.
    pub(super) fn problems_found(&self, recipient: &str) -> Vec<RemoteProblem> {
        let mut found = self.own_problems();
        found.extend(self.current_problems().found.get(self.remote_end(recipient)).cloned());
        found
    }

    /// Replaces the problems of earlier imports by those of a bundle that was imported.
    pub(super) fn note_imported(&self, sender: &str, created_ms: u64, reported: Vec<RemoteProblem>) {
        let (region, ahead_ms) = (self.remote_end(sender), created_ms.saturating_sub(self.right_ms()));
        self.current_problems().reported.insert(region.to_owned(), reported);
        if ahead_ms > self.config.max_offset_ms {
            self.note_ahead(sender, "a bundle", ahead_ms, "");
        } else {
            self.current_problems().found.remove(region);
        }
    }

    /// The refusal for an error of an import. A wrong clock and missing writes are also recorded as problems.
    pub(super) fn import_failed(&self, sender: &str, error: BundleError) -> Refusal {
        if matches!(error, BundleError::Lacks(_)) {
            let (region, text) =
                (self.remote_end(sender).to_owned(), format!("imports from {sender} are blocked: {error}"));
            let action = format!(
                "start every node or remove the failed ones, then exchange new bundles between {region} and a region \
                 that stores all tables"
            );
            let refusal = Refusal::unavailable(format!("{text}; {action}"));
            self.current_problems().found.insert(region.clone(), RemoteProblem { region, text, action });
            return refusal;
        }
        let BundleError::Ahead(ahead_ms) = error else { return error.into() };
        let next_step = match self.config.remote {
            Some(_) => ", and import the file again",
            None => ", and import the file with --accept-future-timestamps",
        };
        let RemoteProblem { text, action, .. } = self.note_ahead(sender, "a write", ahead_ms, next_step);
        Refusal::conflict(format!("{text}, so the import stopped there; {action}"))
    }

    fn note_ahead(&self, sender: &str, what: &str, ahead_ms: u64, next_step: &str) -> RemoteProblem {
        let (region, here) = (self.remote_end(sender).to_owned(), &self.config.region);
        let text = format!("{what} from {sender} is dated {} ahead of the clock of {here}", offset_text(ahead_ms));
        let action =
            format!("correct the wrong clock, then run `lightcone bundle accept-clock` on {region}{next_step}");
        let problem = RemoteProblem { region: region.clone(), text, action };
        self.current_problems().found.insert(region, problem.clone());
        problem
    }

    /// The problems, without those of regions that have reported since or were removed.
    fn current_problems(&self) -> MutexGuard<'_, Problems> {
        let (tables, reports) = (self.tables(), self.member.read().reports());
        let mut known = self.remote.problems.lock();
        let before = std::mem::take(&mut known.as_of);
        let progress = tables.remotes().iter().map(|(node, remote)| {
            let mut progress = before.get(&remote.region).cloned().unwrap_or_default();
            // The first report is this node's own.
            if let Some(report) = reports.iter().skip(1).find(|it| it.watermark.origin.node() == *node) {
                progress = (report.durable.clone(), progress.1.max(report.watermark.ended_ms));
            }
            (remote.region.clone(), progress)
        });
        let as_of: BTreeMap<_, _> = progress.collect();
        known.found.retain(|region, _| before.get(region) == as_of.get(region));
        known.reported.retain(|region, _| before.get(region) == as_of.get(region));
        known.as_of = as_of;
        known
    }

    /// The remote one of this region and the other end of a bundle.
    fn remote_end<'a>(&'a self, other: &'a str) -> &'a str {
        if self.config.remote.is_some() { &self.config.region } else { other }
    }

    fn own_problems(&self) -> Vec<RemoteProblem> {
        let (member, region) = (self.member.read(), &self.config.region);
        let problem = |text, action| RemoteProblem { region: region.clone(), text, action };
        let of_clock = |text| {
            let action = "correct the clock; if it is right, run `lightcone bundle accept-clock` on";
            problem(text, format!("{action} {region}"))
        };
        let ignored = member.ignored_clock_offset_ms().map(|ms| {
            let (offset, side) = (offset_text(ms.unsigned_abs()), if ms > 0 { "ahead" } else { "back" });
            of_clock(format!("the clock of {region} has jumped {offset} {side}, so the node counts the time by itself"))
        });
        let ahead_ms = member.hlc().ms().saturating_sub(member.right_ms(self.wall_ms()));
        let is_ahead = self.config.remote.is_some() && ahead_ms > self.config.max_offset_ms.saturating_mul(2);
        let ahead = is_ahead.then(|| {
            of_clock(format!("{region} has writes that are dated {} ahead of its clock", offset_text(ahead_ms)))
        });
        let outdated = Some(member.outdated_tables().join(", ")).filter(|tables| !tables.is_empty()).map(|tables| {
            let text = match member.has_late_writes() {
                true => format!("{region} wrote to {tables} before it learned of a new home, and still shows these stranded writes"),
                false => format!("{region} may have other records than the other regions, if they lost writes of a removed node"),
            };
            let first = if member.has_writable_outdated_table() { "stop its clients' writes, " } else { "" };
            problem(text, format!("{first}import its writes, then send it a bundle from `lightcone bundle export --for {region} --full`"))
        });
        ignored.into_iter().chain(ahead).chain(outdated).collect()
    }
}

/// An offset, rounded to a unit that suits its size.
fn offset_text(ms: u64) -> String {
    let units = [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes"), (1000, "seconds")];
    let (unit_ms, name) = units.into_iter().find(|(unit_ms, _)| ms >= 2 * unit_ms).unwrap_or((1, "ms"));
    format!("{} {name}", ms.saturating_add(unit_ms / 2) / unit_ms)
}
