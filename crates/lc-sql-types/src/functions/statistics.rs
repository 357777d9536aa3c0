//! Variances, regressions and percentiles.

use super::{Accumulator, Body, Call, Definition, Sorted, aggregate, define, math, ok};
use crate::{Numeric, Result, Value};

const EXACT: &str = "(int2) numeric; (int4) numeric; (int8) numeric; (numeric) numeric";
const FLOAT: &str = "(float4) float8; (float8) float8";
const PAIR: &str = "(float8, float8) float8";

pub(super) const TABLE: &[Definition] = &[
    aggregate("var_pop", EXACT, || Box::<Variance>::default()),
    aggregate("var_samp variance", EXACT, || Box::new(Variance { sample: true, ..Variance::default() })),
    aggregate("stddev_pop", EXACT, || Box::new(Variance { root: true, ..Variance::default() })),
    aggregate("stddev_samp stddev", EXACT, || Box::new(Variance { sample: true, root: true, ..Variance::default() })),
    aggregate("var_pop", FLOAT, || moments(|m| ratio(m.xx, m.n))),
    aggregate("var_samp variance", FLOAT, || moments(|m| ratio(m.xx, m.n - 1.0))),
    aggregate("stddev_pop", FLOAT, || moments(|m| ratio(m.xx, m.n).map(f64::sqrt))),
    aggregate("stddev_samp stddev", FLOAT, || moments(|m| ratio(m.xx, m.n - 1.0).map(f64::sqrt))),
    aggregate("covar_pop", PAIR, || moments(|m| ratio(m.xy, m.n))),
    aggregate("covar_samp", PAIR, || moments(|m| ratio(m.xy, m.n - 1.0))),
    aggregate("corr", PAIR, || moments(|m| (m.xx != 0.0 && m.yy != 0.0).then(|| m.xy / (m.xx * m.yy).sqrt()))),
    aggregate("regr_avgx", PAIR, || moments(|m| ratio(m.x, m.n))),
    aggregate("regr_avgy", PAIR, || moments(|m| ratio(m.y, m.n))),
    aggregate("regr_sxx", PAIR, || moments(|m| Some(m.xx))),
    aggregate("regr_syy", PAIR, || moments(|m| Some(m.yy))),
    aggregate("regr_sxy", PAIR, || moments(|m| Some(m.xy))),
    aggregate("regr_slope", PAIR, || moments(|m| ratio(m.xy, m.xx))),
    aggregate("regr_intercept", PAIR, || moments(|m| ratio(m.y - ratio(m.x * m.xy, m.xx)?, m.n))),
    aggregate("regr_r2", PAIR, || {
        moments(|m| (m.xx != 0.0).then(|| if m.yy == 0.0 { 1.0 } else { m.xy * m.xy / (m.xx * m.yy) }))
    }),
    define("percentile_cont", PERCENTILE, Body::OrderedSet(|_, a, sorted| percentile(&a[0], sorted, continuous)))
        .over("float8 interval"),
    define(
        "percentile_disc",
        "(float8, $) $; (float8[], $) anyarray",
        Body::OrderedSet(|_, a, sorted| percentile(&a[0], sorted, discrete)),
    )
    .over("anyelement"),
    define("mode", "(anyelement) anyelement", Body::OrderedSet(|_, _, sorted| mode(sorted))),
];

const PERCENTILE: &str = "(float8, $) $; (float8[], $) $[]";

#[derive(Default)]
struct Variance {
    sample: bool,
    root: bool,
    count: i64,
    sum: Numeric,
    squares: Numeric,
}

impl Accumulator for Variance {
    fn add(&mut self, call: &Call, args: &[Value]) -> Result<()> {
        let x = math::numeric(call, args, 0)?;
        (self.count, self.sum, self.squares) = (self.count + 1, self.sum.plus(&x)?, self.squares.plus(&x.times(&x)?)?);
        Ok(())
    }

    fn finish(&self, _: &Call) -> Result<Value> {
        let (count, freedom) = (Numeric::from(self.count), self.count - i64::from(self.sample));
        let spread = count.times(&self.squares)?.minus(&self.sum.times(&self.sum)?)?;
        if freedom <= 0 || spread <= Numeric::ZERO {
            return ok((freedom > 0).then_some(Numeric::ZERO));
        }
        let variance = spread.divide(&count.times(&freedom.into())?)?;
        ok(if self.root { variance.sqrt_to(variance.scale())? } else { variance })
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Variance>() + self.sum.heap_bytes() + self.squares.heap_bytes()
    }
}

/// The count, the sums, and the sums of products of deviations, updated as by Youngs and Cramer (1971).
struct Moments {
    n: f64,
    x: f64,
    y: f64,
    xx: f64,
    yy: f64,
    xy: f64,
    result: fn(&Moments) -> Option<f64>,
}

fn moments(result: fn(&Moments) -> Option<f64>) -> Box<dyn Accumulator> {
    Box::new(Moments { n: 0.0, x: 0.0, y: 0.0, xx: 0.0, yy: 0.0, xy: 0.0, result })
}

fn ratio(dividend: f64, divisor: f64) -> Option<f64> {
    (divisor != 0.0).then(|| dividend / divisor)
}

impl Accumulator for Moments {
    fn add(&mut self, _: &Call, args: &[Value]) -> Result<()> {
        let (y, x) = (args[0].as_float()?, args[args.len() - 1].as_float()?);
        (self.n, self.x, self.y) = (self.n + 1.0, self.x + x, self.y + y);
        let (dx, dy, pairs) = (x * self.n - self.x, y * self.n - self.y, (self.n * (self.n - 1.0)).max(1.0));
        // The two forms round differently, and each agrees with PostgreSQL in the last digit.
        let share = |product: f64| if args.len() == 1 { product / pairs } else { product * pairs.recip() };
        (self.xx, self.yy, self.xy) = (self.xx + share(dx * dx), self.yy + share(dy * dy), self.xy + share(dx * dy));
        crate::cast::float(self.xx.max(self.yy), crate::Type::FLOAT8, !self.x.is_finite() || !self.y.is_finite(), true)
            .map(drop)
    }

    fn finish(&self, _: &Call) -> Result<Value> {
        ok((self.result)(self).filter(|_| self.n > 0.0))
    }
}

/// The first of the most frequent values.
fn mode(sorted: Sorted) -> Result<Value> {
    let (mut best, mut run) = ((Value::Null, 0), (Value::Null, 0));
    for value in (0..sorted.count).map(sorted.get) {
        let value = value?;
        run = if value == run.0 { (run.0, run.1 + 1) } else { (value, 1) };
        if run.1 > best.1 {
            best = run.clone();
        }
    }
    Ok(best.0)
}

fn percentile(fraction: &Value, sorted: Sorted, pick: fn(f64, Sorted) -> Result<Value>) -> Result<Value> {
    match fraction {
        Value::Float(fraction) if !(0.0..=1.0).contains(fraction) => {
            bail!(NUMERIC_VALUE_OUT_OF_RANGE, "percentile value {fraction} is not between 0 and 1")
        }
        _ if sorted.count == 0 || fraction.is_null() => Ok(Value::Null),
        Value::Array(fractions) => fractions.map(|fraction| percentile(&fraction, sorted, pick)),
        _ => pick(fraction.as_float()?, sorted),
    }
}

fn discrete(fraction: f64, sorted: Sorted) -> Result<Value> {
    (sorted.get)(((fraction * sorted.count as f64).ceil() as usize).saturating_sub(1))
}

fn continuous(fraction: f64, sorted: Sorted) -> Result<Value> {
    let place = fraction * (sorted.count - 1) as f64;
    match ((sorted.get)(place as usize)?, (sorted.get)(place.ceil() as usize)?) {
        (exact, _) if place.fract() == 0.0 => Ok(exact),
        (Value::Interval(low), Value::Interval(high)) => {
            ok(high.plus(low, -1)?.scaled(|part| part * place.fract())?.plus(low, 1)?)
        }
        (low, high) => ok(low.as_float()? + place.fract() * (high.as_float()? - low.as_float()?)),
    }
}
