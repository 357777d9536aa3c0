//! Durations as people write them on a command line.

/// Parses a whole number with a unit, such as `500ms` or `3h`.
pub fn duration_ms(text: &str) -> Result<u64, String> {
    let at = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(at);
    let unit_ms = UNITS.iter().find(|(name, _)| *name == unit).map(|(_, ms)| *ms);
    let ms = unit_ms.and_then(|unit_ms| number.parse::<u64>().ok()?.checked_mul(unit_ms));
    ms.ok_or_else(|| "must be a whole number with a unit, such as 500ms, 1s, 2m or 3h".to_owned())
}

const UNITS: [(&str, u64); 5] = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

#[cfg(test)]
mod tests {
    use super::duration_ms;

    #[test]
    fn a_time_has_a_unit() {
        let read = |text| duration_ms(text).ok();
        assert_eq!(
            [read("0ms"), read("1s"), read("2m"), read("3h")],
            [Some(0), Some(1000), Some(120_000), Some(10_800_000)]
        );
        assert_eq!(
            ["", "1", "s", "1.5s", "-1s", "99999999999999999999s", "18446744073709551615h"].map(read),
            [None; 7]
        );
    }
}
