//! The fields of dates and times: `extract` and `date_trunc`.

use super::{Civil, DAY, HOUR, JULIAN_2000, MINUTE, SECOND, UNIX_EPOCH, iso_week, monday_of, new_year, split, weekday};
use crate::{Error, Interval, Numeric, Result, Type, Value, Zone};

/// The units come first, by size.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Field {
    Microsecond,
    Millisecond,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
    Epoch,
    Julian,
    IsoYear,
    DayOfWeek,
    IsoDayOfWeek,
    DayOfYear,
    Zone,
    ZoneHour,
    ZoneMinute,
}

impl Field {
    pub fn parse(name: &str) -> Option<Field> {
        Some(match name.to_ascii_lowercase().as_str() {
            "microsecond" | "microseconds" | "us" | "usec" | "usecs" | "usecond" | "useconds" => Field::Microsecond,
            "millisecond" | "milliseconds" | "ms" | "msec" | "msecs" | "msecond" | "mseconds" => Field::Millisecond,
            "second" | "seconds" | "s" | "sec" | "secs" => Field::Second,
            "minute" | "minutes" | "m" | "min" | "mins" => Field::Minute,
            "hour" | "hours" | "h" | "hr" | "hrs" => Field::Hour,
            "day" | "days" | "d" => Field::Day,
            "week" | "weeks" | "w" => Field::Week,
            "month" | "months" | "mon" | "mons" => Field::Month,
            "quarter" | "qtr" => Field::Quarter,
            "year" | "years" | "y" | "yr" | "yrs" => Field::Year,
            "decade" | "decades" | "dec" | "decs" => Field::Decade,
            "century" | "centuries" | "c" | "cent" => Field::Century,
            "millennium" | "millenniums" | "millennia" | "mil" | "mils" => Field::Millennium,
            "epoch" => Field::Epoch,
            "julian" | "j" => Field::Julian,
            "isoyear" => Field::IsoYear,
            "dow" => Field::DayOfWeek,
            "isodow" => Field::IsoDayOfWeek,
            "doy" => Field::DayOfYear,
            "timezone" => Field::Zone,
            "timezone_hour" | "timezone_h" => Field::ZoneHour,
            "timezone_minute" | "timezone_m" => Field::ZoneMinute,
            _ => return None,
        })
    }

    pub fn unit(self) -> Option<Interval> {
        let (months, days, micros) = match self {
            Field::Microsecond => (0, 0, 1),
            Field::Millisecond => (0, 0, 1000),
            Field::Second => (0, 0, SECOND),
            Field::Minute => (0, 0, MINUTE),
            Field::Hour => (0, 0, HOUR),
            Field::Day => (0, 1, 0),
            Field::Week => (0, 7, 0),
            Field::Month => (1, 0, 0),
            Field::Quarter => (3, 0, 0),
            Field::Year => (12, 0, 0),
            Field::Decade => (120, 0, 0),
            Field::Century => (1200, 0, 0),
            Field::Millennium => (12000, 0, 0),
            _ => return None,
        };
        Some(Interval { months, days, micros })
    }

    fn of_time(self, micros: i64) -> Option<Numeric> {
        let (coefficient, scale) = match self {
            Field::Microsecond => (micros % MINUTE, 0),
            Field::Millisecond => (micros % MINUTE, 3),
            Field::Second => (micros % MINUTE, 6),
            Field::Minute => (micros / MINUTE % 60, 0),
            Field::Hour => (micros / HOUR, 0),
            _ => return None,
        };
        Some(Numeric::new(coefficient.into(), scale))
    }

    pub fn of_date(self, days: i64) -> Option<i64> {
        let Civil { year, month, day } = Civil::from_days(days);
        let without_zero = |count: i64| if count > 0 { count } else { count - 1 };
        Some(match self {
            Field::Day => day,
            Field::Week => iso_week(days).1,
            Field::Month => month,
            Field::Quarter => (month + 2) / 3,
            Field::Year => without_zero(year),
            Field::Decade => year.div_euclid(10),
            Field::Century => without_zero((year + 99).div_euclid(100)),
            Field::Millennium => without_zero((year + 999).div_euclid(1000)),
            Field::Epoch => days * 86400 - UNIX_EPOCH / SECOND,
            Field::Julian => days + JULIAN_2000,
            Field::IsoYear => without_zero(iso_week(days).0),
            Field::DayOfWeek => weekday(days),
            Field::IsoDayOfWeek => weekday(days - 1) + 1,
            Field::DayOfYear => days - new_year(year) + 1,
            _ => return None,
        })
    }

    fn of_offset(self, offset: i32) -> Option<Numeric> {
        let count = match self {
            Field::Zone => offset,
            Field::ZoneHour => offset / 3600,
            Field::ZoneMinute => offset / 60 % 60,
            _ => return None,
        };
        Some(i64::from(count).into())
    }

    fn of_interval(self, interval: Interval) -> Option<Numeric> {
        let count = match self {
            Field::Day => interval.days,
            Field::Month => interval.months % 12,
            Field::Quarter => interval.months % 12 / 3 + 1,
            Field::Year | Field::Decade | Field::Century | Field::Millennium => interval.months / self.unit()?.months,
            // A year counts 365.25 days here, which is 126 hours more than twelve months.
            Field::Epoch => {
                return Some(Numeric::new(
                    interval.span() + i128::from(interval.months / 12) * i128::from(126 * HOUR),
                    6,
                ));
            }
            _ => return self.of_time(interval.micros),
        };
        Some(i64::from(count).into())
    }

    /// Fields that grow with time are infinite, and those that repeat are NULL.
    fn of_infinity(self, sign: f64) -> Option<Numeric> {
        (Field::Year..=Field::IsoYear).contains(&self).then(|| Numeric::special(sign * f64::INFINITY))
    }

    pub fn truncate_interval(self, Interval { months, days, micros }: Interval) -> Option<Interval> {
        let unit = self.unit()?;
        match self {
            Field::Week => None,
            Field::Day => Some(Interval { months, days, micros: 0 }),
            _ if self < Field::Day => Some(Interval { months, days, micros: micros - micros % unit.micros }),
            _ => Some(Interval { months: months - months % unit.months, days: 0, micros: 0 }),
        }
    }
}

fn unknown(name: &str, ty: Type) -> Error {
    error!(INVALID_PARAMETER_VALUE, "unit \"{name}\" not recognized for type {ty}")
}

fn unsupported(name: &str, ty: Type) -> Error {
    error!(FEATURE_NOT_SUPPORTED, "unit \"{name}\" not supported for type {ty}")
}

pub(crate) fn extract(name: &str, value: &Value, ty: Type, zone: &Zone) -> Result<Option<Numeric>> {
    let field = Field::parse(name).ok_or_else(|| unknown(name, ty))?;
    let number = match *value {
        Value::Date(days) if !super::is_finite_date(days) && field >= Field::Day => {
            return Ok(field.of_infinity(days.into()));
        }
        Value::Timestamp(instant) if !super::is_finite(instant) => return Ok(field.of_infinity(instant as f64)),
        Value::Date(days) => field.of_date(days.into()).map(Numeric::from),
        Value::Time(micros) if field == Field::Epoch => Some(Numeric::new(micros.into(), 6)),
        Value::Time(micros) => field.of_time(micros),
        Value::TimeTz(time) if field == Field::Epoch => Some(Numeric::new(time.sort_key().0.into(), 6)),
        Value::TimeTz(time) => field.of_time(time.micros).or_else(|| field.of_offset(time.offset)),
        Value::Timestamp(instant) => {
            let (days, time) = split(zone.to_local(instant));
            match field {
                Field::Epoch => Some(Numeric::new(i128::from(instant) - i128::from(UNIX_EPOCH), 6)),
                Field::Julian => Some(Numeric::from(time).divide(&DAY.into())?.plus(&(days + JULIAN_2000).into())?),
                _ if field >= Field::Zone && ty == Type::TIMESTAMPTZ => field.of_offset(zone.offset_at(instant)),
                _ => field.of_time(time).or_else(|| field.of_date(days).map(Numeric::from)),
            }
        }
        _ => field.of_interval(value.as_interval()?),
    };
    number.map(Some).ok_or_else(|| unsupported(name, ty))
}

pub(crate) fn truncate(name: &str, value: &Value, ty: Type, zone: &Zone) -> Result<Value> {
    let field = Field::parse(name)
        .filter(|field| !(Field::Epoch..Field::Zone).contains(field))
        .ok_or_else(|| unknown(name, ty))?;
    let unit = field.unit().ok_or_else(|| unsupported(name, ty))?;
    let Value::Timestamp(instant) = *value else {
        return field.truncate_interval(value.as_interval()?).map(Value::from).ok_or_else(|| unsupported(name, ty));
    };
    let (days, time) = split(zone.to_local(instant));
    let (Civil { year, month, .. }, months) = (Civil::from_days(days), i64::from(unit.months));
    let start = match field {
        _ if !super::is_finite(instant) => return Ok(value.clone()),
        _ if field < Field::Day => return super::checked(instant - time % unit.micros),
        Field::Day => days,
        Field::Week => monday_of(days),
        Field::Month | Field::Quarter | Field::Year => {
            Civil { year, month: month - (month - 1) % months, day: 1 }.days()
        }
        Field::Decade => new_year(year - year.rem_euclid(10)),
        _ => new_year(year - (year - 1).rem_euclid(months / 12)),
    };
    zone.to_instant(super::timestamp(start, 0)?).map(Value::Timestamp)
}
