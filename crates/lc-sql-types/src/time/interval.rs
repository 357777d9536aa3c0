//! `interval`: arithmetic and text forms.

use super::fields::Field;
use super::input::{INPUT_BYTES_MAX, Invalid, clock, fraction};
use super::{Civil, DAY, HOUR, MINUTE, SECOND, fraction_text, out_of_range, split, time_text};
use crate::scanner::Scanner;
use crate::text::trimmed;
use crate::{Result, Type};

/// A duration. The parts are separate because months and days vary in length.
#[derive(Clone, Copy, Debug, Default)]
pub struct Interval {
    /// Whole months.
    pub months: i32,
    /// Whole days.
    pub days: i32,
    /// Elapsed time.
    pub micros: i64,
}

impl std::str::FromStr for Interval {
    type Err = crate::Error;

    fn from_str(text: &str) -> Result<Interval> {
        Interval::parse(text, None)
    }
}

impl Interval {
    pub(crate) fn new(months: i128, days: i128, micros: i128) -> Result<Interval> {
        match (months.try_into(), days.try_into(), micros.try_into()) {
            (Ok(months), Ok(days), Ok(micros)) => Ok(Interval { months, days, micros }),
            _ => Err(out_of_range("interval")),
        }
    }

    pub(crate) fn from_micros(micros: i64) -> Interval {
        Interval { months: 0, days: 0, micros }
    }

    fn wide(self) -> (i128, i128, i128) {
        (self.months.into(), self.days.into(), self.micros.into())
    }

    /// The microseconds by which intervals are compared, with 30 days to a month.
    pub fn span(self) -> i128 {
        let (months, days, micros) = self.wide();
        (months * 30 + days) * i128::from(DAY) + micros
    }

    /// Adds `other`, `times` times.
    pub(crate) fn plus(self, other: Interval, times: i64) -> Result<Interval> {
        let (a, b, times) = (self.wide(), other.wide(), i128::from(times));
        Interval::new(a.0 + b.0 * times, a.1 + b.1 * times, a.2 + b.2 * times)
    }

    pub(crate) fn negated(self) -> Result<Interval> {
        Interval::default().plus(self, -1)
    }

    /// Multiplies or divides each part. Fractions of months and days move to the smaller parts.
    pub(crate) fn scaled(self, scale: impl Fn(f64) -> f64) -> Result<Interval> {
        let rounded = |x: f64| (x * 1e6).round_ties_even() / 1e6;
        let (months, days) = (scale(self.months.into()), scale(self.days.into()));
        let month_days = rounded(months.fract() * 30.0);
        let seconds = rounded((days.fract() + month_days - month_days.trunc()) * 86400.0);
        let micros = (scale(self.micros as f64) + seconds % 86400.0 * 1e6).round_ties_even();
        if !micros.is_finite() {
            return Err(out_of_range("interval"));
        }
        Interval::new(
            months as i128,
            (days.trunc() + month_days.trunc() + (seconds / 86400.0).trunc()) as i128,
            micros as i128,
        )
    }

    pub(crate) fn justify_hours(self) -> Result<Interval> {
        let (total, day) = (Interval { months: 0, ..self }.span(), i128::from(DAY));
        Interval::new(self.months.into(), total / day, total % day)
    }

    pub(crate) fn justify_days(self) -> Result<Interval> {
        let (months, days, micros) = self.wide();
        Interval::new((months * 30 + days) / 30, (months * 30 + days) % 30, micros)
    }

    pub(crate) fn justify(self) -> Result<Interval> {
        let (total, day) = (self.span(), i128::from(DAY));
        Interval::new(total / day / 30, total / day % 30, total % day)
    }

    /// The difference of two local times in calendar months and days.
    pub(crate) fn age(end: i64, start: i64) -> Result<Interval> {
        if !super::is_finite(end) || !super::is_finite(start) {
            return Err(out_of_range("timestamp"));
        } else if end < start {
            return Interval::age(start, end)?.negated();
        }
        let ((end, end_time), (start, start_time)) = (split(end), split(start));
        let (end, start) = (Civil::from_days(end), Civil::from_days(start));
        let (borrowed, micros) = split(end_time - start_time);
        let (months, days) = ((end.year - start.year) * 12 + end.month - start.month, end.day - start.day + borrowed);
        let (months, days) = if days < 0 { (months - 1, days + start.month_length()) } else { (months, days) };
        Interval::new(months.into(), days.into(), micros.into())
    }

    pub(crate) fn to_text(self) -> String {
        let (mut words, mut plus) = (Vec::new(), "");
        for (count, unit) in [(self.months / 12, "year"), (self.months % 12, "mon"), (self.days, "day")] {
            if count != 0 {
                words.push(format!(
                    "{}{count} {unit}{}",
                    if count > 0 { plus } else { "" },
                    if count == 1 { "" } else { "s" }
                ));
                plus = if count < 0 { "+" } else { "" };
            }
        }
        if self.micros != 0 || words.is_empty() {
            words.push(format!("{}{}", if self.micros < 0 { "-" } else { plus }, time_text(self.micros)));
        }
        words.join(" ")
    }

    pub(crate) fn to_iso_text(self) -> String {
        let part = |count: i64, unit| if count == 0 { String::new() } else { format!("{count}{unit}") };
        let (months, rest) = (i64::from(self.months), self.micros % MINUTE);
        let date = part(months / 12, 'Y') + &part(months % 12, 'M') + &part(self.days.into(), 'D');
        let mut time = part(self.micros / HOUR, 'H') + &part(self.micros / MINUTE % 60, 'M');
        if rest != 0 || (date.is_empty() && time.is_empty()) {
            time += &format!("{}{}{}S", if rest < 0 { "-" } else { "" }, rest.abs() / SECOND, fraction_text(rest));
        }
        format!("P{date}{}{time}", if time.is_empty() { "" } else { "T" })
    }

    /// `fields` are the first and last of a type such as `interval day to hour`. A bare number counts the last.
    pub(crate) fn parse(text: &str, fields: Option<(Field, Field)>) -> Result<Interval> {
        let (mut sum, mut scanner) = (Sum::default(), Scanner(trimmed(text)));
        let outcome = match scanner.eat("P") {
            _ if text.len() > INPUT_BYTES_MAX || scanner.is_done() => Err(Invalid::Syntax),
            true => sum.read_iso(scanner),
            false => sum.read_words(scanner, fields.unwrap_or((Field::Year, Field::Second))),
        };
        outcome.map(|()| sum.total).map_err(|invalid| invalid.explain(Type::INTERVAL, text))
    }
}

#[derive(Default)]
struct Sum {
    total: Interval,
    seen: Vec<Field>,
}

/// The whole part and the fraction of a number whose first digits have been read.
fn amount(sign: i64, digits: &str, scanner: &mut Scanner) -> Result<(i64, f64), Invalid> {
    let fraction = fraction(scanner);
    let whole = match digits {
        "" => fraction.map(|_| 0).ok_or(Invalid::Syntax)?,
        _ => digits.parse::<i64>().map_err(|_| Invalid::Field)?,
    };
    Ok((sign * whole, sign as f64 * fraction.unwrap_or(0.0)))
}

impl Sum {
    fn add(&mut self, field: Field, (whole, fraction): (i64, f64)) -> Result<(), Invalid> {
        let unit =
            field.unit().filter(|_| field != Field::Quarter && !self.seen.contains(&field)).ok_or(Invalid::Syntax)?;
        self.seen.push(field);
        let rest = if unit.months > 1 {
            Interval { months: (fraction * f64::from(unit.months)).round_ties_even() as i32, days: 0, micros: 0 }
        } else {
            Interval::from_micros((fraction * unit.span() as f64).round_ties_even() as i64).justify_hours()?
        };
        let total = self.total.plus(unit, whole).and_then(|total| total.plus(rest, 1));
        self.total = total.map_err(|error| {
            if unit.months > 1 && i32::try_from(whole).is_ok() { error.into() } else { Invalid::Field }
        })?;
        Ok(())
    }

    fn add_clock(&mut self, micros: i64) -> Result<(), Invalid> {
        [Field::Hour, Field::Minute, Field::Second].into_iter().try_for_each(|field| self.add(field, (0, 0.0)))?;
        self.add(Field::Microsecond, (micros, 0.0))
    }

    fn read_words(&mut self, mut scanner: Scanner, fields: (Field, Field)) -> Result<(), Invalid> {
        while self.seen.is_empty() || !scanner.is_done() {
            scanner.eat("@");
            let sign = scanner.skip_spaces().sign().unwrap_or(1);
            let digits = scanner.skip_spaces().digits();
            if scanner.eat(":") {
                self.add_clock(clock(sign, digits, &mut scanner, fields == (Field::Minute, Field::Second))?)?;
            } else if scanner.eat("-") {
                let months: i64 = scanner.digits().parse().map_err(|_| Invalid::Syntax)?;
                // With a third part, the text is a date.
                if scanner.eat("-") {
                    return Err(Invalid::Syntax);
                }
                self.add(Field::Year, amount(sign, digits, &mut Scanner(""))?)?;
                self.add(Field::Month, (if months < 12 { sign * months } else { return Err(Invalid::Field) }, 0.0))?;
            } else {
                let amount = amount(sign, digits, &mut scanner)?;
                let field = match scanner.skip_spaces().letters() {
                    "" if scanner.is_done() => fields.1,
                    "" if scanner.0.contains([':', 'h']) || fields.1 == Field::Hour => Field::Day,
                    word => Field::parse(word).ok_or(Invalid::Syntax)?,
                };
                self.add(field, amount)?;
            }
            scanner.eat(",");
            if scanner.skip_spaces().eat_ignoring_case("ago") {
                self.total = self.total.negated()?;
            }
        }
        Ok(())
    }

    /// Reads `YYYYMMDD` or `HHMMSS`. Its fraction is one of days, or of microseconds.
    fn add_packed(&mut self, fields: [Field; 3], (whole, fraction): (i64, f64)) -> Result<(), Invalid> {
        self.add(fields[0], (whole / 10_000, 0.0))?;
        self.add(fields[1], (whole / 100 % 100, 0.0))?;
        self.add(fields[2], (whole % 100, if fields[2] == Field::Day { fraction } else { 0.0 }))
    }

    fn read_iso(&mut self, mut scanner: Scanner) -> Result<(), Invalid> {
        const DATE: [Field; 3] = [Field::Year, Field::Month, Field::Day];
        const TIME: [Field; 3] = [Field::Hour, Field::Minute, Field::Second];
        let mut in_time = scanner.eat("T");
        while !scanner.is_done() {
            let (sign, digits) = (scanner.sign().unwrap_or(1), scanner.digits());
            if in_time && scanner.eat(":") {
                self.add_clock(clock(sign, digits, &mut scanner, false)?)?;
                continue;
            }
            let amount = amount(sign, digits, &mut scanner)?;
            let letter = if scanner.peek() == Some('T') { None } else { scanner.advance() };
            let (part, width) = if in_time { (TIME, 6) } else { (DATE, 8) };
            let is_first = !part.iter().any(|field| self.seen.contains(field));
            if letter.is_none() && is_first && digits.len() == width {
                self.add_packed(part, amount)?;
                in_time |= scanner.eat("T");
                continue;
            }
            let field = match (letter, in_time) {
                (Some('Y'), false) => Field::Year,
                (Some('M'), false) => Field::Month,
                (Some('W'), false) => Field::Week,
                (Some('D'), false) => Field::Day,
                (Some('H'), true) => Field::Hour,
                (Some('M'), true) => Field::Minute,
                (Some('S'), true) => Field::Second,
                (None, true) if is_first => Field::Hour,
                (Some('-') | None, false) => *DATE.get(self.seen.len()).ok_or(Invalid::Syntax)?,
                _ => return Err(Invalid::Syntax),
            };
            self.add(field, amount)?;
            in_time |= scanner.eat("T");
        }
        Ok(())
    }
}
