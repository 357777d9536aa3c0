//! Calls, times and errors by command, for `INFO` and `LATENCY HISTOGRAM`.

use std::collections::BTreeMap;
use std::time::Duration;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use parking_lot::Mutex;

use super::Call;
use crate::arguments::{Args, is};
use crate::{Error, Reply};

#[derive(Default)]
pub(crate) struct Statistics {
    /// Each connection uses one stripe, so that threads seldom wait for each other.
    stripes: [Stripe; 8],
    errors: Mutex<BTreeMap<String, u64>>,
}

/// Aligned, so that no two stripes share a cache line.
#[derive(Default)]
#[repr(align(128))]
struct Stripe(Mutex<HashMap<(&'static str, &'static str), OfCommand, FixedState>>);

#[derive(Default)]
struct OfCommand {
    calls: u64,
    total_ns: u64,
    rejected: u64,
    failed: u64,
    /// The number of calls in each bucket; see [`bucket_of`].
    histogram: Vec<u64>,
}

impl Statistics {
    pub(super) fn count_call(
        &self,
        client: u64,
        name: (&'static str, &'static str),
        took: Duration,
        error: Option<&Error>,
    ) {
        let mut stripe = self.stripes[client as usize % self.stripes.len()].0.lock();
        let counts = stripe.entry(name).or_default();
        if error.is_some_and(Call::is_rejected_by) {
            counts.rejected += 1;
            return;
        }
        let took_ns = took.as_nanos() as u64;
        (counts.calls, counts.total_ns) = (counts.calls + 1, counts.total_ns.saturating_add(took_ns));
        counts.failed += u64::from(error.is_some());
        counts.add_to_bucket(bucket_of(took_ns.div_ceil(1000)), 1);
    }

    pub(super) fn count_error(&self, error: &Error) {
        let code =
            if let Error::Raised(line) = error { line.split(' ').next().unwrap_or_default() } else { error.code() };
        let mut errors = self.errors.lock();
        // A script can raise any text.
        let is_code =
            (1..=CODE_BYTES_MAX).contains(&code.len()) && code.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let code = if is_code && (errors.len() < CODES_MAX || errors.contains_key(code)) { code } else { "ERR" };
        *errors.entry(code.to_owned()).or_default() += 1;
    }

    pub(super) fn error_count(&self) -> u64 {
        self.errors.lock().values().sum()
    }

    pub(super) fn reset(&self) {
        self.stripes.iter().for_each(|stripe| stripe.0.lock().clear());
        self.errors.lock().clear();
    }

    /// A section of `INFO`; `None` if it is none of these.
    pub(crate) fn section(&self, name: &str) -> Option<String> {
        let (title, lines): (_, String) = match name {
            "commandstats" => ("Commandstats", self.by_command().iter().map(command_line).collect()),
            "latencystats" => ("Latencystats", self.by_command().iter().filter_map(latency_line).collect()),
            "errorstats" => {
                let line = |(code, count): (&String, &u64)| format!("errorstat_{code}:count={count}\r\n");
                ("Errorstats", self.errors.lock().iter().map(line).collect())
            }
            _ => return None,
        };
        Some(format!("# {title}\r\n{lines}"))
    }

    /// `LATENCY HISTOGRAM` of these commands, or of all if none is named.
    pub(crate) fn histograms(&self, names: Args<'_>) -> Reply {
        let is_named = |name: &str| {
            let container = name.split('|').next().unwrap_or_default();
            names.is_empty() || names.iter().any(|wanted| is(wanted, name) || is(wanted, container))
        };
        let wanted = self.by_command().into_iter().filter(|(name, counts)| counts.calls > 0 && is_named(name));
        Reply::Map(wanted.map(|(name, counts)| (Reply::bulk(name), counts.histogram_reply())).collect())
    }

    fn by_command(&self) -> BTreeMap<String, OfCommand> {
        let mut all: BTreeMap<String, OfCommand> = BTreeMap::new();
        for stripe in &self.stripes {
            for (&(name, subcommand), counts) in stripe.0.lock().iter() {
                // In `INFO`, a colon would end the field's name.
                let name = if subcommand.is_empty() { name.replace(':', "_") } else { format!("{name}|{subcommand}") };
                all.entry(name).or_default().add(counts);
            }
        }
        all
    }
}

impl OfCommand {
    fn add(&mut self, other: &OfCommand) {
        (self.calls, self.total_ns) = (self.calls + other.calls, self.total_ns.saturating_add(other.total_ns));
        (self.rejected, self.failed) = (self.rejected + other.rejected, self.failed + other.failed);
        other.histogram.iter().enumerate().for_each(|(bucket, calls)| self.add_to_bucket(bucket, *calls));
    }

    fn add_to_bucket(&mut self, bucket: usize, calls: u64) {
        if self.histogram.len() <= bucket {
            self.histogram.resize(bucket + 1, 0);
        }
        self.histogram[bucket] += calls;
    }

    /// Each bucket's upper bound in µs, with the number of calls up to it.
    fn cumulative(&self) -> impl Iterator<Item = (u64, u64)> {
        self.histogram.iter().enumerate().scan(0, |sum, (bucket, calls)| {
            *sum += calls;
            Some((bound_us(bucket), *sum))
        })
    }

    fn histogram_reply(&self) -> Reply {
        let (mut buckets, mut before) = (BTreeMap::new(), 0);
        for (bound_us, calls) in self.cumulative() {
            if std::mem::replace(&mut before, calls) < calls {
                buckets.insert(bound_us.next_power_of_two(), calls);
            }
        }
        let buckets =
            buckets.into_iter().map(|(bound_us, calls)| (Reply::Int(bound_us as i64), Reply::Int(calls as i64)));
        Reply::Map(vec![
            (Reply::bulk("calls"), Reply::Int(self.calls as i64)),
            (Reply::bulk("histogram_usec"), Reply::Map(buckets.collect())),
        ])
    }
}

fn command_line((name, counts): (&String, &OfCommand)) -> String {
    let OfCommand { calls, total_ns, rejected, failed, .. } = counts;
    let (total_us, mean_us) = (total_ns / 1000, *total_ns as f64 / 1000.0 / (*calls).max(1) as f64);
    format!(
        "cmdstat_{name}:calls={calls},usec={total_us},usec_per_call={mean_us:.2},rejected_calls={rejected},\
         failed_calls={failed}\r\n"
    )
}

fn latency_line((name, counts): (&String, &OfCommand)) -> Option<String> {
    let percentile = |per_mille: u64| counts.cumulative().find(|(_, calls)| calls * 1000 >= counts.calls * per_mille);
    let (p50, p99, p999) = (percentile(500)?.0, percentile(990)?.0, percentile(999)?.0);
    Some(format!("latency_percentiles_usec_{name}:p50={p50}.000,p99={p99}.000,p99.9={p999}.000\r\n"))
}

/// There are four buckets for each power of two, so a bucket's bound is at most 25% above its times.
fn bucket_of(took_us: u64) -> usize {
    let below = took_us.saturating_sub(1);
    let shift = below.max(4).ilog2() - 2;
    (4 * u64::from(shift) + (below >> shift)) as usize
}

fn bound_us(bucket: usize) -> u64 {
    let shift = (bucket / 4).saturating_sub(1);
    (bucket as u64 - 4 * shift as u64 + 1) << shift
}

/// Further codes count as `ERR`.
const CODES_MAX: usize = 128;
const CODE_BYTES_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::{bound_us, bucket_of};

    #[test]
    fn a_time_is_in_the_first_bucket_whose_bound_is_not_below_it() {
        for took_us in (1..5000).chain([1 << 40, u64::MAX / 1000]) {
            let bucket = bucket_of(took_us);
            assert!((took_us..=took_us + took_us / 4).contains(&bound_us(bucket)), "{took_us}");
            assert!(bucket == 0 || bound_us(bucket - 1) < took_us, "{took_us}");
        }
    }
}
