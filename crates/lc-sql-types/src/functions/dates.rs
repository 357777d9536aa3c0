//! The operators and functions of dates, times and intervals.

use super::math::divisor;
use super::{Call, Definition, int_or, ok, scalar};
use crate::time::{self, Civil, DAY, HOUR, MINUTE, SECOND, UNIX_EPOCH, fields, template};
use crate::{Interval, Moment, Numeric, Result, TimeTz, Type, Value, Zone};

pub(super) const TABLE: &[Definition] = &[
    scalar("+", "(date, int4) date; (date, $) timestamp; (date, timetz) timestamptz", |c, a| add(c, &a[0], &a[1]))
        .over("interval time"),
    scalar("+", "(int4, date) date; ($, date) timestamp; (timetz, date) timestamptz", |c, a| add(c, &a[1], &a[0]))
        .over("interval time"),
    scalar("+", "($, interval) $", |c, a| add(c, &a[0], &a[1])).over("time timetz timestamp interval"),
    scalar("+", "(interval, $) $", |c, a| add(c, &a[1], &a[0])).over("time timetz timestamp"),
    scalar("+", "(timestamptz, interval) timestamptz", |c, a| add(c, &a[0], &a[1])).stable(),
    scalar("+", "(interval, timestamptz) timestamptz", |c, a| add(c, &a[1], &a[0])).stable(),
    scalar("-", "($, interval) $; (date, interval) timestamp", subtract).over("time timetz timestamp interval"),
    scalar("-", "(timestamptz, interval) timestamptz", subtract).stable(),
    scalar("-", "(date, int4) date; (date, date) int4; ($, $) interval", subtract).over("time timestamp timestamptz"),
    scalar("-", "(interval) interval", |_, a| ok(a[0].as_interval()?.negated()?)),
    scalar("*", "(interval, float8) interval", |_, a| multiply(&a[0], a[1].as_float()?)),
    scalar("*", "(float8, interval) interval", |_, a| multiply(&a[1], a[0].as_float()?)),
    scalar("/", "(interval, float8) interval", |_, a| {
        divisor(a[1].as_float()?).and_then(|by| ok(a[0].as_interval()?.scaled(|part| part / by)?))
    }),
    scalar("justify_hours", "(interval) interval", |_, a| ok(a[0].as_interval()?.justify_hours()?)),
    scalar("justify_days", "(interval) interval", |_, a| ok(a[0].as_interval()?.justify_days()?)),
    scalar("justify_interval", "(interval) interval", |_, a| ok(a[0].as_interval()?.justify()?)),
    scalar("age", "($, $) interval", |c, a| ok(Interval::age(local(c, &a[0])?, local(c, &a[1])?)?)).over(TIMESTAMPS),
    scalar("age", "($) interval", |c, a| ok(Interval::age(time::today(c.env) * DAY, local(c, &a[0])?)?))
        .over(TIMESTAMPS)
        .stable(),
    scalar("overlaps", "($, $, $, $) bool", overlaps).over("time timetz timestamp timestamptz").takes_nulls(),
    scalar("overlaps", "($, interval, $, interval) bool; ($, $, $, interval) bool; ($, interval, $, $) bool", overlaps)
        .over("time timestamp timestamptz")
        .takes_nulls()
        .stable(),
    scalar("isfinite", "(date) bool", |_, a| ok(time::is_finite_date(a[0].as_date()?))),
    scalar("isfinite", "($) bool", |_, a| ok(time::is_finite(a[0].as_micros()?))).over(TIMESTAMPS),
    scalar("isfinite", "(interval) bool", |_, _| ok(true)),
    // The present.
    scalar("now transaction_timestamp", "() timestamptz", current).stable(),
    scalar("current_timestamp", "(int4?) timestamptz", current).stable(),
    scalar("localtimestamp", "(int4?) timestamp", current).stable(),
    scalar("current_date", "() date", current).stable(),
    scalar("current_time", "(int4?) timetz", current).stable(),
    scalar("localtime", "(int4?) time", current).stable(),
    scalar("statement_timestamp", "() timestamptz", |c, _| ok(read_clock(c, Moment::Statement))).stable(),
    scalar("clock_timestamp", "() timestamptz", |c, _| ok(read_clock(c, Moment::Clock))).volatile(),
    scalar("timeofday", "() text", |c, _| {
        ok(template::format(&read_clock(c, Moment::Clock), Some(c.env.time_zone()), "Dy Mon DD HH24:MI:SS.US YYYY TZ")?)
    })
    .volatile(),
    // Fields and zones.
    scalar("extract", "(text, $) numeric", |c, a| ok(extract(c, a)?)).over("date time timetz timestamp interval"),
    scalar("extract", "(text, timestamptz) numeric", |c, a| ok(extract(c, a)?)).stable(),
    scalar("date_part", "(text, $) float8", date_part).over("date time timetz timestamp interval"),
    scalar("date_part", "(text, timestamptz) float8", date_part).stable(),
    scalar("date_trunc", "(text, $) $", date_trunc).over("timestamp interval"),
    scalar("date_trunc", "(text, timestamptz, text?) timestamptz", date_trunc).stable(),
    scalar("date_bin", "(interval, $, $) $", date_bin).over(TIMESTAMPS),
    scalar("timezone", "($, timestamp) timestamptz; ($, timestamptz) timestamp", at_time_zone).over("text interval"),
    scalar("timezone", "($, timetz) timetz", at_time_zone).over("text interval").stable(),
    // Construction and templates.
    scalar("make_date", "(int4, int4, int4) date", |_, a| time::date(make_days(a)?).map(Value::Date)),
    scalar("make_time", "(int4, int4, float8) time", |_, a| make_time(a).map(Value::Time)),
    scalar("make_timestamp", "(int4, int4, int4, int4, int4, float8) timestamp", make_timestamp),
    scalar("make_timestamptz", "(int4, int4, int4, int4, int4, float8, text?) timestamptz", make_timestamp).stable(),
    scalar("make_interval", "(int4?, int4?, int4?, int4?, int4?, int4?, float8?) interval", make_interval),
    scalar("to_timestamp", "(float8) timestamptz", |_, a| match a[0].as_float()? + (UNIX_EPOCH / SECOND) as f64 {
        seconds if seconds.is_infinite() => Ok(Value::Timestamp(seconds as i64)),
        seconds => time::timestamp(0, micros(seconds)?).map(Value::Timestamp),
    }),
    scalar("to_timestamp", "(text, text) timestamptz", |c, a| {
        let (days, time, zone) = template::parse(a[0].as_str()?, a[1].as_str()?)?;
        zone.unwrap_or_else(|| c.env.time_zone()).to_instant(time::timestamp(days, time)?).map(Value::Timestamp)
    })
    .stable(),
    scalar("to_date", "(text, text) date", |_, a| {
        time::date(template::parse(a[0].as_str()?, a[1].as_str()?)?.0).map(Value::Date)
    })
    .stable(),
    scalar("to_char", "($, text) text", |_, a| ok(template::format(&a[0], None, a[1].as_str()?)?))
        .over("timestamp interval")
        .stable(),
    scalar("to_char", "(timestamptz, text) text", |c, a| {
        ok(template::format(&a[0], Some(c.env.time_zone()), a[1].as_str()?)?)
    })
    .stable(),
];

const TIMESTAMPS: &str = "timestamp timestamptz";

/// The session's zone if the call involves a `timestamptz`, and otherwise one that changes nothing.
pub(super) fn zone(call: &Call) -> Zone {
    if call.result == Type::TIMESTAMPTZ || call.types.contains(&Type::TIMESTAMPTZ) {
        call.env.time_zone()
    } else {
        Zone::utc()
    }
}

fn local(call: &Call, timestamp: &Value) -> Result<i64> {
    Ok(zone(call).to_local(timestamp.as_micros()?))
}

fn add(call: &Call, base: &Value, step: &Value) -> Result<Value> {
    let (interval, zone) = match (base, step) {
        (Value::Date(date), Value::Int(days)) if time::is_finite_date(*date) => {
            return time::date(i64::from(*date) + days).map(Value::Date);
        }
        (Value::Null, _) | (_, Value::Int(_)) => return Ok(base.clone()),
        (_, Value::Time(micros)) => (Interval::from_micros(*micros), Zone::utc()),
        (_, Value::TimeTz(time)) => (Interval::from_micros(time.sort_key().0), Zone::utc()),
        _ => (step.as_interval()?, zone(call)),
    };
    let wrap = |micros: i64| (micros + interval.micros % DAY).rem_euclid(DAY);
    Ok(match *base {
        Value::Time(micros) => Value::Time(wrap(micros)),
        Value::TimeTz(time) => TimeTz { micros: wrap(time.micros), ..time }.into(),
        Value::Interval(own) => own.plus(interval, 1)?.into(),
        Value::Date(date) => Value::Timestamp(time::add(time::midnight(date)?, interval, &zone)?),
        _ => Value::Timestamp(time::add(base.as_micros()?, interval, &zone)?),
    })
}

fn subtract(call: &Call, args: &[Value]) -> Result<Value> {
    match (&args[0], &args[1]) {
        (base, Value::Int(days)) => add(call, base, &Value::Int(-days)),
        (base, Value::Interval(interval)) => add(call, base, &interval.negated()?.into()),
        (Value::Time(a), Value::Time(b)) => ok(Interval::from_micros(a - b)),
        (&Value::Date(a), &Value::Date(b)) if time::is_finite_date(a) && time::is_finite_date(b) => {
            ok(i64::from(a) - i64::from(b))
        }
        (&Value::Timestamp(a), &Value::Timestamp(b)) if time::is_finite(a) && time::is_finite(b) => {
            ok(Interval::new(0, 0, i128::from(a) - i128::from(b))?.justify_hours()?)
        }
        _ => bail!(DATETIME_FIELD_OVERFLOW, "cannot subtract infinite dates or timestamps"),
    }
}

fn multiply(interval: &Value, factor: f64) -> Result<Value> {
    ok(interval.as_interval()?.scaled(|part| part * factor)?)
}

fn overlaps(call: &Call, args: &[Value]) -> Result<Value> {
    // NULL sorts last, so a period with one known end starts there.
    let period = |start: &Value, end: &Value| -> Result<_> {
        let end = if let Value::Interval(_) = end { add(call, start, end)? } else { end.clone() };
        Ok(if *start <= end { (start.clone(), end) } else { (end, start.clone()) })
    };
    let (a, b) = (period(&args[0], &args[1])?, period(&args[2], &args[3])?);
    let ((start, end), (later_start, later_end)) = if a <= b { (a, b) } else { (b, a) };
    let starts_inside = start < later_start && later_start < end;
    ok((!end.is_null() && (starts_inside || !later_end.is_null())).then_some(starts_inside || start == later_start))
}

fn read_clock(call: &Call, moment: Moment) -> Value {
    Value::from_unix_micros(call.env.unix_micros(moment))
}

fn current(call: &Call, args: &[Value]) -> Result<Value> {
    let now = read_clock(call, Moment::Transaction).cast(Type::TIMESTAMPTZ, call.result, call.env)?;
    now.apply_typmod(call.result, int_or(args, 0, -1)? as i32, true)
}

fn extract(call: &Call, args: &[Value]) -> Result<Option<Numeric>> {
    fields::extract(args[0].as_str()?, &args[1], call.types[1], &zone(call))
}

fn date_part(call: &Call, args: &[Value]) -> Result<Value> {
    match args[1] {
        Value::Date(date) => date_part(call, &[args[0].clone(), Value::Timestamp(time::midnight(date)?)]),
        _ => ok(extract(call, args)?.map(|number| number.to_f64())),
    }
}

fn date_trunc(call: &Call, args: &[Value]) -> Result<Value> {
    let zone = args.get(2).map_or_else(|| Ok(zone(call)), |name| Zone::lookup(name.as_str()?))?;
    fields::truncate(args[0].as_str()?, &args[1], call.result, &zone)
}

fn date_bin(_: &Call, args: &[Value]) -> Result<Value> {
    let (stride, instant, origin) = (args[0].as_interval()?, args[1].as_micros()?, args[2].as_micros()?);
    if !time::is_finite(instant) {
        return Ok(args[1].clone());
    } else if stride.months != 0 {
        bail!(FEATURE_NOT_SUPPORTED, "timestamps cannot be binned into intervals containing months or years");
    } else if stride.span() <= 0 {
        bail!(DATETIME_FIELD_OVERFLOW, "stride must be greater than zero");
    }
    let excess = (i128::from(instant) - i128::from(time::timestamp(0, origin)?)).rem_euclid(stride.span());
    time::add(instant, Interval::new(0, 0, -excess)?, &Zone::utc()).map(Value::Timestamp)
}

fn at_time_zone(call: &Call, args: &[Value]) -> Result<Value> {
    let zone = match &args[0] {
        Value::Interval(Interval { months: 0, days: 0, micros }) if (micros / DAY).abs() < 7 => {
            Zone::fixed((micros / SECOND) as i32)
        }
        Value::Interval(_) => bail!(INVALID_PARAMETER_VALUE, "interval time zone must not include months or days"),
        name => Zone::lookup(name.as_str()?)?,
    };
    match call.result {
        Type::TIMESTAMP => time::checked(zone.to_local(args[1].as_micros()?)),
        Type::TIMESTAMPTZ => zone.to_instant(args[1].as_micros()?).map(Value::Timestamp),
        _ => {
            let offset = zone.offset_at(time::now(call.env));
            let local = Zone::fixed(offset).to_local(args[1].as_timetz()?.sort_key().0);
            TimeTz { micros: local.rem_euclid(DAY), offset }.checked()
        }
    }
}

fn micros(seconds: f64) -> Result<i64> {
    let micros = (seconds * 1e6).round_ties_even();
    if micros.abs() < i64::MAX as f64 { Ok(micros as i64) } else { Err(time::out_of_range("seconds")) }
}

fn make_days(args: &[Value]) -> Result<i64> {
    let (year, month, day) = (args[0].as_int()?, args[1].as_int()?, args[2].as_int()?);
    let days = Civil { year: year + i64::from(year < 0), month, day }.checked_days();
    days.filter(|_| year != 0).ok_or_else(|| time::out_of_range("date field value"))
}

fn make_time(args: &[Value]) -> Result<i64> {
    match (args[0].as_int()?, args[1].as_int()?, micros(args[2].as_float()?)?) {
        (hour @ 0..24, minute @ 0..60, rest @ 0..=MINUTE) => Ok(hour * HOUR + minute * MINUTE + rest),
        (24, 0, 0) => Ok(DAY),
        _ => Err(time::out_of_range("time field value")),
    }
}

fn make_timestamp(call: &Call, args: &[Value]) -> Result<Value> {
    let zone = args.get(6).map_or_else(|| Ok(zone(call)), |name| time::input::zone(name.as_str()?))?;
    zone.to_instant(time::timestamp(make_days(args)?, make_time(&args[3..])?)?).map(Value::Timestamp)
}

fn make_interval(_: &Call, args: &[Value]) -> Result<Value> {
    let pair = |index, ratio| -> Result<i128> {
        Ok(i128::from(int_or(args, index, 0)?) * ratio + i128::from(int_or(args, index + 1, 0)?))
    };
    let rest = micros(args.get(6).map_or(Ok(0.0), Value::as_float)?)?;
    ok(Interval::new(pair(0, 12)?, pair(2, 7)?, pair(4, 60)? * i128::from(MINUTE) + i128::from(rest))?)
}
