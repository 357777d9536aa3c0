//! Time zones: IANA names, POSIX rules, abbreviations and fixed offsets.

use std::sync::{Arc, LazyLock};

use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

use super::{CYCLE_DAYS, DAY, SECOND, UNIX_EPOCH, abbreviations, is_finite, offset_text, timestamp};
use crate::Result;
use crate::scanner::Scanner;

/// The compiled-in rules, so that all nodes agree.
static DATABASE: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// A time zone. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Zone {
    /// `None` for UTC, and for offsets that are never shown.
    name: Option<Arc<str>>,
    rules: Rules,
}

#[derive(Clone, Debug)]
enum Rules {
    /// Seconds east of Greenwich, less than a week.
    Fixed(i32),
    Changing(TimeZone),
    /// What the abbreviation has meant in the zone at each time.
    Abbreviated(TimeZone, &'static str),
}

impl Zone {
    /// UTC.
    pub fn utc() -> Zone {
        Zone::fixed(0)
    }

    pub(crate) fn fixed(offset: i32) -> Zone {
        Zone { name: None, rules: Rules::Fixed(offset) }
    }

    /// Reads a value of the setting `TimeZone`.
    pub fn parse(text: &str) -> Option<Zone> {
        let Some(hours) = text.parse::<f64>().ok().filter(|hours| hours.abs() < 168.0) else {
            return Zone::named(text);
        };
        let offset = offset_text((hours * 3600.0) as i32, false);
        Zone::named(&format!("<{offset}>{}{}", if hours < 0.0 { '+' } else { '-' }, &offset[1..]))
    }

    /// Reads a zone in a timestamp or after `AT TIME ZONE`, where abbreviations come first.
    pub(crate) fn lookup(text: &str) -> Result<Zone> {
        let changing = || {
            let (name, zone) = abbreviations::changing(text)?;
            Some(Zone { name: None, rules: Rules::Abbreviated(DATABASE.get(zone).ok()?, name) })
        };
        let zone = abbreviations::fixed_offset(text).map(Zone::fixed).or_else(changing).or_else(|| Zone::named(text));
        zone.ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "time zone \"{text}\" not recognized"))
    }

    fn named(text: &str) -> Option<Zone> {
        if text.eq_ignore_ascii_case("UTC") {
            return Some(Zone::utc());
        } else if let Ok(rules) = DATABASE.get(text) {
            return Some(Zone { name: Some(rules.iana_name()?.into()), rules: Rules::Changing(rules) });
        }
        let name = text.to_ascii_uppercase();
        let changing = || TimeZone::posix(&name).or_else(|_| TimeZone::posix(&format!("{name},M3.2.0,M11.1.0"))).ok();
        let rules =
            posix_offset(&name).map(|(_, offset)| Rules::Fixed(offset)).or_else(|| changing().map(Rules::Changing))?;
        Some(Zone { name: Some(name.into()), rules })
    }

    /// What `SHOW TimeZone` returns.
    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or("UTC")
    }

    /// The IANA names.
    pub fn names() -> Vec<String> {
        DATABASE.available().map(|name| name.to_string()).collect()
    }

    /// The abbreviation, the seconds east of Greenwich, and whether daylight saving time applies.
    pub fn describe(&self, unix_micros: i64) -> (String, i32, bool) {
        match &self.rules {
            Rules::Fixed(offset) => {
                (posix_offset(self.name()).map_or("UTC", |(name, _)| name).to_owned(), *offset, false)
            }
            Rules::Abbreviated(_, name) => {
                ((*name).to_owned(), self.offset_at(unix_micros.saturating_add(UNIX_EPOCH)), false)
            }
            Rules::Changing(rules) => {
                let info = rules.to_offset_info(within_rules(unix_micros.saturating_add(UNIX_EPOCH)));
                (info.abbreviation().to_owned(), info.offset().seconds(), info.dst().is_dst())
            }
        }
    }

    pub(crate) fn offset_at(&self, instant: i64) -> i32 {
        match &self.rules {
            Rules::Fixed(offset) => *offset,
            Rules::Changing(rules) => rules.to_offset(within_rules(instant)).seconds(),
            Rules::Abbreviated(rules, name) => abbreviated_offset(rules, name, within_rules(instant)),
        }
    }

    /// Whether a time of day has no offset in this zone without a date.
    pub(crate) fn needs_date(&self) -> bool {
        matches!(&self.rules, Rules::Changing(rules) if rules.preceding(within_rules(0)).next().is_some())
    }

    /// A local time that occurs twice gets the later offset, and one that is skipped gets the earlier.
    pub(crate) fn offset_of_local(&self, local: i64) -> i32 {
        let instant = |offset: i32| local.saturating_sub(i64::from(offset) * SECOND);
        let Rules::Abbreviated(rules, _) = &self.rules else {
            return self.offset_at(instant(self.offset_at(local.saturating_add(DAY))));
        };
        // The abbreviation has the meaning of the instant that its zone gives to the local time.
        let in_zone = |at: i64| rules.to_offset(within_rules(at)).seconds();
        self.offset_at(instant(in_zone(instant(in_zone(local.saturating_add(DAY))))))
    }

    pub(crate) fn to_local(&self, instant: i64) -> i64 {
        if is_finite(instant) { instant.saturating_add(i64::from(self.offset_at(instant)) * SECOND) } else { instant }
    }

    pub(crate) fn to_instant(&self, local: i64) -> Result<i64> {
        if !is_finite(local) {
            return Ok(local);
        }
        timestamp(0, local.saturating_sub(i64::from(self.offset_of_local(local)) * SECOND))
    }
}

/// The offset of the abbreviation's last use before the time, or else of its first use, or else that of the zone.
fn abbreviated_offset(rules: &TimeZone, name: &str, time: Timestamp) -> i32 {
    const TRANSITIONS_MAX: usize = 400;
    let info = rules.to_offset_info(time);
    let nearby = rules.preceding(time).take(TRANSITIONS_MAX).chain(rules.following(time).take(TRANSITIONS_MAX));
    let mut uses = nearby.filter(|it| it.abbreviation() == name).map(|it| it.offset());
    if info.abbreviation() == name { info.offset() } else { uses.next().unwrap_or(info.offset()) }.seconds()
}

/// Moves the far future back by whole calendar cycles, into the range of jiff.
fn within_rules(instant: i64) -> Timestamp {
    const CYCLE: i64 = CYCLE_DAYS * DAY;
    let instant = if instant > CYCLE { CYCLE + instant % CYCLE } else { instant.max(-CYCLE) };
    Timestamp::from_second((instant - UNIX_EPOCH).div_euclid(SECOND)).unwrap_or_default()
}

/// Splits `UTC+3` or `<+0530>-05:30` into name and offset. POSIX counts westwards.
fn posix_offset(text: &str) -> Option<(&str, i32)> {
    let mut scanner = Scanner(text);
    let name = if scanner.eat("<") { scanner.take(|next| next != '>') } else { scanner.letters() };
    scanner.eat(">");
    let sign = scanner.sign().unwrap_or(1) as i32;
    let mut seconds = i32::from(scanner.digits().parse::<u8>().ok().filter(|hours| *hours < 168)?) * 3600;
    for unit in [60, 1] {
        if scanner.eat(":") {
            seconds += unit * scanner.digits().parse::<i32>().ok().filter(|count| *count < 60)?;
        }
    }
    scanner.is_done().then_some((name, -sign * seconds))
}
