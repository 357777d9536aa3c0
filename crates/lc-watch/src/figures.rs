//! The last 24 hours of a node's figures, a row for each minute, in a file of fixed size.
//!
//! ```text
//! minute  4 bytes   since 1970
//! check   4 bytes   FNV-1a over the rest of the row and the minute
//! values  31 x 4    bytes; f32, NaN: unknown. Those of FIGURES come first
//! nodes   32 x 4    bytes; f32, 1024 x id + id: the nodes of two lag columns. NaN or id 0: column N is of node N
//! lag     63 x 4    bytes; f32, seconds
//! ```
//!
//! All numbers are little-endian. A minute has its place by its number modulo 1,440, so that a new row replaces the one of the day before. A row that was
//! half written has a wrong check, and counts as missing.

use crate::reading::Reading;

/// A figure that is kept.
pub struct Figure {
    /// Its name, unit last.
    pub name: &'static str,
    /// Its unit.
    pub unit: &'static str,
    of: fn(&Reading, &Reading, f64) -> Option<f64>,
}

/// Every figure of the node itself, in the order of its columns: new ones come last.
pub const FIGURES: &[Figure] = &[
    Figure {
        name: "commands_per_second",
        unit: "1/s",
        of: |before, now, s| Some(now.commands.saturating_sub(before.commands) as f64 / s),
    },
    Figure {
        name: "writes_per_second",
        unit: "1/s",
        of: |before, now, s| Some(now.writes.saturating_sub(before.writes) as f64 / s),
    },
    Figure {
        name: "writes_failed_per_second",
        unit: "1/s",
        of: |before, now, s| Some(now.writes_failed.saturating_sub(before.writes_failed) as f64 / s),
    },
    Figure {
        name: "conflicts_per_second",
        unit: "1/s",
        of: |before, now, s| Some(now.conflicts.saturating_sub(before.conflicts) as f64 / s),
    },
    Figure {
        name: "wan_sent_bytes_per_second",
        unit: "B/s",
        of: |before, now, s| Some(now.wan_sent_bytes.saturating_sub(before.wan_sent_bytes) as f64 / s),
    },
    Figure { name: "keys", unit: "", of: |_, now, _| Some(now.keys as f64) },
    Figure { name: "clients", unit: "", of: |_, now, _| Some(now.clients as f64) },
    Figure { name: "resident_bytes", unit: "B", of: |_, now, _| Some(now.resident_bytes? as f64) },
    Figure { name: "disk_free_bytes", unit: "B", of: |_, now, _| Some(now.disk_free_bytes? as f64) },
    Figure { name: "latency_p50_seconds", unit: "s", of: |before, now, _| latency_s(before, now, 0.5) },
    Figure { name: "latency_p99_seconds", unit: "s", of: |before, now, _| latency_s(before, now, 0.99) },
];

/// A quantile of the latencies between two readings, interpolated within its bucket; `None` without commands.
fn latency_s(before: &Reading, now: &Reading, quantile: f64) -> Option<f64> {
    let earlier = |at: usize| before.latency_buckets.get(at).map_or(0, |(_, count)| *count);
    let buckets = now.latency_buckets.iter().enumerate();
    let buckets = buckets.map(|(at, (bound, count))| (*bound, count.saturating_sub(earlier(at)) as f64));
    let rank = buckets.clone().next_back().map(|(_, all)| all * quantile).filter(|rank| *rank > 0.0)?;
    let (mut lower, mut below) = (0.0, 0.0);
    for (bound, count) in buckets.filter(|(bound, _)| bound.is_finite()) {
        if count >= rank {
            return Some(lower + (bound - lower) * (rank - below) / (count - below));
        }
        (lower, below) = (bound, count);
    }
    Some(lower)
}

/// The rows of the last 24 hours.
pub struct Figures {
    rows: Vec<Row>,
}

#[derive(Clone)]
struct Row {
    minute: u32,
    values: [f32; VALUES],
}

impl Figures {
    /// Reads a file's bytes; what is missing or damaged counts as unknown.
    pub fn read(bytes: &[u8]) -> Figures {
        let mut figures = Figures { rows: vec![Row { minute: 0, values: [f32::NAN; VALUES] }; MINUTES] };
        for (place, bytes) in bytes.as_chunks::<ROW_BYTES>().0.iter().take(MINUTES).enumerate() {
            if let Some(row) = Row::decode(bytes).filter(|row| row.minute as usize % MINUTES == place) {
                figures.rows[place] = row;
            }
        }
        figures
    }

    /// Notes the minute that ends with `now` and began with `before`; returns the row's bytes and their place in the file.
    pub fn put(&mut self, before: &Reading, now: &Reading) -> (u64, [u8; ROW_BYTES]) {
        let seconds = (now.now_ms.saturating_sub(before.now_ms) as f64 / 1000.0).max(1.0);
        let mut values = [f32::NAN; VALUES];
        for (value, figure) in values.iter_mut().zip(FIGURES) {
            *value = (figure.of)(before, now, seconds).map_or(f32::NAN, |value| value as f32);
        }
        // A node with a higher id borrows the column of an id that is not in use.
        let mut free = (0..NODES).filter(|column| now.peers.iter().all(|peer| usize::from(peer.node) != column + 1));
        for peer in &now.peers {
            let own = usize::from(peer.node).checked_sub(1).filter(|column| *column < NODES);
            let Some(column) = own.or_else(|| free.next()) else { continue };
            values[NODES + column] = peer.lag_ms.map_or(f32::NAN, |ms| ms as f32 / 1000.0);
            if own.is_none() {
                let pair = &mut values[FIRST_PAIR + column / 2];
                *pair = (*pair as u32 | u32::from(peer.node) << (column % 2 * ID_BITS)) as f32;
            }
        }
        let row = Row { minute: (now.now_ms / MINUTE_MS) as u32, values };
        let place = row.minute as usize % MINUTES;
        let bytes = row.encode();
        self.rows[place] = row;
        ((place * ROW_BYTES) as u64, bytes)
    }

    /// The values of a figure in the last 24 hours up to `now_ms`, the oldest first.
    pub fn values(&self, figure: usize, now_ms: u64) -> Vec<Option<f64>> {
        self.column(|_| Some(figure), now_ms)
    }

    /// By how many seconds the writes of a node were late.
    pub fn lag_s(&self, node: u16, now_ms: u64) -> Vec<Option<f64>> {
        self.column(|row| (0..NODES).find(|column| row.node_of(*column) == node).map(|at| NODES + at), now_ms)
    }

    fn column(&self, column: impl Fn(&Row) -> Option<usize>, now_ms: u64) -> Vec<Option<f64>> {
        let last = (now_ms / MINUTE_MS) as u32;
        let minutes = (last.saturating_sub(MINUTES as u32 - 1))..=last;
        let value = |minute: u32| {
            let row = &self.rows[minute as usize % MINUTES];
            let value = *row.values.get(column(row)?).filter(|_| row.minute == minute)?;
            (!value.is_nan()).then_some(f64::from(value))
        };
        minutes.map(value).collect()
    }
}

impl Row {
    /// The node of a lag column.
    fn node_of(&self, column: usize) -> u16 {
        // NaN becomes 0.
        match (self.values[FIRST_PAIR + column / 2] as u32 >> (column % 2 * ID_BITS)) % (1 << ID_BITS) {
            0 => column as u16 + 1,
            node => node as u16,
        }
    }

    fn encode(&self) -> [u8; ROW_BYTES] {
        let mut bytes = [0; ROW_BYTES];
        bytes[..4].copy_from_slice(&self.minute.to_le_bytes());
        for (place, value) in bytes[8..].as_chunks_mut::<4>().0.iter_mut().zip(&self.values) {
            *place = value.to_le_bytes();
        }
        let check = check(&bytes);
        bytes[4..8].copy_from_slice(&check.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Row> {
        let word = |at: usize| Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
        if word(4)? != check(bytes) {
            return None;
        }
        let mut values = [f32::NAN; VALUES];
        for (at, value) in values.iter_mut().enumerate() {
            *value = f32::from_bits(word(8 + 4 * at)?);
        }
        Some(Row { minute: word(0)?, values })
    }
}

/// FNV-1a over a row without its check.
fn check(row: &[u8]) -> u32 {
    let bytes = row[..4].iter().chain(&row[8..]);
    bytes.fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

/// Bytes of a minute.
pub const ROW_BYTES: usize = 8 + 4 * VALUES;
/// Bytes of a whole day.
pub const FILE_BYTES: usize = MINUTES * ROW_BYTES;
const MINUTES: usize = 24 * 60;
const MINUTE_MS: u64 = 60_000;
/// The most peers whose lag is kept.
const NODES: usize = 63;
const FIRST_PAIR: usize = NODES - NODES.div_ceil(2);
const ID_BITS: usize = 10;
const _: () = assert!(FIGURES.len() <= FIRST_PAIR);
const VALUES: usize = 2 * NODES;

#[cfg(test)]
mod tests {
    use super::{FILE_BYTES, Figures, ROW_BYTES};
    use crate::reading::{Peer, Reading};

    fn reading(minute: u64, commands: u64) -> Reading {
        let peer = Peer { node: 63, region: "oslo".to_owned(), is_up: true, lag_ms: Some(1500), ..Peer::default() };
        Reading { now_ms: minute * 60_000, commands, keys: 7, peers: vec![peer], ..Reading::default() }
    }

    #[test]
    fn nodes_with_high_ids_have_their_own_lag() {
        let peer = |node: u16| Peer { node, lag_ms: Some(1000 * u64::from(node)), ..Peer::default() };
        let now = Reading { peers: [1, 65, 129, 1023].map(peer).into(), ..reading(2000, 0) };
        let mut figures = Figures::read(&[]);
        figures.put(&reading(1999, 0), &now);
        let lags = [1, 2, 65, 129, 1023].map(|node| figures.lag_s(node, now.now_ms)[1439]);
        assert_eq!(lags, [Some(1.0), None, Some(65.0), Some(129.0), Some(1023.0)]);
    }

    #[test]
    fn a_latency_quantile_covers_only_the_commands_between_two_readings() {
        let reading = |counts: [u64; 3]| Reading {
            latency_buckets: [1.0, 3.0, f64::INFINITY].into_iter().zip(counts).collect(),
            ..Reading::default()
        };
        let (before, now) = (reading([1000, 1000, 1000]), reading([1000, 1080, 1100]));
        assert_eq!([0.4, 0.99].map(|quantile| super::latency_s(&before, &now, quantile)), [Some(2.0), Some(3.0)]);
        assert_eq!(super::latency_s(&now, &now, 0.5), None);
        assert_eq!(super::latency_s(&Reading::default(), &before, 0.5), Some(0.5));
    }

    #[test]
    fn a_day_is_kept_and_read_again_without_what_was_half_written() {
        let (mut figures, mut file) = (Figures::read(&[]), vec![0; FILE_BYTES]);
        for minute in 10_000..12_000 {
            let (at, bytes) = figures.put(&reading(minute - 1, minute * 60 - 60), &reading(minute, minute * 60));
            file[at as usize..][..ROW_BYTES].copy_from_slice(&bytes);
        }
        let now_ms = 11_999 * 60_000;
        let again = Figures::read(&file);
        for figures in [&figures, &again] {
            let rates = figures.values(0, now_ms);
            assert!(rates.len() == 1440 && rates.iter().all(|rate| *rate == Some(1.0)), "{rates:?}");
            assert_eq!((figures.values(7, now_ms)[0], figures.lag_s(63, now_ms)[9]), (None, Some(1.5)));
        }
        file[11_999 % 1440 * ROW_BYTES + 20] ^= 1;
        let damaged = Figures::read(&file);
        assert_eq!((damaged.values(5, now_ms)[1439], damaged.values(5, now_ms)[1438]), (None, Some(7.0)));
        // After an hour without the node there is an hour without values.
        let later = damaged.values(5, now_ms + 3_600_000);
        assert!(later[1379].is_none() && later[1378].is_some() && later[1439].is_none());
    }
}
