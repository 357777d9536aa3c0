//! The groups in which `lightcone --help`, the man page and the CLI reference list the commands.

use clap::{Command, CommandFactory};

use super::Cli;

/// Commands under one heading.
pub struct Group {
    /// The heading.
    pub heading: &'static str,
    /// A line between the heading and the commands.
    pub introduction: Option<&'static str>,
    /// The names of the commands, in reading order.
    pub commands: &'static [&'static str],
}

/// Every visible command is in exactly one group.
pub const GROUPS: [Group; 9] = [
    Group {
        heading: "Get started",
        introduction: Some("Run `lightcone start --data DIR`, or `lightcone dev` for three regions."),
        commands: &["start", "dev", "status", "table", "fault", "plan"],
    },
    Group::of("Run a cluster", &["cluster", "server", "config", "join", "region", "shard", "bundle", "bucket"]),
    Group::of("Work with data", &["import", "export", "changes", "conflicts", "record", "report", "documents"]),
    Group::of("Monitor", &["top", "alarms", "availability", "rpo", "cost", "dashboards"]),
    Group::of("Route traffic", &["route", "gateway", "edge", "canary"]),
    Group::of("Fail over and repair", &["home", "drill", "stranded", "repair", "timestamps"]),
    Group::of("Back up and restore", &["backup", "restore", "restore-points", "restore-tables"]),
    Group::of("Secure", &["user", "role", "certificate", "encryption", "session", "audit", "erase"]),
    Group::of("Set up your shell", &["completions", "man"]),
];

impl Group {
    const fn of(heading: &'static str, commands: &'static [&'static str]) -> Group {
        Group { heading, introduction: None, commands }
    }

    /// The name and one-line summary of each command.
    pub fn summaries(&self, root: &Command) -> impl Iterator<Item = (&'static str, String)> {
        self.commands.iter().filter_map(move |name| Some((*name, root.find_subcommand(name)?.get_about()?.to_string())))
    }
}

/// The whole command line, with help that lists the commands by group. Clap itself has one heading for all commands.
pub fn command() -> Command {
    let root = Cli::command();
    let (header, literal) = (*root.get_styles().get_header(), *root.get_styles().get_literal());
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for group in &GROUPS {
        template += &format!("\n{header}{}:{header:#}\n", group.heading);
        template.extend(group.introduction.map(|text| format!("  {text}\n\n")));
        for (name, summary) in group.summaries(&root) {
            template += &format!("  {literal}{name:width$}{literal:#}  {summary}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}\n\n");
    root.help_template(template + "`lightcone help COMMAND` describes a command and its options.")
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::{GROUPS, command};

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let root = command();
        let mut visible: Vec<&str> =
            root.get_subcommands().filter(|it| !it.is_hide_set()).map(clap::Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|group| group.commands).copied().collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn every_form_of_help_lists_the_groups_within_80_columns() {
        for request in ["--help", "-h", "help"] {
            let help = command().try_get_matches_from(["lightcone", request]).expect_err("help");
            assert_eq!(help.kind(), ErrorKind::DisplayHelp);
            let help = help.to_string();
            let headings: Vec<&str> = help.lines().filter_map(|line| line.strip_suffix(':')).collect();
            let expected: Vec<&str> = GROUPS.iter().map(|group| group.heading).chain(["Options"]).collect();
            assert_eq!(headings, expected);
            for name in GROUPS.iter().flat_map(|group| group.commands) {
                assert!(help.contains(&format!("\n  {name}  ")), "{name} is missing in {help}");
            }
            assert_eq!(help.lines().find(|line| line.len() > 80), None);
        }
    }
}
