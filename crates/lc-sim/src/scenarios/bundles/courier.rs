//! Exports bundles, carries them badly, and imports them part by part, as `lc-node` does.

use std::rc::Rc;

use bytes::Bytes;
use lc_core::VersionVector;
use lc_member::bundles::{BundleError, ExportStep, Manifest, Part, Start};

use super::{BundleBug, BundleScenario};
use crate::cluster::{Links, Nodes, ms};
use crate::settings::node;

/// A step of the courier.
pub(crate) enum Event {
    Export,
    /// Continues an import at a part. `life` is set once the import has begun, which a crash ends.
    Import {
        bundle: Rc<Bundle>,
        next: usize,
        life: Option<u64>,
        retries: u32,
    },
}

/// A bundle before its encryption.
pub(crate) struct Bundle {
    from: usize,
    to: usize,
    pub(super) manifest: Manifest,
    parts: Vec<Bytes>,
}

impl BundleScenario {
    pub(super) fn on_courier(&mut self, event: Event) {
        match event {
            Event::Export => self.send_bundle(),
            Event::Import { bundle, next, life, retries } => self.import(&bundle, next, life, retries),
        }
    }

    fn send_bundle(&mut self) {
        let (rng, remote, is_busy) = (&self.sim.rng, self.regions.len() - 1, self.sim.is_busy());
        let near = rng.below(remote as u64) as usize;
        let (from, to) = if rng.chance(50.0) { (near, remote) } else { (remote, near) };
        let (since_last, copies) = (is_busy && rng.chance(50.0), if is_busy { rng.below(3) } else { 1 });
        self.sim.after(self.sim.rng.between(ms(100), ms(1200)), Event::Export);
        let Some(bundle) = self.export(from, to, since_last).map(Rc::new) else { return };
        self.exported[from] = bundle.manifest.upto.clone();
        for _ in 0..copies {
            let delay = self.sim.rng.between(ms(1), if is_busy { ms(4000) } else { ms(50) });
            self.sim.after(delay, Event::Import { bundle: bundle.clone(), next: 0, life: None, retries: 0 });
        }
    }

    /// `None` if the sender is down or busy.
    pub(super) fn export(&mut self, from: usize, to: usize, since_last: bool) -> Option<Bundle> {
        let member = self.regions[from].machine.member.as_ref()?;
        let after = if since_last { self.exported[from].clone() } else { VersionVector::new() };
        let wants_full = from < to && self.sim.is_busy() && self.sim.rng.chance(20.0);
        let begun = member.begin_export(node(to), if wants_full { Start::Full } else { Start::After(after) });
        let (mut export, mut parts) = (begun.or_else(|_| member.begin_export(node(to), Start::Full)).ok()?, Vec::new());
        loop {
            match member.export_step(&mut export).ok()? {
                ExportStep::Part(part) => parts.push(part),
                ExportStep::Again => {}
                ExportStep::Held(_) if export.is_full() => return None,
                ExportStep::Held(_) | ExportStep::Blocked | ExportStep::Done => break,
            }
        }
        // A node would wait for this before it ends a full bundle.
        if export.is_full() && member.appended() > member.durable() {
            return None;
        }
        let manifest = member.finish_export(&export);
        if parts.iter().any(|part| part.windows(SECRET.len()).any(|bytes| bytes == SECRET.as_bytes())) {
            self.sim.violation("placement", format!("a bundle from {from} to {to} has a restricted value"));
        }
        if self.bug == Some(BundleBug::KeyAltered) {
            parts = parts.into_iter().map(altered).collect();
        }
        Some(Bundle { from, to, manifest, parts })
    }

    fn import(&mut self, bundle: &Rc<Bundle>, next: usize, life: Option<u64>, retries: u32) {
        let (to, machine) = (bundle.to, self.machine(bundle.to));
        let current = machine.life;
        if !machine.is_running(life.unwrap_or(current)) || retries > RETRIES_MAX {
            return;
        }
        let mut out = Vec::new();
        let outcome = self.import_step(bundle, (next, life.is_none()), &mut out);
        self.follow_up(to, out);
        let (next, retries) = match outcome {
            Ok(None) => return,
            Ok(Some(next)) => (next, 0),
            Err(error) if error.is_temporary() => (next, retries + 1),
            Err(BundleError::Gap) => return self.report.gaps += 1,
            Err(error) => return self.sim.violation("import", format!("{to}: {error}")),
        };
        if self.sim.is_busy() && retries == 0 && self.sim.rng.chance(3.0) {
            return self.crash(to);
        }
        self.sim.after(ms(20), Event::Import { bundle: bundle.clone(), next, life: Some(current), retries });
    }

    /// Returns the number of the next part; `None` at the end.
    fn import_step(
        &mut self,
        bundle: &Bundle,
        (next, is_first): (usize, bool),
        out: &mut Vec<lc_member::Outgoing>,
    ) -> Result<Option<usize>, BundleError> {
        let ((now, wall_ms), sender, manifest) = (self.clocks(bundle.to), node(bundle.from), &bundle.manifest);
        let Some(member) = &mut self.regions[bundle.to].machine.member else { return Ok(None) };
        if is_first {
            member.check_bundle(manifest)?;
            return Ok(Some(if member.has_bundle(manifest) { bundle.parts.len() } else { 0 }));
        }
        let damaged = |error: lc_member::FrameError| BundleError::Failed(error.to_string());
        match bundle.parts.get(next).cloned().map(Part::decode).transpose().map_err(damaged)? {
            Some(Part::Records(range)) => member.import_records((now, wall_ms), manifest, &range, out)?,
            Some(Part::Entries { frame, dots }) => {
                member.frame(now, wall_ms, sender, frame.clone(), out).map_err(damaged)?;
                if member.count_lacking(&dots) > 0 {
                    return Err(member.why_not_imported(wall_ms, &frame));
                }
            }
            None if !member.has_applied(&manifest.upto) => return Err(BundleError::Busy("flushing".to_owned())),
            None => {
                if member.finish_import(sender, manifest) == Some(false) {
                    self.sim.violation("convergence", format!("{} has other records than {}", bundle.to, bundle.from));
                }
                self.report.imported += 1;
                self.report.full += u64::from(manifest.is_full);
                // Nodes pass reports on over their links.
                let linked = &mut self.regions[..self.exported.len() - 1];
                let members = linked.iter_mut().filter_map(|region| region.machine.member.as_mut());
                members.filter(|_| bundle.from > bundle.to).for_each(|it| it.take_reports(&manifest.reports[..1]));
                return Ok(None);
            }
        }
        Ok(Some(next + 1))
    }
}

/// Renames a list. No client deletes lists, so the difference stays.
fn altered(part: Bytes) -> Bytes {
    let mut bytes = part.to_vec();
    part.windows(4).position(|window| window == b"list").into_iter().for_each(|at| bytes[at] = b'm');
    bytes.into()
}

/// The value of every key of the restricted table.
pub(super) const SECRET: &str = "for-near-regions-only";
const RETRIES_MAX: u32 = 200;
