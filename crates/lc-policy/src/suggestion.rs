//! The nearest right name for a wrong one.

/// `; did you mean 'NAME'?`, or nothing if every candidate is far from `wrong`.
pub fn suggestion<'a>(wrong: &str, candidates: impl IntoIterator<Item = &'a str>) -> String {
    nearest_name(wrong, candidates).map(|name| format!("; did you mean '{name}'?")).unwrap_or_default()
}

/// The candidate that is a slip or two away, or that begins alike.
pub(crate) fn nearest_name<'a>(wrong: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // The work grows with the square of the length, and a name this long is no typing mistake.
    if wrong.len() > WRONG_BYTES_MAX {
        return None;
    }
    let wrong = wrong.to_ascii_lowercase();
    let (slips, name) = candidates.into_iter().map(|name| (strsim::osa_distance(&wrong, name), name)).min()?;
    let alike = wrong.len() >= 3 && (name.starts_with(&wrong) || wrong.starts_with(name));
    (alike || slips <= 1 + wrong.chars().count() / 4).then_some(name)
}

const WRONG_BYTES_MAX: usize = 80;

#[cfg(test)]
mod tests {
    use super::suggestion;

    #[test]
    fn only_what_is_near_is_suggested() {
        let names = ["local", "majority", "all"];
        assert_eq!(suggestion("loca", names), "; did you mean 'local'?");
        assert_eq!(suggestion("Majority", names), "; did you mean 'majority'?");
        assert_eq!(suggestion("lal", names), "; did you mean 'all'?", "a swap counts as one mistake");
        assert_eq!(suggestion("quorum", names), "");
        assert_eq!(suggestion(&"l".repeat(100_000), names), "");
    }
}
