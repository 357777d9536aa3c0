//! Dates, times and timestamps: the Gregorian calendar, ranges, and the ISO text forms.
//!
//! The calendar is computed here, because jiff ends at the year 9999 and PostgreSQL does not.

mod abbreviations;
pub(crate) mod fields;
pub(crate) mod input;
pub(crate) mod interval;
pub(crate) mod template;
pub(crate) mod zone;

use crate::{Environment, Error, Interval, Moment, Result, Value, Zone};

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;
/// 1970-01-01 as a timestamp.
pub(crate) const UNIX_EPOCH: i64 = -10_957 * DAY;
/// The Julian day of 2000-01-01. Julian day 0 is the first valid date.
pub(crate) const JULIAN_2000: i64 = 2_451_545;
/// The days of 400 years, after which dates and weekdays repeat.
const CYCLE_DAYS: i64 = 146_097;

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// `timetz`.
#[derive(Clone, Copy, Debug)]
pub struct TimeTz {
    /// The local time since midnight.
    pub micros: i64,
    /// Seconds east of Greenwich.
    pub offset: i32,
}

impl TimeTz {
    pub(crate) fn checked(self) -> Result<Value> {
        if self.offset.unsigned_abs() >= 16 * 3600 {
            bail!(INVALID_TIME_ZONE_DISPLACEMENT_VALUE, "time zone displacement out of range");
        }
        Ok(self.into())
    }

    pub(crate) fn sort_key(self) -> (i64, i64) {
        (self.micros - i64::from(self.offset) * SECOND, -i64::from(self.offset))
    }
}

/// A calendar date. The year 0 is 1 BC.
#[derive(Clone, Copy)]
pub(crate) struct Civil {
    pub year: i64,
    pub month: i64,
    pub day: i64,
}

impl Civil {
    /// Both conversions count years from March, which puts the leap day last.
    pub fn from_days(days: i64) -> Civil {
        let (cycle, day) = ((days - 60).div_euclid(CYCLE_DAYS), (days - 60).rem_euclid(CYCLE_DAYS));
        let year = (day - day / 1460 + day / 36524 - day / (CYCLE_DAYS - 1)) / 365;
        let day = day - (365 * year + year / 4 - year / 100);
        let month = (5 * day + 2) / 153;
        Civil {
            year: 2000 + 400 * cycle + year + month / 10,
            month: (month + 2) % 12 + 1,
            day: day - (153 * month + 2) / 5 + 1,
        }
    }

    pub fn days(self) -> i64 {
        let years = self.year - 2000 - i64::from(self.month <= 2);
        let (cycle, year) = (years.div_euclid(400), years.rem_euclid(400));
        cycle * CYCLE_DAYS + 365 * year + year / 4 - year / 100
            + (153 * ((self.month + 9) % 12) + 2) / 5
            + self.day
            + 59
    }

    pub fn checked_days(self) -> Option<i64> {
        ((1..=12).contains(&self.month) && (1..=self.month_length()).contains(&self.day)).then(|| self.days())
    }

    pub fn month_length(self) -> i64 {
        match self.month {
            2 => 28 + i64::from(self.year % 4 == 0 && (self.year % 100 != 0 || self.year % 400 == 0)),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        }
    }
}

fn new_year(year: i64) -> i64 {
    Civil { year, month: 1, day: 1 }.days()
}

/// The year as it is written before "AD" or "BC".
fn year_of_era(year: i64) -> i64 {
    if year > 0 { year } else { 1 - year }
}

/// Sunday is 0.
fn weekday(days: i64) -> i64 {
    (days + 6).rem_euclid(7)
}

fn monday_of(days: i64) -> i64 {
    days - weekday(days - 1)
}

/// The ISO 8601 year and week.
fn iso_week(days: i64) -> (i64, i64) {
    let thursday = monday_of(days) + 3;
    let year = Civil::from_days(thursday).year;
    (year, (thursday - new_year(year)) / 7 + 1)
}

pub(crate) fn out_of_range(what: &str) -> Error {
    error!(DATETIME_FIELD_OVERFLOW, "{what} out of range")
}

pub(crate) fn is_finite(timestamp: i64) -> bool {
    timestamp != i64::MIN && timestamp != i64::MAX
}

pub(crate) fn is_finite_date(date: i32) -> bool {
    date != i32::MIN && date != i32::MAX
}

/// Dates end with the year 5,874,897.
pub(crate) fn date(days: i64) -> Result<i32> {
    if (-JULIAN_2000..2_145_031_949).contains(&days) { Ok(days as i32) } else { Err(out_of_range("date")) }
}

/// Timestamps end with the year 294,276, eight days before `i64` does. So adding a zone's offset cannot overflow.
pub(crate) fn timestamp(days: i64, micros: i64) -> Result<i64> {
    let sum = days.checked_mul(DAY).and_then(|start| start.checked_add(micros));
    sum.filter(|sum| (-JULIAN_2000 * DAY..106_751_983 * DAY).contains(sum)).ok_or_else(|| out_of_range("timestamp"))
}

/// A timestamp that is in range or infinite.
pub(crate) fn checked(micros: i64) -> Result<Value> {
    Ok(Value::Timestamp(if is_finite(micros) { timestamp(0, micros)? } else { micros }))
}

/// The date and the time of day.
pub(crate) fn split(timestamp: i64) -> (i64, i64) {
    (timestamp.div_euclid(DAY), timestamp.rem_euclid(DAY))
}

pub(crate) fn midnight(date: i32) -> Result<i64> {
    match date {
        i32::MIN => Ok(i64::MIN),
        i32::MAX => Ok(i64::MAX),
        _ => timestamp(date.into(), 0),
    }
}

pub(crate) fn date_of(timestamp: i64) -> i32 {
    match timestamp {
        i64::MIN => i32::MIN,
        i64::MAX => i32::MAX,
        _ => split(timestamp).0 as i32,
    }
}

/// The start of the transaction.
pub(crate) fn now(env: &dyn Environment) -> i64 {
    env.unix_micros(Moment::Transaction) + UNIX_EPOCH
}

pub(crate) fn today(env: &dyn Environment) -> i64 {
    split(env.time_zone().to_local(now(env))).0
}

/// Adds months and days on the calendar of `zone`, and then the rest as elapsed time.
pub(crate) fn add(mut instant: i64, interval: Interval, zone: &Zone) -> Result<i64> {
    if !is_finite(instant) {
        return Ok(instant);
    }
    if interval.months != 0 {
        let (days, time) = split(zone.to_local(instant));
        let Civil { year, month, day } = Civil::from_days(days);
        let months = year * 12 + month - 1 + i64::from(interval.months);
        let first = Civil { year: months.div_euclid(12), month: months.rem_euclid(12) + 1, day: 1 };
        instant = zone.to_instant(timestamp(first.days() + day.min(first.month_length()) - 1, time)?)?;
    }
    if interval.days != 0 {
        instant = zone.to_instant(timestamp(interval.days.into(), zone.to_local(instant))?)?;
    }
    timestamp(0, instant.saturating_add(interval.micros))
}

/// Rounds to `digits` decimals of a second, halves away from zero.
pub(crate) fn round_micros(micros: i64, digits: i32) -> i64 {
    let unit = 10i64.pow(6 - digits.clamp(0, 6) as u32);
    if is_finite(micros) { micros.saturating_add(micros.signum() * (unit / 2)) / unit * unit } else { micros }
}

/// The point and decimals of a second, if there are any.
fn fraction_text(micros: i64) -> String {
    match (micros % SECOND).abs() {
        0 => String::new(),
        fraction => format!(".{fraction:06}").trim_end_matches('0').to_owned(),
    }
}

/// `HH:MM:SS`, without a sign.
pub(crate) fn time_text(micros: i64) -> String {
    let seconds = (micros / SECOND).abs();
    format!("{:02}:{:02}:{:02}{}", seconds / 3600, seconds / 60 % 60, seconds % 60, fraction_text(micros))
}

pub(crate) fn offset_text(offset: i32, always_minutes: bool) -> String {
    let (sign, size) = (if offset < 0 { '-' } else { '+' }, offset.unsigned_abs());
    match (size / 3600, size / 60 % 60, size % 60) {
        (hours, 0, 0) if !always_minutes => format!("{sign}{hours:02}"),
        (hours, minutes, 0) => format!("{sign}{hours:02}:{minutes:02}"),
        (hours, minutes, seconds) => format!("{sign}{hours:02}:{minutes:02}:{seconds:02}"),
    }
}

/// The date, then `rest`, then the era.
pub(crate) fn date_text(date: i32, rest: impl std::fmt::Display) -> String {
    let Civil { year, month, day } = Civil::from_days(date.into());
    match date {
        i32::MIN => "-infinity".to_owned(),
        i32::MAX => "infinity".to_owned(),
        _ => format!("{:04}-{month:02}-{day:02}{rest}{}", year_of_era(year), if year > 0 { "" } else { " BC" }),
    }
}

/// JSON's form has a `T`, and always has the minutes of the offset.
pub(crate) fn timestamp_text(instant: i64, zone: Option<Zone>, json: bool) -> String {
    let offset = zone.filter(|_| is_finite(instant)).map(|zone| zone.offset_at(instant));
    let local = instant + i64::from(offset.unwrap_or(0)) * SECOND;
    let offset = offset.map(|offset| offset_text(offset, json)).unwrap_or_default();
    date_text(date_of(local), format_args!("{}{}{offset}", if json { 'T' } else { ' ' }, time_text(split(local).1)))
}
