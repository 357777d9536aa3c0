//! Suggests the nearest valid name for an invalid one.

/// The candidate that differs from `wrong` by a typing error or two, or has the same beginning; `None` if there is none.
pub fn nearest<'a>(wrong: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let wrong = wrong.to_ascii_lowercase();
    let slips_max = 1 + wrong.chars().count() / 3;
    let nearest = candidates.into_iter().map(|name| (strsim::osa_distance(&wrong, name), name)).min()?;
    let begins_alike = wrong.len() >= 3 && (nearest.1.starts_with(&wrong) || wrong.starts_with(nearest.1));
    (nearest.0 <= slips_max || begins_alike).then_some(nearest.1)
}

/// `; did you mean 'NAME'?`, or nothing.
pub fn suggestion<'a>(wrong: &str, candidates: impl IntoIterator<Item = &'a str>) -> String {
    nearest(wrong, candidates).map(|name| format!("; did you mean '{name}'?")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{nearest, suggestion};

    #[test]
    fn the_nearest_name_is_found_unless_all_are_far() {
        let names = ["us-east", "eu-west", "ap-northeast"];
        assert_eq!(nearest("eu-wset", names), Some("eu-west"));
        assert_eq!(nearest("US-EAST", names), Some("us-east"));
        assert_eq!(nearest("ap-north", names), Some("ap-northeast"));
        assert_eq!(nearest("mars", names), None);
        assert_eq!(suggestion("ap-northeats", names), "; did you mean 'ap-northeast'?");
        assert_eq!(suggestion("mars", names), "");
    }
}
