//! Reads dates, times and timestamps in the ISO form and in the traditional ones.

use super::{Civil, DAY, HOUR, JULIAN_2000, MINUTE, MONTHS, SECOND, TimeTz, UNIX_EPOCH, WEEKDAYS};
use crate::scanner::Scanner;
use crate::text::{is_space, trimmed};
use crate::{Environment, Error, Result, Type, Value, Zone};

/// No valid input is longer.
pub(super) const INPUT_BYTES_MAX: usize = 256;

pub(super) enum Invalid {
    Syntax,
    Field,
    Offset,
    Other(Error),
}

impl From<Error> for Invalid {
    fn from(error: Error) -> Invalid {
        Invalid::Other(error)
    }
}

impl Invalid {
    pub fn explain(self, ty: Type, text: &str) -> Error {
        let name = ty.to_string().replace(" without time zone", "");
        match self {
            Invalid::Syntax => error!(INVALID_DATETIME_FORMAT, "invalid input syntax for type {name}: \"{text}\""),
            Invalid::Field if ty == Type::INTERVAL => {
                error!(INTERVAL_FIELD_OVERFLOW, "interval field value out of range: \"{text}\"")
            }
            Invalid::Field => error!(DATETIME_FIELD_OVERFLOW, "date/time field value out of range: \"{text}\""),
            Invalid::Offset => {
                error!(INVALID_TIME_ZONE_DISPLACEMENT_VALUE, "time zone displacement out of range: \"{text}\"")
            }
            Invalid::Other(error) => error,
        }
    }
}

/// What the text has said so far.
#[derive(Default)]
struct Parts<'a> {
    /// The numbers of the date. Their meaning depends on their lengths and on `month`.
    numbers: Vec<&'a str>,
    month: Option<i64>,
    days: Option<i64>,
    time: Option<i64>,
    zone: Option<Zone>,
    afternoon: Option<bool>,
    before_christ: bool,
}

pub(crate) fn parse(text: &str, ty: Type, env: &dyn Environment) -> Result<Value> {
    read(trimmed(text), ty, env).map_err(|invalid| invalid.explain(ty, text))
}

fn read(text: &str, ty: Type, env: &dyn Environment) -> Result<Value, Invalid> {
    let time_only = matches!(ty, Type::TIME | Type::TIMETZ);
    for (word, instant) in [("infinity", i64::MAX), ("-infinity", i64::MIN), ("epoch", UNIX_EPOCH)] {
        if !time_only && text.eq_ignore_ascii_case(word) {
            return Ok(if ty == Type::DATE { Value::Date(super::date_of(instant)) } else { Value::Timestamp(instant) });
        }
    }
    let (mut parts, mut scanner) = (Parts::default(), Scanner(text));
    while let Some(next) = scanner.peek() {
        match next {
            _ if text.len() > INPUT_BYTES_MAX => return Err(Invalid::Syntax),
            '0'..='9' => parts.read_number(&mut scanner, time_only)?,
            '+' | '-' => set(&mut parts.zone, Zone::fixed(offset(&mut scanner)?))?,
            'a'..='z' | 'A'..='Z' => parts.read_word(&mut scanner, env)?,
            _ if is_space(next) || (next.is_ascii_punctuation() && next != '.') => drop(scanner.advance()),
            _ => return Err(Invalid::Syntax),
        }
    }
    let days = parts.date(env)?;
    let time = match (parts.time, parts.afternoon) {
        (None, _) if time_only => return Err(Invalid::Syntax),
        (Some(time), afternoon) if time > DAY || (afternoon.is_some() && time >= 13 * HOUR) => {
            return Err(Invalid::Field);
        }
        (Some(time), Some(afternoon)) => time % (12 * HOUR) + i64::from(afternoon) * 12 * HOUR,
        (time, _) => time.unwrap_or(0),
    };
    if days.is_none() && parts.zone.as_ref().is_some_and(Zone::needs_date) {
        return Err(Invalid::Syntax);
    }
    let days = days.or_else(|| time_only.then(|| super::today(env))).ok_or(Invalid::Syntax)?;
    let zone = || parts.zone.unwrap_or_else(|| env.time_zone());
    Ok(match ty {
        Type::DATE => Value::Date(super::date(days)?),
        Type::TIME => Value::Time(time),
        Type::TIMETZ => TimeTz { micros: time, offset: zone().offset_of_local(super::timestamp(days, time)?) }.into(),
        Type::TIMESTAMP => Value::Timestamp(super::timestamp(days, time)?),
        _ => Value::Timestamp({
            let offset = zone().offset_of_local(days.saturating_mul(DAY).saturating_add(time));
            super::timestamp(days, time - i64::from(offset) * SECOND)?
        }),
    })
}

fn set<T>(part: &mut Option<T>, value: T) -> Result<(), Invalid> {
    part.replace(value).map_or(Ok(()), |_| Err(Invalid::Syntax))
}

fn number(digits: &str) -> Result<i64, Invalid> {
    digits.parse::<u32>().map(i64::from).map_err(|_| if digits.is_empty() { Invalid::Syntax } else { Invalid::Field })
}

/// Reads a point and decimals, if they come next.
pub(super) fn fraction(scanner: &mut Scanner) -> Option<f64> {
    let start = *scanner;
    scanner.eat(".").then(|| scanner.digits())?;
    Some(scanner.since(start).parse().unwrap_or(0.0))
}

fn micros(sign: i64, hours: i64, minutes: i64, seconds: i64, fraction: Option<f64>) -> Result<i64, Invalid> {
    if minutes > 59 || seconds > 60 {
        return Err(Invalid::Field);
    }
    let rest = minutes * MINUTE + seconds * SECOND + (fraction.unwrap_or(0.0) * 1e6).round_ties_even() as i64;
    hours.checked_mul(sign * HOUR).and_then(|hours| hours.checked_add(sign * rest)).ok_or(Invalid::Field)
}

/// Reads the rest of `H:M`, `H:M:S.F` or `M:S.F` after the first colon. With `minutes_first`, `A:B` is `M:S`.
pub(super) fn clock(sign: i64, first: &str, scanner: &mut Scanner, minutes_first: bool) -> Result<i64, Invalid> {
    let (first, second) = (number(first)?, number(scanner.digits())?);
    match (scanner.eat(":").then(|| scanner.digits()), fraction(scanner)) {
        (Some(third), fraction) => micros(sign, first, second, number(third)?, fraction),
        (None, None) if !minutes_first => micros(sign, first, second, 0, None),
        (None, fraction) => micros(sign, 0, first, second, fraction),
    }
}

/// Reads an ISO offset, as seconds east of Greenwich.
fn offset(scanner: &mut Scanner) -> Result<i32, Invalid> {
    let sign = scanner.sign().unwrap_or(1);
    let digits = scanner.skip_spaces().digits();
    let first = number(digits)?;
    let mut next = || if scanner.eat(":") { number(scanner.digits()) } else { Ok(0) };
    let (hours, minutes, seconds) =
        if digits.len() > 2 { (first / 100, first % 100, 0) } else { (first, next()?, next()?) };
    if hours > 15 || minutes > 59 || seconds > 59 {
        return Err(Invalid::Offset);
    }
    Ok((sign * (hours * 3600 + minutes * 60 + seconds)) as i32)
}

/// The zone of `make_timestamptz`, where a number is an ISO offset.
pub(crate) fn zone(text: &str) -> Result<Zone> {
    let mut scanner = Scanner(text);
    match offset(&mut scanner) {
        Ok(offset) if scanner.is_done() => Ok(Zone::fixed(offset)),
        Err(Invalid::Offset) => bail!(INVALID_PARAMETER_VALUE, "numeric time zone \"{text}\" out of range"),
        _ => Zone::lookup(text),
    }
}

fn position(names: &[&str], word: &str) -> Option<i64> {
    let longer = ["sept", "tues", "weds", "thur", "thurs"].iter().any(|name| name.eq_ignore_ascii_case(word));
    let word = if longer { &word[..3] } else { word };
    names
        .iter()
        .zip(1..)
        .find(|(name, _)| name.eq_ignore_ascii_case(word) || name[..3].eq_ignore_ascii_case(word))
        .map(|(_, n)| n)
}

impl<'a> Parts<'a> {
    fn has_date(&self) -> bool {
        self.days.is_some() || self.numbers.len() + usize::from(self.month.is_some()) >= 3
    }

    fn skip_separator(&self, scanner: &mut Scanner) {
        if !self.has_date() && scanner.0.starts_with(['-', '/', '.']) {
            scanner.advance();
        }
    }

    fn read_number(&mut self, scanner: &mut Scanner<'a>, time_only: bool) -> Result<(), Invalid> {
        let digits = scanner.digits();
        let starts_date = scanner.0.starts_with(['-', '/']) && (digits.len() != 6 || !time_only);
        let first = self.numbers.is_empty() && self.month.is_none();
        if scanner.eat(":") {
            return set(&mut self.time, clock(1, digits, scanner, false)?);
        } else if self.has_date() || (time_only && first && !starts_date) {
            let packed = match digits.len() {
                4 => number(digits)? * 100,
                6 => number(digits)?,
                _ => return Err(Invalid::Syntax),
            };
            return set(
                &mut self.time,
                micros(1, packed / 10000, packed / 100 % 100, packed % 100, fraction(scanner))?,
            );
        } else if first && digits.len() >= 6 && !starts_date {
            let (year, rest) = digits.split_at(digits.len() - 4);
            self.days = Some(self.civil(year, number(&rest[..2])?, &rest[2..])?);
        } else {
            self.numbers.push(digits);
            self.skip_separator(scanner);
        }
        Ok(())
    }

    fn read_word(&mut self, scanner: &mut Scanner<'a>, env: &dyn Environment) -> Result<(), Invalid> {
        let start = *scanner;
        let word = scanner.letters();
        match word.to_ascii_lowercase().as_str() {
            "t" if scanner.is_done() => return Err(Invalid::Syntax),
            "t" | "at" | "on" | "ad" => {}
            "bc" => self.before_christ = true,
            half @ ("am" | "pm") => set(&mut self.afternoon, half == "pm")?,
            "j" => set(&mut self.days, number(scanner.digits())? - JULIAN_2000)?,
            "yesterday" => set(&mut self.days, super::today(env) - 1)?,
            "today" => set(&mut self.days, super::today(env))?,
            "tomorrow" => set(&mut self.days, super::today(env) + 1)?,
            "allballs" => set(&mut self.time, 0).and(set(&mut self.zone, Zone::utc()))?,
            "now" => {
                let zone = Zone::fixed(env.time_zone().offset_at(super::now(env)));
                let (days, time) = super::split(zone.to_local(super::now(env)));
                set(&mut self.days, days).and(set(&mut self.time, time)).and(set(&mut self.zone, zone))?;
            }
            _ if position(&WEEKDAYS, word).is_some() => {}
            _ => match position(&MONTHS, word) {
                Some(month) => set(&mut self.month, month).map(|()| self.skip_separator(scanner))?,
                None => {
                    let plain = scanner.take(|next| next.is_ascii_alphanumeric() || "/_+-:".contains(next)).is_empty();
                    let is_zone = !plain && (self.has_date() || self.time.is_some());
                    let zone = Zone::lookup(scanner.since(start));
                    set(&mut self.zone, zone.map_err(|error| if is_zone { error.into() } else { Invalid::Syntax })?)?;
                }
            },
        }
        Ok(())
    }

    fn date(&self, env: &dyn Environment) -> Result<Option<i64>, Invalid> {
        Ok(Some(match (&self.numbers[..], self.month) {
            ([], None) => return Ok(self.days),
            _ if self.days.is_some() => return Err(Invalid::Syntax),
            ([year, day], Some(month)) if year.len() > 2 => self.civil(year, month, day)?,
            ([year, day], Some(month)) if env.style().year_first && day.len() <= 2 => self.civil(year, month, day)?,
            ([day, year], Some(month)) => self.civil(year, month, day)?,
            ([year, day], None) if year.len() > 2 && day.len() == 3 && (1..=366).contains(&number(day)?) => {
                self.civil(year, 1, "1")? + number(day)? - 1
            }
            ([year, month, day], None) if year.len() > 2 => self.civil(year, number(month)?, day)?,
            ([year, month, day], None) if env.style().year_first => self.civil(year, number(month)?, day)?,
            ([day, month, year], None) if env.style().day_first => self.civil(year, number(month)?, day)?,
            ([month, day, year], None) => self.civil(year, number(month)?, day)?,
            _ => return Err(Invalid::Syntax),
        }))
    }

    fn civil(&self, year: &str, month: i64, day: &str) -> Result<i64, Invalid> {
        let year = match number(year)? {
            short if year.len() <= 2 && !self.before_christ => 1970 + (short + 30) % 100,
            0 => return Err(Invalid::Field),
            year if self.before_christ => 1 - year,
            year => year,
        };
        Civil { year, month, day: number(day)? }.checked_days().ok_or(Invalid::Field)
    }
}
