//! The sending side: answers peers that request hashes or records.

use bytes::Bytes;
use lc_crdt::{Contexts, FINGERPRINT_BYTES, Known, RowError, SpanLimits, SpanWriter};
use lc_repl::Time;
use lc_repl::ranges::{Job, RangeAnswer, RangeMessage, RangeRows};

use super::{CELLS_AT_ONCE, Do, Here, Ranges, Work};

/// How many requests are answered in a tick with this many client commands. No client can use the records meanwhile,
/// and reading and sending them takes processor time: one answer a tick is 25 MB/s, less than a tenth of the time, and
/// about a quarter of one processor.
pub(super) fn answers_beside(commands: u64) -> usize {
    (ANSWERS_AT_ONCE as u64 * COMMANDS_HALVING / COMMANDS_HALVING.saturating_add(commands)).max(1) as usize
}

/// Reads the requested records, up to where the range version changes. Adds the cells that it reads to `cells`.
fn read(job: &Job, contexts: &Contexts, here: &Here<'_>, cells: &mut usize) -> Result<RangeMessage, RowError> {
    let (to, ask) = (job.to, &job.ask);
    let mut rows = SpanWriter::default();
    let mut space = SpanLimits { bytes: ask.bytes_max as usize, cells: CELLS_AT_ONCE };
    let (mut whole, mut cut, mut offset, mut vector) = (0, Bytes::new(), 0, None);
    let wanted = |key: &[u8]| (here.shares)(to, &ask.table, key);
    for (span, prints) in &ask.spans {
        let (even, covered) = contexts.even(span, here.applied);
        if *vector.get_or_insert_with(|| covered.clone()) != covered {
            break;
        }
        let known = Known::new(prints);
        if let Some(place) = rows.read(&*here.rows, &even, (&known, ask.salt, offset), &wanted, &mut space)? {
            cut = place;
            break;
        }
        if even.to != span.to {
            cut = even.to;
            break;
        }
        offset += prints.len() / FINGERPRINT_BYTES;
        whole += 1;
    }
    *cells += CELLS_AT_ONCE - space.cells + whole as usize;
    let vector = vector.unwrap_or_else(|| here.applied.clone());
    let rows = RangeRows { vector, hlc: here.hlc, whole, cut, rows: rows.finish(), uncommitted: Bytes::new() };
    Ok(RangeMessage::Answer { id: ask.id, answer: RangeAnswer::Rows(rows) })
}

/// Answers of one tick of 10 ms: 16 of 256 KiB are 400 MB/s, if their cells are large.
pub(super) const ANSWERS_AT_ONCE: usize = 16;

/// A tick begins no further answer once it has read this many cells.
const CELLS_PER_TICK: usize = 10_000;

/// This many commands in a tick halve the number of answers: 200 a second.
pub(super) const COMMANDS_HALVING: u64 = 2;

impl Ranges {
    pub(crate) fn is_idle(&self) -> bool {
        self.work.is_none() && self.serving.is_idle() && self.tail.is_empty()
    }

    pub(super) fn answer(&mut self, now: Time, here: &mut Here<'_>, out: &mut Vec<Do>) -> Result<(), RowError> {
        let apart = self.serving.of_other_placements();
        out.extend(apart.into_iter().map(|(to, message)| Do::Send { to, message }));
        let (contexts, applied, apart) = (&self.contexts, here.applied, self.is_apart());
        let covered = |ask: &lc_repl::ranges::RangeAsk| {
            if apart {
                // Range versions overstate the state of tables that only this region stores. So only requests for one
                // of these tables can be answered.
                return self.alone.names(&ask.table) && applied.covers_all(&ask.at_least);
            }
            let (_, vector) =
                contexts.even(&ask.spans.first().map(|(span, _)| span.clone()).unwrap_or_default(), applied);
            let torn = !contexts.is_empty() && ask.spans.iter().any(|(span, _)| contexts.is_torn(span));
            let missing = ask.spans.iter().any(|(span, _)| here.missing.touches(span));
            vector.covers_all(&ask.at_least) && !torn && !missing
        };
        let (mut cold, mut cells) = (Vec::new(), 0);
        for _ in 0..answers_beside(self.commands) {
            if cells >= CELLS_PER_TICK {
                break;
            }
            let Some(job) = self.serving.next(now, &covered) else { break };
            let to = job.to;
            let nothing = Contexts::default();
            let contexts = if apart { &nothing } else { contexts };
            let (message, fetches) = lc_store::without_waiting(|| read(&job, contexts, here, &mut cells));
            let message = match message {
                _ if !fetches.is_empty() => {
                    // Answered with a later tick, once the rows have come from the bucket.
                    cold.push(job);
                    continue;
                }
                Ok(message) => message,
                // The peer eventually turns to another region.
                Err(error) => {
                    out.push(Do::Unreadable { to, why: error.to_string() });
                    continue;
                }
            };
            if let RangeMessage::Answer { answer: RangeAnswer::Rows(rows), .. } = &message {
                self.serving.sent(rows.rows.len());
            }
            out.push(Do::Send { to, message });
        }
        for Job { to, ask } in cold {
            self.serving.ask(now, to, ask);
        }
        let catching_up = self.work.as_ref().is_some_and(Work::is_catch_up) || self.unfinished.is_some();
        let late = self.serving.behind(now, applied, catching_up, &covered);
        out.extend(late.into_iter().map(|(to, message)| Do::Send { to, message }));
        Ok(())
    }
}
