//! The spans of traced commands, and of sampled writes on their way to every node's journal.
//!
//! All nodes sample the same writes and derive the same ids from a write's dot, so that their spans form one trace.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lc_core::Dot;
use lc_db::{Outcome, Tally};
use lc_journal::Position;
use lc_member::{Member, Traced};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::Node;

/// How commands are sampled, and where their spans go.
#[derive(Clone, Debug)]
pub struct TraceConfig {
    /// One in this many writes, and one in this many reads, is traced.
    pub one_in: u64,
    /// The queue of finished spans.
    pub spans: mpsc::Sender<Span>,
    /// Counts the spans for which the queue had no space.
    pub dropped: Arc<AtomicU64>,
}

impl TraceConfig {
    pub(super) fn send(&self, span: Span) {
        if self.spans.try_send(span).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// A finished span. It never contains a key or a value, so placement does not apply to it.
#[derive(Clone, PartialEq, Debug)]
pub struct Span {
    /// The id of its trace.
    pub trace_id: [u8; 16],
    /// Its own id.
    pub span_id: [u8; 8],
    /// The id of its parent.
    pub parent_id: Option<[u8; 8]>,
    /// The trace and span of the sampled write that this command made.
    pub link: Option<([u8; 16], [u8; 8])>,
    /// The command or the step.
    pub name: &'static str,
    /// Whether it covers a whole request.
    pub is_request: bool,
    /// Whether the request failed through no fault of the client.
    pub has_failed: bool,
    /// Unix time, ns.
    pub start_ns: u64,
    /// Unix time, ns.
    pub end_ns: u64,
    /// Details by name.
    pub attributes: Vec<(&'static str, String)>,
}

/// Followed writes that are not durable here yet.
#[derive(Default)]
pub(crate) struct Traces {
    waiting: Mutex<Vec<Step>>,
}

struct Step {
    write: Traced,
    /// When the request began that the write belongs to; `None`: another node executed it.
    asked: Option<Duration>,
    taken: Duration,
}

impl Node {
    /// Takes note of the followed writes that the member has just taken; `asked` tells when their request began, if it was one of this node.
    /// Returns the last of this node's own writes among them.
    pub(crate) fn note_traced(&self, member: &mut Member, asked: Option<Duration>) -> Option<Dot> {
        self.config.traces.as_ref()?;
        let (taken, traced) = (self.now(), member.take_traced());
        let own = self.config.node_id;
        let last_own = traced.iter().map(|write| write.dot).rfind(|dot| dot.replica.node().0 == own);
        let steps = traced.into_iter().map(|write| {
            let asked = (write.dot.replica.node().0 == own).then_some(asked.unwrap_or(taken));
            Step { write, asked, taken }
        });
        self.traces.waiting.lock().extend(steps);
        last_own
    }

    /// Sends the spans of a batch's traced commands. They all had their replies after `took`.
    pub(crate) fn trace_commands(&self, tally: &mut Tally, took: Duration, sampled_write: Option<Dot>) {
        let Some(config) = &self.config.traces else { return };
        let (traced, commands) = tally.take_traced();
        // In a pipeline it is not known which command made the write.
        let link =
            sampled_write.filter(|_| commands == 1).map(|dot| (trace_of(&self.config.cluster, dot), id_of(dot, 0)));
        let new_trace = || (u128::from(self.random_id()) << 64 | u128::from(self.random_id())).to_be_bytes();
        for command in traced {
            let mut attributes = vec![
                ("db.system.name", "lightcone".to_owned()),
                ("db.operation.name", command.name.to_uppercase()),
                ("lightcone.region", self.config.region.clone()),
                ("lightcone.node", self.config.node_id.to_string()),
            ];
            let table = command.prefix.map(|prefix| self.tables().of_prefix(&prefix).name.clone());
            attributes.extend(table.map(|name| ("db.collection.name", name)));
            attributes.extend(command.error.map(|code| ("db.response.status_code", code)));
            let end_ns = self.wall_ms() * 1_000_000;
            config.send(Span {
                trace_id: command.parent.map_or_else(new_trace, |parent| parent.trace_id),
                span_id: self.random_id().to_be_bytes(),
                parent_id: command.parent.map(|parent| parent.span_id),
                link,
                name: command.name,
                is_request: true,
                has_failed: command.outcome == Outcome::Failed,
                start_ns: end_ns.saturating_sub(took.as_nanos() as u64),
                end_ns,
                attributes,
            });
        }
    }

    /// The next number of SplitMix64, whose state is the node's seed.
    pub(crate) fn random_id(&self) -> u64 {
        let mix = |bits: u64, shift: u32, factor: u64| (bits ^ (bits >> shift)).wrapping_mul(factor);
        mix(mix(mix(self.seed(), 30, 0xbf58_476d_1ce4_e5b9), 27, 0x94d0_49bb_1331_11eb), 31, 1)
    }

    /// Sends the spans of followed writes that are durable by now.
    pub(crate) fn tell_traced(&self, durable: Position) {
        let Some(config) = &self.config.traces else { return };
        let (now, wall_ns) = (self.now(), self.wall_ms() * 1_000_000);
        let ago = |at: Duration| wall_ns.saturating_sub(now.saturating_sub(at).as_nanos() as u64);
        let mut waiting = self.traces.waiting.lock();
        for step in waiting.extract_if(.., |step| step.write.end <= durable) {
            let Traced { dot, hlc, bytes, .. } = step.write;
            let own = self.config.node_id;
            let root = id_of(dot, 0);
            let span = |name, number, parent_id: Option<[u8; 8]>, start| Span {
                trace_id: trace_of(&self.config.cluster, dot),
                span_id: id_of(dot, number),
                parent_id,
                link: None,
                name,
                is_request: parent_id.is_none(),
                has_failed: false,
                start_ns: ago(start),
                end_ns: wall_ns,
                attributes: vec![
                    ("lightcone.region", self.config.region.clone()),
                    ("lightcone.node", own.to_string()),
                    ("lightcone.write", dot.to_string()),
                    ("lightcone.write.bytes", bytes.to_string()),
                    ("lightcone.write.decided_ms", hlc.ms().to_string()),
                ],
            };
            let of_request = step.asked.map(|asked| span("write", 0, None, asked));
            let name = if step.asked.is_some() { "journal" } else { "replicate" };
            let of_journal = span(name, u64::from(own), Some(root), step.taken);
            of_request.into_iter().chain([of_journal]).for_each(|span| config.send(span));
        }
    }
}

fn trace_of(cluster: &str, dot: Dot) -> [u8; 16] {
    let bytes = |seed: u64| {
        let name = cluster.bytes().chain(dot.replica.0.to_le_bytes()).chain(dot.seq.to_le_bytes());
        name.fold(seed, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME)).to_be_bytes()
    };
    let mut id = [0; 16];
    id[..8].copy_from_slice(&bytes(FNV_OFFSET));
    id[8..].copy_from_slice(&bytes(!FNV_OFFSET));
    id
}

/// The id of a part: 0 is the request, others are the journals of nodes.
fn id_of(dot: Dot, part: u64) -> [u8; 8] {
    let numbers = [u64::from(dot.replica.0), dot.seq, part];
    let bytes = numbers.into_iter().flat_map(u64::to_le_bytes);
    bytes.fold(FNV_OFFSET, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME)).to_be_bytes()
}

/// FNV-1a, 64 bits.
const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;

#[cfg(test)]
mod tests {
    use lc_core::{Dot, ReplicaId};

    use super::{id_of, trace_of};

    #[test]
    fn every_region_gives_a_write_the_same_ids() {
        let dot = Dot::new(ReplicaId(3), 1000);
        assert_eq!(trace_of("shop", dot), trace_of("shop", dot));
        assert_ne!(trace_of("shop", dot), trace_of("other", dot));
        assert_ne!(trace_of("shop", dot), trace_of("shop", Dot::new(ReplicaId(3), 1001)));
        assert_ne!(id_of(dot, 0), id_of(dot, 1));
    }
}
