//! Words that the project once used in a private sense. Text for users has the standard term instead.

/// Each word with its inflections, and what to write instead.
const RETIRED: &[(&[&str], &str)] = &[
    (&["door", "doors"], "listener, endpoint or HTTP API"),
    (&["anew"], "again, or reinitialize"),
    (&["decider", "deciders"], "primary"),
    (&["story", "stories"], "integration test"),
    (&["rot", "rots", "rotted", "rotten"], "corruption or corrupt"),
    (&["mend", "mends", "mended", "mending"], "repair"),
];

/// A finding for the first retired word in a text. Names such as `--anew-in` and `mended_keys` are frozen, and pass.
pub fn first_in(text: &str) -> Option<String> {
    let prose = text.split('`').step_by(2);
    let mut words =
        prose.flat_map(|part| part.split(|letter: char| !letter.is_alphanumeric() && !"_-{}".contains(letter)));
    words.find_map(|word| {
        let (_, instead) =
            RETIRED.iter().find(|(forms, _)| forms.iter().any(|form| form.eq_ignore_ascii_case(word)))?;
        Some(format!("`{word}` is a retired word: write {instead}"))
    })
}

#[cfg(test)]
mod tests {
    use super::first_in;

    #[test]
    fn a_retired_word_is_found_in_prose_only() {
        assert!(first_in("The HTTP Door's token").is_some_and(|finding| finding.contains("endpoint")));
        assert_eq!(first_in("history, protocol, `decider`, --anew-in, mended_keys and {door}"), None);
    }
}
