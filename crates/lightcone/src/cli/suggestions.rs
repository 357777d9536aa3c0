//! The commands that are suggested for an unknown one. Clap compares spellings only, and also suggests former names.

use clap::error::{ContextKind, ContextValue};
use clap::{Command, Error};

/// Rewrites the suggestions of an error about an unknown command. `words` are the arguments after the program's name.
pub(super) fn improve(mut error: Error, root: &Command, words: &[String]) -> Error {
    let Some(ContextValue::String(unknown)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    let before = words.iter().take_while(|word| *word != unknown);
    let parent = before.fold(root, |command, word| command.find_subcommand(word).unwrap_or(command));
    let mut suggested = by_meaning(parent, unknown);
    if suggested.is_empty()
        && let Some(ContextValue::Strings(similar)) = error.get(ContextKind::SuggestedSubcommand)
    {
        suggested.extend(similar.iter().filter_map(|name| Some(parent.find_subcommand(name)?.get_name().to_owned())));
        suggested.sort_unstable();
        suggested.dedup();
    }
    if !suggested.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(suggested));
    }
    error
}

/// The commands that start a node, or else the commands one level down that have this name.
fn by_meaning(parent: &Command, unknown: &str) -> Vec<String> {
    if ["run", "serve"].contains(&unknown) && parent.find_subcommand("dev").is_some() {
        return ["start", "dev", "server"].map(str::to_owned).to_vec();
    }
    let nested = |outer: &Command| Some(format!("{} {}", outer.get_name(), outer.find_subcommand(unknown)?.get_name()));
    parent.get_subcommands().filter_map(nested).collect()
}

#[cfg(test)]
mod tests {
    use super::{ContextKind, improve};
    use crate::cli::groups::command;

    fn suggested(line: &str) -> String {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let error = command().try_get_matches_from(["lightcone"].into_iter().chain(line.split(' '))).expect_err(line);
        improve(error, &command(), &words).get(ContextKind::SuggestedSubcommand).expect(line).to_string()
    }

    #[test]
    fn a_misspelt_former_name_suggests_the_current_one() {
        assert_eq!(suggested("archiv"), "restore-points");
        assert_eq!(suggested("key"), "encryption");
        assert_eq!(suggested("home tak"), "failover");
    }

    #[test]
    fn a_word_of_a_longer_command_suggests_that_command() {
        assert_eq!(suggested("init"), "cluster init");
        assert!(suggested("failover").contains("home failover"));
        assert_eq!(suggested("run"), "start, dev, server");
    }
}
