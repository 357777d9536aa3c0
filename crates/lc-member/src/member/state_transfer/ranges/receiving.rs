//! The receiving side: sends requests to peers, and installs their records.

use lc_core::{Span, VersionVector};
use lc_crdt::{DigestScan, Incoming, RowError, Rows, SpanRows, install};
use lc_repl::Time;
use lc_repl::ranges::{CatchUpInput, CatchUpOutput, Install, MerkleTree};

use super::installing::Unfinished;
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
                    let (tree, vector, table) = (MerkleTree::new(bits), VersionVector::new(), work.purpose.table());
                    let mark = self.tail.mark();
                    work.look_mark = mark;
                    let (peer, overtaken) = (work.source, false);
                    self.own_look =
                        Some(Look { salt, table, tree, mark, next: DigestScan::new(salt), vector, overtaken, peer });
                }
                CatchUpOutput::Equal { spans, vector } if work.is_catch_up() => {
                    work.unfinished.push_back(Unfinished::equal(spans, vector, work.look_mark));
                }
                CatchUpOutput::Equal { .. } => {}
                CatchUpOutput::Install(records) => Ranges::take_in(records, &mut work, here.applied, out),
                // Checked below, because received records may still wait to be installed.
                CatchUpOutput::Done => {}
            }
        }
        self.install_slice(&mut work, here, out)?;
        if work.catch_up.is_done() && !work.disturbed.is_empty() {
            let disturbed = std::mem::take(&mut work.disturbed);
            work.catch_up.put_back(disturbed);
        } else if work.catch_up.is_done() && work.ahead.is_empty() && work.unfinished.is_empty() {
            return self.finish(&work, here, out);
        }
        self.work = Some(work);
        Ok(())
    }

    /// Queues received records for installation, or keeps them until everything that they contain is applied here.
    fn take_in(records: Install, work: &mut Work, applied: &VersionVector, out: &mut Vec<Do>) {
        if work.is_catch_up() || applied.covers_all(&records.vector) {
            work.begin_installing(records, out);
        } else if work.ahead_bytes + records.rows.len() > AHEAD_BYTES_MAX {
            work.catch_up.put_back(records.spans.into_iter().map(|(span, _)| span));
        } else {
            work.ahead_bytes += records.rows.len();
            work.ahead.push_back(records);
        }
    }

    /// Queues some of the kept records for installation, if everything that they contain is applied by now.
    pub(super) fn take_ahead(&mut self, here: &Here<'_>, out: &mut Vec<Do>) {
        let Some(mut work) = self.work.take_if(|work| work.unfinished.len() < INSTALLS_AT_ONCE) else { return };
        for _ in 0..INSTALLS_AT_ONCE {
            let ready = work.ahead.iter().position(|records| here.applied.covers_all(&records.vector));
            let Some(records) = ready.and_then(|at| work.ahead.remove(at)) else { break };
            if self.are_records_cold(&*here.rows, records.spans.iter().map(|(span, _)| span), &records.rows) {
                work.ahead.push_back(records);
                continue;
            }
            work.ahead_bytes -= records.rows.len();
            work.begin_installing(records, out);
        }
        self.work = Some(work);
    }

    /// Like [`Ranges::replace`], and reports the keys that differed unless this is a catch-up.
    pub(super) fn replace_in(
        &mut self,
        records: &Install,
        incoming: &Incoming<'_>,
        purpose: &Purpose,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<bool, RowError> {
        if *purpose == Purpose::CatchUp {
            return self.replace(here.rows, records, incoming, purpose);
        }
        let mut rows = Noted::new(here.rows, *purpose == Purpose::Compare);
        let is_replaced = self.replace(&mut rows, records, incoming, purpose)?;
        let differed = rows.end()?;
        if is_replaced && !differed.is_empty() {
            out.push(Do::Differed(differed));
        }
        Ok(is_replaced)
    }

    /// Replaces a range with received records. False if they are outdated: the range includes a write that the sender
    /// lacks, or the entries applied since the request cannot be replayed on top of them.
    fn replace(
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
            Purpose::RepairDisk(spans) => {
                out.push(Do::DiskRepaired { spans: spans.clone(), bytes: work.catch_up.progress().bytes });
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

impl Work {
    fn begin_installing(&mut self, records: Install, out: &mut Vec<Do>) {
        let Ok(sent) = SpanRows::decode(records.rows.clone()) else {
            out.push(Do::Refuse { from: records.from });
            return self.catch_up.put_back(records.spans.into_iter().map(|(span, _)| span));
        };
        self.unfinished.push_back(Unfinished::records(records, sent));
    }
}

/// Kept answers that one tick queues for installation.
const INSTALLS_AT_ONCE: usize = 4;
