//! The distribution of one column's values, in the terms of `pg_stats`.

use lc_sql_types::Value;

use super::sample::Column;

const COMMON_MAX: usize = 100;
const BUCKETS_MAX: usize = 100;

/// Each share is one of all rows.
pub(crate) struct Distribution {
    pub nulls: f64,
    /// Without NULL.
    pub distinct: f64,
    pub rows: f64,
    pub average_bytes: usize,
    /// The most common values with their shares, in the order of the values.
    pub common: Vec<(Value, f64)>,
    /// Divide the other values into buckets with equally many rows.
    pub bounds: Vec<Value>,
    /// The share of those values.
    others: f64,
}

fn as_number(value: &Value) -> Option<f64> {
    match value {
        Value::Int(number) | Value::Time(number) | Value::Timestamp(number) => Some(*number as f64),
        Value::Date(days) => Some(f64::from(*days)),
        Value::Float(number) => Some(*number),
        Value::Numeric(number) => Some(number.to_f64()),
        _ => None,
    }
}

impl Distribution {
    pub(super) fn new(mut sample: Column, rows: f64) -> Distribution {
        let (present, share) = (sample.rows - sample.nulls, |count: usize| count as f64 / sample.rows as f64);
        let (large, rows) = (present - sample.values.len(), rows.max(sample.rows as f64));
        sample.values.sort();
        let mut groups = Vec::from_iter(sample.values.chunk_by(|a, b| a == b));
        // The estimator of Haas and Stokes: the values that were seen once suggest how many were not seen.
        let singles = (large + groups.iter().filter(|group| group.len() == 1).count()) as f64;
        let (seen, size) = ((large + groups.len()) as f64, present as f64);
        let distinct = (size * seen / (size - singles + singles * sample.rows as f64 / rows)).max(1.0);
        // A value is common if chance does not explain its count, or if the sample seems to have all values.
        let average = size / distinct;
        let least =
            if singles == 0.0 && groups.len() <= COMMON_MAX { 0.0 } else { average + 4.0 * average.sqrt() + 2.0 };
        groups.sort_by_key(|group| usize::MAX - group.len());
        let count = groups.iter().take(COMMON_MAX).take_while(|group| group.len() as f64 > least).count();
        let mut common = Vec::from_iter(groups.drain(..count).map(|group| (group[0].clone(), share(group.len()))));
        common.sort_by(|a, b| a.0.cmp(&b.0));
        groups.sort();
        let (buckets, rest) = (groups.len().saturating_sub(1).clamp(1, BUCKETS_MAX), groups.concat());
        let bounds = (0..=buckets)
            .filter(|_| !rest.is_empty())
            .map(|at| rest[at * (rest.len() - 1) / buckets].clone())
            .collect();
        let (nulls, others, average_bytes) =
            (share(sample.nulls), share(rest.len() + large), sample.stored_bytes / present.max(1));
        Distribution { nulls, distinct, rows, average_bytes, common, bounds, others }
    }

    pub fn share_equal(&self, value: &Value) -> f64 {
        match self.common.binary_search_by(|(common, _)| common.cmp(value)) {
            Ok(at) => self.common[at].1,
            Err(_) if value.is_null() => 0.0,
            Err(_) => self.others / (self.distinct - self.common.len() as f64).max(1.0),
        }
    }

    pub fn share_below(&self, limit: &Value, or_equal: bool) -> f64 {
        let is_below = |value: &Value| if or_equal { value <= limit } else { value < limit };
        let common: f64 = self.common.iter().take_while(|(value, _)| is_below(value)).map(|(_, share)| share).sum();
        let position = match self.bounds.partition_point(is_below) {
            _ if self.bounds.is_empty() => 0.5,
            0 => 0.0,
            above if above == self.bounds.len() => 1.0,
            above => {
                let numbers = [&self.bounds[above - 1], limit, &self.bounds[above]].map(as_number);
                let within =
                    if let [Some(low), Some(at), Some(high)] = numbers { (at - low) / (high - low) } else { 0.5 };
                ((above - 1) as f64 + if within.is_nan() { 0.5 } else { within }) / (self.bounds.len() - 1) as f64
            }
        };
        common + self.others * position
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let values = self.common.iter().map(|(value, _)| value).chain(&self.bounds);
        size_of::<Distribution>() + values.map(Value::memory_bytes).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::{Column, Distribution, Value};

    fn of(value: impl Fn(i64) -> Option<i64>, rows: f64) -> Distribution {
        let values = Vec::from_iter((0..1000).filter_map(value).map(Value::Int));
        Distribution::new(Column { rows: 1000, nulls: 1000 - values.len(), values, stored_bytes: 0 }, rows)
    }

    #[test]
    fn a_frequent_value_stands_out_from_unique_ones() {
        let skewed = of(|at| (at % 4 > 0).then_some(if at % 2 == 1 { 0 } else { at }), 1e6);
        assert_eq!((skewed.nulls, &skewed.common[..]), (0.25, &[(Value::Int(0), 0.5)][..]));
        assert!(skewed.share_equal(&Value::Int(2)) < 0.001);
        assert!((skewed.share_below(&Value::Int(500), false) - 0.625).abs() < 0.01);
        assert_eq!([false, true].map(|or_equal| skewed.share_below(&Value::Int(0), or_equal)), [0.0, 0.5]);
    }

    #[test]
    fn the_distinct_values_grow_with_the_table_only_if_the_sample_has_rare_ones() {
        assert_eq!(of(Some, 1e6).distinct.round(), 1e6);
        assert_eq!(of(|at| Some(at % 7), 1e6).distinct, 7.0);
        assert_eq!(of(|_| None, 1e6).share_equal(&Value::Int(1)), 0.0);
    }
}
