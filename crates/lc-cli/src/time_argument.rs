//! Parses a time on the command line, such as that of `--to-time`.

use time::{Date, Month, PrimitiveDateTime, Time, UtcOffset};

/// Unix ms of `2026-03-01 14:30:00`, with optional fractions of a second and an optional offset. A `T` may replace the
/// space, as in RFC 3339. A time without an offset is in UTC.
pub fn parse(text: &str) -> Result<u64, String> {
    unix_ms(text.trim()).ok_or_else(|| {
        "must be a date and a time with seconds, such as '2026-03-01 14:30:00' (UTC) or 2026-03-01T15:30:00.250+01:00"
            .to_owned()
    })
}

fn unix_ms(text: &str) -> Option<u64> {
    let (date, rest) = text.split_once(['T', ' '])?;
    let (time, offset) = rest.split_at(rest.find(['Z', '+', '-', ' ']).unwrap_or(rest.len()));
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let ([year, month, day], [hour, minute, second]) = (numbers::<3>(date, '-')?, numbers::<3>(time, ':')?);
    let narrow = |number: u16| u8::try_from(number).ok();
    let date = Date::from_calendar_date(year.into(), Month::try_from(narrow(month)?).ok()?, narrow(day)?).ok()?;
    let is_fraction = !fraction.is_empty() && fraction.bytes().all(|byte| byte.is_ascii_digit());
    let milli = format!("{fraction:0<3}").get(..3).filter(|_| is_fraction)?.parse().ok()?;
    let time = Time::from_hms_milli(narrow(hour)?, narrow(minute)?, narrow(second)?, milli).ok()?;
    let nanos = PrimitiveDateTime::new(date, time).assume_offset(offset_of(offset.trim())?).unix_timestamp_nanos();
    u64::try_from(nanos / 1_000_000).ok()
}

fn offset_of(text: &str) -> Option<UtcOffset> {
    if ["", "Z", "UTC"].contains(&text) {
        return Some(UtcOffset::UTC);
    }
    let (sign, rest) = text.strip_prefix('+').map(|rest| (1, rest)).or_else(|| Some((-1, text.strip_prefix('-')?)))?;
    let [hours, minutes] = numbers::<2>(rest, ':')?.map(|number| i8::try_from(number).ok());
    UtcOffset::from_hms(sign * hours?, sign * minutes?, 0).ok()
}

fn numbers<const N: usize>(text: &str, separator: char) -> Option<[u16; N]> {
    text.split(separator).map(|part| part.parse().ok()).collect::<Option<Vec<u16>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_time_is_in_utc_unless_it_has_an_offset() {
        for (text, ms) in [
            ("2009-02-13 23:31:30", 0),
            ("2009-02-13 23:31:30.123 UTC", 123),
            ("2009-02-13T23:31:30.5Z", 500),
            ("2009-02-14T05:01:30.123456+05:30", 123),
            ("2009-02-13 20:01:30 -03:30", 0),
        ] {
            assert_eq!(parse(text), Ok(1_234_567_890_000 + ms), "{text}");
        }
        for wrong in ["", "yesterday", "2009-02-13", "2009-02-13 23:31", "2009-02-30 00:00:00", "1960-01-01 00:00:00"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        assert!(parse("2009-02-13 23:31:30 CET").is_err() && parse("2009-02-13 23:31:30.é").is_err());
    }
}
