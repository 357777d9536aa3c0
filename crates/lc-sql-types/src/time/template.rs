//! The date templates of `to_char`, `to_date` and `to_timestamp`.

use std::collections::BTreeMap;

use super::fields::Field;
use super::{Civil, HOUR, JULIAN_2000, MINUTE, MONTHS, SECOND, UNIX_EPOCH, WEEKDAYS};
use super::{iso_week, monday_of, new_year, offset_text, split, weekday, year_of_era};
use crate::functions::number_template::{check_template, literal, ordinal_suffix, roman};
use crate::scanner::Scanner;
use crate::text::is_space;
use crate::{Error, Interval, Result, Value, Zone};

/// Each pattern with the digits of its number, or 0 for words. Patterns come before their prefixes.
#[rustfmt::skip]
const PATTERNS: &[(&str, usize)] = &[
    ("Y,YYY", 0), ("YYYY", 4), ("YYY", 3), ("YY", 2), ("Y", 1), ("MONTH", 0), ("MON", 0), ("MM", 2), ("MI", 2),
    ("MS", 3), ("DAY", 0), ("DY", 0), ("DDD", 3), ("DD", 2), ("D", 1), ("HH24", 2), ("HH12", 2), ("HH", 2),
    ("SSSSS", 1), ("SSSS", 1), ("SS", 2), ("US", 6), ("FF1", 1), ("FF2", 2), ("FF3", 3), ("FF4", 4), ("FF5", 5),
    ("FF6", 6), ("AM", 0), ("PM", 0), ("A.M.", 0), ("P.M.", 0), ("AD", 0), ("BC", 0), ("A.D.", 0), ("B.C.", 0),
    ("IYYY", 4), ("IYY", 3), ("IY", 2), ("IW", 2), ("IDDD", 3), ("ID", 1), ("I", 1), ("WW", 2), ("W", 1), ("CC", 2),
    ("J", 1), ("Q", 1), ("RM", 0), ("TZH", 0), ("TZM", 2), ("TZ", 0), ("OF", 0), ("FX", 0),
];

enum Item<'a> {
    Literal(char),
    /// A space or punctuation outside quotes.
    Separator(char),
    Pattern(Pattern<'a>),
}

struct Pattern<'a> {
    name: &'static str,
    width: usize,
    /// The pattern in the template, whose case the output follows.
    written: &'a str,
    padded: bool,
    /// `TH` or `th`.
    ordinal: Option<&'static str>,
}

fn items(template: &str) -> Result<Vec<Item<'_>>> {
    check_template(template)?;
    let (mut scanner, mut items, mut quoted) = (Scanner(template), Vec::new(), false);
    while !scanner.is_done() {
        let padded = quoted || !["FM", "fm", "TM", "tm"].iter().any(|prefix| scanner.eat(prefix));
        let found = PATTERNS.iter().find_map(|&(name, width)| {
            let written =
                scanner.0.get(..name.len()).filter(|written| !quoted && written.eq_ignore_ascii_case(name))?;
            let lower = !written.contains(|letter: char| letter.is_ascii_uppercase());
            (written == name || lower || matches!(written, "Month" | "Mon" | "Day" | "Dy"))
                .then_some((name, width, written))
        });
        if let Some((name, width, written)) = found {
            scanner.eat(written);
            let ordinal = ["TH", "th"].into_iter().find(|suffix| scanner.eat(suffix));
            items.push(Item::Pattern(Pattern { name, width, written, padded, ordinal }));
        } else if scanner.eat("\"") {
            quoted = !quoted;
        } else {
            let item = |next| if !quoted && is_separator(next) { Item::Separator(next) } else { Item::Literal(next) };
            items.extend(literal(&mut scanner, quoted).chars().map(item));
        }
    }
    Ok(items)
}

fn is_separator(character: char) -> bool {
    character.is_ascii_punctuation() || is_space(character)
}

/// A timestamp or an interval, taken apart.
struct Subject {
    civil: Civil,
    /// `None` for an interval.
    days: Option<i64>,
    time: i64,
    abbreviation: String,
    offset: i32,
}

pub(crate) fn format(value: &Value, zone: Option<Zone>, template: &str) -> Result<Option<String>> {
    let subject = match *value {
        _ if template.is_empty() => return Ok(None),
        Value::Timestamp(instant) if !super::is_finite(instant) => return Ok(None),
        Value::Timestamp(instant) => {
            let (abbreviation, offset, _) =
                zone.map(|zone| zone.describe(instant.saturating_sub(UNIX_EPOCH))).unwrap_or_default();
            let (days, time) = split(Zone::fixed(offset).to_local(instant));
            Subject { civil: Civil::from_days(days), days: Some(days), time, abbreviation, offset }
        }
        _ => {
            let Interval { months, days, micros } = value.as_interval()?;
            let civil = Civil { year: (months / 12).into(), month: (months % 12).into(), day: days.into() };
            Subject { civil, days: None, time: micros, abbreviation: String::new(), offset: 0 }
        }
    };
    let mut out = String::new();
    for item in items(template)? {
        match item {
            Item::Literal(literal) | Item::Separator(literal) => out.push(literal),
            Item::Pattern(pattern) => {
                out += &subject.text(&pattern).ok_or_else(|| {
                    error!(INVALID_DATETIME_FORMAT, "invalid format specification for an interval value")
                })?
            }
        }
    }
    Ok(Some(out))
}

impl Subject {
    fn text(&self, pattern: &Pattern) -> Option<String> {
        if pattern.width == 0 {
            let (word, width) = self.word(pattern.name)?;
            let word = format!("{word:0$}", if pattern.padded { width } else { 0 });
            return Some(match pattern.written {
                upper if upper == pattern.name => word.to_ascii_uppercase(),
                "Month" | "Mon" | "Day" | "Dy" => word,
                _ => word.to_ascii_lowercase(),
            });
        }
        let number = self.number(pattern.name, pattern.width as u32)?;
        let padded = pattern.padded || is_fraction(pattern.name);
        let digits = format!(
            "{number:00$}",
            if padded { pattern.width + usize::from(number < 0 && pattern.name != "DD") } else { 0 }
        );
        Some(format!(
            "{digits}{}",
            pattern.ordinal.map(|case| ordinal_suffix(&digits, case == "TH")).unwrap_or_default()
        ))
    }

    fn number(&self, name: &str, width: u32) -> Option<i64> {
        let (Civil { year, month, day }, time) = (self.civil, self.time);
        Some(match name {
            "HH24" => time / HOUR,
            "HH12" | "HH" => Some(time / HOUR % 12).filter(|hour| *hour != 0).unwrap_or(12),
            "MI" => time / MINUTE % 60,
            "SS" => time / SECOND % 60,
            "SSSS" | "SSSSS" => time / SECOND,
            "YYYY" => self.days.map_or(year, |_| year_of_era(year)),
            "YYY" | "YY" | "Y" => self.number("YYYY", 4)? % 10i64.pow(width),
            "IYYY" => year_of_era(iso_week(self.days?).0),
            "IYY" | "IY" | "I" => self.number("IYYY", 4)? % 10i64.pow(width),
            "MM" => month,
            "DD" => day,
            "DDD" => self.days.map_or((year * 12 + month) * 30 + day, |days| days - new_year(year) + 1),
            "D" => weekday(self.days?) + 1,
            "ID" => Field::IsoDayOfWeek.of_date(self.days?)?,
            "IW" => iso_week(self.days?).1,
            "IDDD" => (self.number("IW", 2)? - 1) * 7 + self.number("ID", 1)?,
            "WW" => (self.number("DDD", 3)? + 6) / 7,
            "W" => (day + 6) / 7,
            "CC" => self.days.map_or(Some(year / 100), |days| Field::Century.of_date(days))?,
            "J" => self.days? + JULIAN_2000,
            "Q" => (month + 2) / 3,
            "TZM" => i64::from(self.offset).abs() / 60 % 60,
            _ => time % SECOND / 10i64.pow(6 - width),
        })
    }

    /// The word and the width to which it is padded.
    fn word(&self, name: &str) -> Option<(String, usize)> {
        let month = self.days.map(|_| MONTHS[self.civil.month as usize - 1]);
        let day = self.days.map(|days| WEEKDAYS[weekday(days) as usize]);
        Some(match name {
            "MONTH" => (month?.to_owned(), 9),
            "MON" => (month?[..3].to_owned(), 0),
            "DAY" => (day?.to_owned(), 9),
            "DY" => (day?[..3].to_owned(), 0),
            "RM" => match (self.civil.month, self.civil.year) {
                (0, 0) => (String::new(), 0),
                (0, year) => (roman(if year > 0 { 12 } else { 1 }), 4),
                (month, _) => (roman(if month < 0 { 13 + month } else { month }), 4),
            },
            "Y,YYY" => (format!("{},{:03}", self.number("YYYY", 4)? / 1000, self.number("YYY", 3)?), 0),
            "TZ" => (self.days.map(|_| self.abbreviation.clone())?, 0),
            "TZH" => (offset_text(self.offset, true).split(':').next()?.to_owned(), 0),
            "OF" => (offset_text(self.offset / 60 * 60, false), 0),
            "FX" => (String::new(), 0),
            _ if name.contains('M') => (pair(name)[usize::from(self.time / HOUR % 24 >= 12)].to_owned(), 0),
            _ => (self.days.map(|_| pair(name)[usize::from(self.civil.year <= 0)].to_owned())?, 0),
        })
    }
}

fn is_fraction(name: &str) -> bool {
    matches!(name, "MS" | "US") || name.starts_with("FF")
}

/// The two words of a pattern for the half of the day or for the era.
fn pair(name: &str) -> [&'static str; 2] {
    [["AM", "PM"], ["A.M.", "P.M."], ["AD", "BC"]]
        .into_iter()
        .find(|pair| pair.contains(&name))
        .unwrap_or(["A.D.", "B.C."])
}

/// Returns the date, the time and the zone, if the text has one.
pub(crate) fn parse(text: &str, template: &str) -> Result<(i64, i64, Option<Zone>)> {
    let (items, mut scanner, mut found) = (items(template)?, Scanner(text), BTreeMap::new());
    // How many more characters than the template has were skipped since the last field.
    let (mut is_exact, mut skipped) = (false, 0);
    for (index, item) in items.iter().enumerate() {
        let next = if let Some(Item::Pattern(next)) = items.get(index + 1) { Some(next) } else { None };
        if !is_exact && (index == 0 || matches!(item, Item::Pattern(_))) {
            skipped += scanner.take(is_space).len() as i64;
        }
        let Some(first) = scanner.peek() else { break };
        match item {
            Item::Pattern(Pattern { name: "FX", .. }) => is_exact = true,
            Item::Separator(_) if !is_exact && !is_separator(first) => skipped -= 1,
            Item::Literal(_) if !is_exact && skipped > 0 => skipped -= 1,
            Item::Separator(_) | Item::Literal(_) => _ = scanner.advance(),
            Item::Pattern(Pattern { name: "TZ" | "OF", written, .. }) => {
                bail!(FEATURE_NOT_SUPPORTED, "formatting field \"{written}\" is only supported in to_char")
            }
            Item::Pattern(pattern) => {
                let rest = scanner.0;
                if pattern.name == "TZH" {
                    // A separator may have taken the sign.
                    let was_minus = skipped > 0 && text[..text.len() - rest.len()].ends_with('-');
                    found.insert("sign", scanner.sign().unwrap_or(if was_minus { -1 } else { 1 }));
                }
                let fixed = pattern.padded && pattern.ordinal.is_none() && next.is_some_and(|next| next.width > 0);
                let invalid =
                    || error!(INVALID_DATETIME_FORMAT, "invalid value \"{rest}\" for \"{}\"", pattern.written);
                let (field, number) = read(pattern, fixed, &mut scanner).ok_or_else(invalid)?;
                if found.insert(field, number).is_some_and(|old| old != number) {
                    bail!(
                        INVALID_DATETIME_FORMAT,
                        "conflicting values for \"{}\" field in formatting string",
                        pattern.written
                    );
                }
                skipped = if is_exact { 0 } else { scanner.take(is_space).len() as i64 };
            }
        }
    }
    assemble(&found, || error!(DATETIME_FIELD_OVERFLOW, "date/time field value out of range: \"{text}\""))
}

/// Reads one field, and names it by its main pattern. With `fixed`, another number follows without a separator.
fn read(pattern: &Pattern, fixed: bool, scanner: &mut Scanner) -> Option<(&'static str, i64)> {
    let mut choose = |words: &[&str]| words.iter().position(|word| scanner.eat_ignoring_case(word)).map(|n| n as i64);
    let width = match pattern.name {
        "MONTH" => return Some(("MM", choose(&MONTHS)? + 1)),
        "MON" => return Some(("MM", choose(&MONTHS.map(|name| &name[..3]))? + 1)),
        "DAY" => return Some(("D", choose(&WEEKDAYS)? + 1)),
        "DY" => return Some(("D", choose(&WEEKDAYS.map(|name| &name[..3]))? + 1)),
        "RM" => return Some(("MM", (1..=12).rev().find(|month| scanner.eat_ignoring_case(&roman(*month)))?)),
        "Y,YYY" => {
            let year: i32 = scanner.take(|next| next == ',' || next.is_ascii_digit()).replace(',', "").parse().ok()?;
            pattern.ordinal.map(|_| scanner.letters());
            return Some(("YYYY", year.into()));
        }
        "TZH" => 2,
        name if pattern.width == 0 => {
            return Some((if name.contains('M') { "PM" } else { "BC" }, choose(&pair(name))?));
        }
        _ => pattern.width,
    };
    let sign = if fixed { None } else { scanner.skip_spaces().sign() };
    let digits = Scanner(if fixed { scanner.0.get(..width)? } else { scanner.0 }).digits();
    scanner.eat(digits);
    if pattern.ordinal.is_some() {
        scanner.letters();
    }
    let number = i64::from(digits.parse::<i32>().ok()?) * sign.unwrap_or(1);
    let near_2020 = match number {
        _ if width == 4 || digits.len() >= 4 => number,
        70..100 => number + 1900,
        520.. => number + 1000,
        _ => number + 2000,
    };
    Some(match pattern.name {
        "YYYY" | "YYY" | "YY" | "Y" => ("YYYY", near_2020),
        "IYYY" | "IYY" | "IY" | "I" => ("IYYY", near_2020),
        "HH" => ("HH12", number),
        "SSSSS" => ("SSSS", number),
        "MS" => ("MS", number * 10i64.pow(3usize.saturating_sub(digits.len()) as u32)),
        name if is_fraction(name) => {
            ("US", super::round_micros(number * 10i64.pow(6usize.saturating_sub(digits.len()) as u32), width as i32))
        }
        name => (name, number),
    })
}

fn assemble(found: &BTreeMap<&str, i64>, overflow: impl Fn() -> Error) -> Result<(i64, i64, Option<Zone>)> {
    let has = |names: &[&str]| names.iter().any(|name| found.contains_key(name));
    let get = |name: &str| found.get(name).copied().unwrap_or(0);
    let elapsed = |name| (get(name) - 1).max(0);
    let mut hour = get("HH24") + get("HH12");
    if has(&["HH12", "PM"]) {
        if !(1..=12).contains(&hour) {
            bail!(INVALID_DATETIME_FORMAT, "hour \"{hour}\" is invalid for the 12-hour clock");
        }
        hour = hour % 12 + 12 * get("PM");
    }
    let year = match get("YYYY") + get("IYYY") {
        0 if has(&["CC"]) => elapsed("CC") * 100 + 1,
        year => year,
    };
    let year = if get("BC") == 1 { -year } else { year };
    let year = year + i64::from(year < 0);
    if found.iter().any(|(name, number)| *number < 0 && !matches!(*name, "YYYY" | "IYYY" | "sign")) {
        return Err(overflow());
    }
    let days = if has(&["J"]) {
        Some(get("J") - JULIAN_2000)
    } else if has(&["IYYY", "IW", "ID", "IDDD"]) && has(&["YYYY", "MM", "DD", "DDD", "WW", "W"]) {
        bail!(INVALID_DATETIME_FORMAT, "invalid combination of date conventions");
    } else if has(&["IW", "IDDD"]) {
        Some(monday_of(new_year(year) + 3) + elapsed("IW") * 7 + elapsed("ID") + elapsed("IDDD"))
    } else if has(&["DDD", "WW"]) && !has(&["DD"]) {
        Some(new_year(year) + elapsed("DDD").max(elapsed("WW") * 7)).filter(|days| *days < new_year(year + 1))
    } else {
        Civil { year, month: elapsed("MM") + 1, day: elapsed("DD").max(elapsed("W") * 7) + 1 }.checked_days()
    };
    let fraction = get("MS") * 1000 + get("US");
    let limits = [("MI", 60), ("SS", 60), ("SSSS", 86400), ("TZH", 16), ("TZM", 60)];
    if hour > 23 || fraction >= SECOND || limits.iter().any(|(name, limit)| get(name) >= *limit) {
        return Err(overflow());
    }
    let time = hour * HOUR + get("MI") * MINUTE + (get("SS") + get("SSSS")) * SECOND + fraction;
    let zone = has(&["TZH", "TZM"])
        .then(|| Zone::fixed((found.get("sign").unwrap_or(&1) * (get("TZH") * 3600 + get("TZM") * 60)) as i32));
    Ok((days.ok_or_else(overflow)?, time, zone))
}
