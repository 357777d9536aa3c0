//! Formats times for people, in UTC.

use time::UtcDateTime;

/// `2026-11-21 12:44:05.123`, from milliseconds since 1970. A time after the year 9999 is shown as that year's end.
pub fn utc(ms: u64) -> String {
    let at = UtcDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000).unwrap_or(UtcDateTime::MAX);
    let (hour, minute, second, milli) = at.as_hms_milli();
    format!("{} {hour:02}:{minute:02}:{second:02}.{milli:03}", at.date())
}

#[cfg(test)]
mod tests {
    use super::utc;

    #[test]
    fn moments_are_those_of_the_calendar() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00.000"),
            (951_782_400_000, "2000-02-29 00:00:00.000"),
            (951_868_799_999, "2000-02-29 23:59:59.999"),
            (1_000_000_000_000, "2001-09-09 01:46:40.000"),
            (1_234_567_890_123, "2009-02-13 23:31:30.123"),
            (4_102_444_800_000, "2100-01-01 00:00:00.000"),
        ] {
            assert_eq!(utc(ms), text);
        }
        // No overflow, whatever number a node sends.
        assert_eq!(utc(u64::MAX), "9999-12-31 23:59:59.999");
    }
}
