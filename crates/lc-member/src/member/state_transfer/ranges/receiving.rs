//! The receiving side: sends requests to peers, and installs their records.

use lc_core::{Span, VersionVector};
use lc_crdt::{DigestScan, Incoming, RowError, Rows, SpanRows, install};
use lc_repl::Time;
use lc_repl::ranges::{CatchUpInput, CatchUpOutput, Install, MerkleTree};

use super::noted::Noted;
use super::scan::Look;
use super::{AHEAD_BYTES_MAX, CATCH_UP_ROW, Do, Here, Purpose, Ranges, Standing, Work};

/// A range without some parts of it. The parts are in order, and may touch or overlap.
pub(super) fn without(span: &Span, parts: &[Span]) -> Vec<Span> {
    let mut rest = Vec::new();
    let mut from = span.from.clone();
    for part in parts {
        if from < part.from {
            rest.push(Span { from: from.clone(), to: part.from.clone() });
        }
        if part.to.is_empty() {
            return rest;
        }
        from = from.max(part.to.clone());
    }
    if span.to.is_empty() || from < span.to {
        rest.push(Span { from, to: span.to.clone() });
    }
    rest
}

impl Ranges {
    pub(super) fn step(
        &mut self,
        now: Time,
        input: CatchUpInput,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<(), RowError> {
        let Some(mut work) = self.work.take() else { return Ok(()) };
        let mut outputs = Vec::new();
        let standing = Standing { contexts: &self.contexts, tail: &self.tail, purpose: &work.purpose, here };
        work.catch_up.step(now, input, &standing, &mut outputs);
        for output in outputs {
            match output {
                CatchUpOutput::Send { to, message } => out.push(Do::Send { to, message }),
                CatchUpOutput::Look { salt, bits } => {
                    let (tree, vector, table) = (MerkleTree::new(bits), VersionVector::new(), work.table());
                    let mark = self.tail.mark();
                    work.look_mark = mark;
                    let (peer, overtaken) = (work.source, false);
                    self.own_look =
                        Some(Look { salt, table, tree, mark, next: DigestScan::new(salt), vector, overtaken, peer });
                }
                CatchUpOutput::Equal { spans, vector } if work.is_catch_up() => {
                    self.cover_equal(spans, &vector, &mut work, here)?;
                }
                CatchUpOutput::Equal { .. } => {}
                CatchUpOutput::Install(records) => self.take_in(records, &mut work, here, out)?,
                // Checked below, because received records may still wait to be installed.
                CatchUpOutput::Done => {}
            }
        }
        if work.catch_up.is_done() && !work.disturbed.is_empty() {
            let disturbed = std::mem::take(&mut work.disturbed);
            work.catch_up.put_back(disturbed);
        } else if work.catch_up.is_done() && work.ahead.is_empty() {
            return self.finish(&work, here, out);
        }
        self.work = Some(work);
        Ok(())
    }

    /// Covers equal ranges with the sender's vector. A part is requested again if an entry that the sender had has
    /// touched it since the scan, or if a crash left it incomplete.
    pub(super) fn cover_equal(
        &mut self,
        spans: Vec<Span>,
        vector: &VersionVector,
        work: &mut Work,
        here: &mut Here<'_>,
    ) -> Result<(), RowError> {
        let touched = self.tail.touched(work.look_mark, vector);
        for span in spans {
            let mut parts = touched.as_ref().map_or_else(|| vec![span.clone()], |touched| touched.parts(&span));
            parts.extend(self.contexts.torn_in(&span));
            parts.sort_by(|one, other| one.from.cmp(&other.from));
            for rest in without(&span, &parts) {
                self.contexts.cover(here.rows, &rest, vector)?;
            }
            work.disturbed.extend(parts);
        }
        Ok(())
    }

    /// Installs received records, or keeps them until everything that they contain is applied here.
    pub(super) fn take_in(
        &mut self,
        records: Install,
        work: &mut Work,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<(), RowError> {
        if work.is_catch_up() || here.applied.covers_all(&records.vector) {
            return self.install(records, work, here, out);
        }
        if work.ahead_bytes + records.rows.len() > AHEAD_BYTES_MAX {
            work.catch_up.put_back(records.spans.into_iter().map(|(span, _)| span));
            return Ok(());
        }
        work.ahead_bytes += records.rows.len();
        work.ahead.push_back(records);
        Ok(())
    }

    pub(super) fn install_ahead(&mut self, here: &mut Here<'_>, out: &mut Vec<Do>) -> Result<(), RowError> {
        let Some(mut work) = self.work.take() else { return Ok(()) };
        let enough = work.ahead_bytes.saturating_sub(super::INSTALLED_BYTES_AT_ONCE);
        for _ in 0..INSTALLS_AT_ONCE {
            let ready = work.ahead.iter().position(|records| here.applied.covers_all(&records.vector));
            let Some(records) = ready.and_then(|at| work.ahead.remove(at)) else { break };
            if self.are_records_cold(&*here.rows, records.spans.iter().map(|(span, _)| span), &records.rows) {
                work.ahead.push_back(records);
                continue;
            }
            work.ahead_bytes -= records.rows.len();
            self.install(records, &mut work, here, out)?;
            if work.ahead_bytes < enough {
                break;
            }
        }
        self.work = Some(work);
        Ok(())
    }

    pub(super) fn install(
        &mut self,
        records: Install,
        work: &mut Work,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<(), RowError> {
        let Ok(sent) = SpanRows::decode(records.rows.clone()) else {
            out.push(Do::Refuse { from: records.from });
            work.catch_up.put_back(records.spans.into_iter().map(|(span, _)| span));
            return Ok(());
        };
        let (table, catches_up, alone) = (work.table(), work.is_catch_up(), self.alone.clone());
        let (mut offset, mut doubtful) = (0, Vec::new());
        let spans: Vec<&Span> = records.spans.iter().map(|(span, _)| span).collect();
        let touched = self.tail.touched_in(records.mark, &records.vector, &spans);
        for (span, places) in &records.spans {
            let same = sent.same_among(places, offset);
            offset += places.len();
            if touched.as_ref().is_none_or(|touched| same.iter().any(|place| touched.contains(place))) {
                // A cell that was equal at the time of the request may differ now.
                work.catch_up.put_back([span.clone()]);
                continue;
            }
            let (rows, vector) = (&sent, &records.vector);
            let shares = |key: &[u8]| (here.shares)(records.from, &table, key);
            let settles = |key: &[u8]| shares(key) && !(catches_up && alone.has(key));
            let incoming = Incoming { span, vector, rows, same: &same, settles: &settles };
            if records.merges {
                self.merge(here.rows, here.applied, &incoming, &mut doubtful)?;
            } else {
                self.replace_in(&records, &incoming, work, here, out)?;
            }
        }
        if records.merges {
            self.doubt(here.rows, doubtful);
            out.push(Do::Merged);
        }
        Ok(())
    }

    pub(super) fn replace_in(
        &mut self,
        records: &Install,
        incoming: &Incoming<'_>,
        work: &mut Work,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<(), RowError> {
        if work.is_catch_up() {
            if !self.replace(here.rows, records, incoming, &work.purpose)? {
                work.catch_up.put_back([incoming.span.clone()]);
            }
            return Ok(());
        }
        let mut rows = Noted::new(here.rows, work.purpose == Purpose::Compare);
        let in_time = self.replace(&mut rows, records, incoming, &work.purpose)?;
        let differed = rows.end()?;
        if !in_time {
            work.catch_up.put_back([incoming.span.clone()]);
        } else if !differed.is_empty() {
            out.push(Do::Differed(differed));
        }
        Ok(())
    }

    /// Replaces a range with received records. False if they are outdated: the range includes a write that the sender
    /// lacks, or the entries applied since the request cannot be replayed on top of them.
    pub(super) fn replace(
        &mut self,
        rows: &mut dyn Rows,
        records: &Install,
        incoming: &Incoming<'_>,
        purpose: &Purpose,
    ) -> Result<bool, RowError> {
        if !records.vector.covers_all(&self.contexts.most(incoming.span, &records.at_least)) {
            return Ok(false);
        }
        let Some(since) = self.tail.since(records.mark, &records.vector, incoming.span) else { return Ok(false) };
        install(rows, incoming, &since)?;
        if *purpose == Purpose::CatchUp {
            self.contexts.cover(rows, incoming.span, &records.vector)?;
        }
        Ok(true)
    }

    /// Installs a range of a full bundle, which no request has asked for. The last range ends the transfer.
    pub(crate) fn install_unasked(
        &mut self,
        incoming: &Incoming<'_>,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<(), RowError> {
        if incoming.vector.covers_all(&self.contexts.most(incoming.span, here.applied)) {
            install(here.rows, incoming, &[])?;
            self.contexts.cover(here.rows, incoming.span, incoming.vector)?;
        } else {
            let mut doubtful = Vec::new();
            self.merge(here.rows, here.applied, incoming, &mut doubtful)?;
            self.doubt(here.rows, doubtful);
            out.push(Do::Merged);
        }
        if incoming.span.to.is_empty() {
            let covered = self.contexts.least(&[Span::all()], here.applied);
            self.contexts.settle(here.rows, &covered)?;
            self.leave_to_journal(here.rows, &covered)?;
            self.took_over();
            out.push(Do::Caught(covered));
        }
        Ok(())
    }

    pub(super) fn finish(&mut self, work: &Work, here: &mut Here<'_>, out: &mut Vec<Do>) -> Result<(), RowError> {
        self.tail.release(self.tail.mark());
        match &work.purpose {
            Purpose::CatchUp => {}
            Purpose::Fill(table) => {
                out.push(Do::Filled { table: table.clone(), bytes: work.catch_up.progress().bytes });
                return Ok(());
            }
            Purpose::Compare => {
                out.push(Do::Compared { with: work.source });
                return Ok(());
            }
            Purpose::Mend(spans) => {
                out.push(Do::Mended { spans: spans.clone(), bytes: work.catch_up.progress().bytes });
                return Ok(());
            }
        }
        let covered = (here.counts)(self.contexts.least(&[Span::all()], here.applied));
        self.contexts.settle(here.rows, &covered)?;
        self.took_over();
        let old = here.rows.get(CATCH_UP_ROW)?;
        here.rows.replace(CATCH_UP_ROW.to_vec(), old.as_ref(), None);
        out.push(Do::Caught(covered));
        Ok(())
    }
}

/// Waiting answers that one tick installs, if they are small.
const INSTALLS_AT_ONCE: usize = 4;
