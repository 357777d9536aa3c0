//! The CLI and metric references of the manual, generated from the code. `UPDATE=1` rewrites them when the tests run.

use std::fmt::Write;
use std::path::Path;

use clap::{Arg, Command};

use crate::cli::groups::{self, GROUPS};
use crate::server::metrics::{self, Metric};

fn assert_is_current(name: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference").join(name);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, generated).expect("docs/ can be written");
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(written == generated, "docs/reference/{name} is out of date: run this test with UPDATE=1");
}

/// Text for one line or table cell of Markdown.
fn inline(text: impl ToString) -> String {
    let text = text.to_string().split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|");
    let parts = text.split('`').enumerate();
    let escaped = parts.map(|(at, part)| if at % 2 == 0 { part.replace('<', "\\<") } else { part.to_owned() });
    escaped.collect::<Vec<_>>().join("`")
}

fn write_command(page: &mut String, command: &mut Command, depth: usize) {
    let name = command.get_bin_name().unwrap_or_default().to_owned();
    let about = command.get_long_about().or(command.get_about()).map(inline).unwrap_or_default();
    let former: String =
        command.get_all_aliases().map(|alias| format!("\n\nThe former name `{alias}` still works.")).collect();
    let usage = command.render_usage().to_string().replace("Usage: ", "").replace("\n       ", "\n");
    writeln!(page, "\n{} `{name}`\n\n{about}{former}\n\n```text\n{usage}\n```", "#".repeat(depth))
        .expect("a String grows");
    let is_shown = |option: &&Arg| !option.is_hide_set() && option.get_id() != "help";
    let rows: String = command.get_arguments().filter(is_shown).map(option_row).collect();
    if !rows.is_empty() {
        write!(page, "\n| option | default | meaning |\n|---|---|---|\n{rows}").expect("a String grows");
    }
    let shown = command.get_subcommands_mut().filter(|inner| !inner.is_hide_set() && inner.get_name() != "help");
    shown.for_each(|inner| write_command(page, inner, depth + 1));
}

fn option_row(option: &Arg) -> String {
    let values = option.get_default_values().iter().filter(|_| option.get_action().takes_values());
    let values = values.map(|value| format!("`{}`", value.to_string_lossy()));
    let variable = option.get_env().map(|name| format!("`${}`", name.to_string_lossy()));
    let default: Vec<String> = variable.into_iter().chain(values).collect();
    let meaning = option.get_long_help().or(option.get_help()).map(inline).unwrap_or_default();
    format!("| `{}` | {} | {meaning} |\n", option.to_string().replace('|', "\\|"), default.join(", "))
}

#[test]
fn the_cli_reference_is_current() {
    let mut index =
        "# Command line\n\nThe commands of `lightcone`, by topic. This page is generated from the code.\n".to_owned();
    let mut command = groups::command();
    command.build();
    for group in &GROUPS {
        let topic = group.heading.to_lowercase();
        let file = format!("cli/{}.md", topic.replace(' ', "-"));
        let introduction = group.introduction.map(|text| format!("{text}\n\n")).unwrap_or_default();
        let row = |(name, summary)| format!("| [`{name}`]({file}#lightcone-{name}) | {} |\n", inline(summary));
        let rows: String = group.summaries(&command).map(row).collect();
        write!(index, "\n## {}\n\n{introduction}| command | purpose |\n|---|---|\n{rows}", group.heading)
            .expect("a String grows");
        let mut page = format!(
            "# Commands: {topic}\n\nEach command is shown as `--help` describes it. This page is generated from the code.\n"
        );
        for name in group.commands {
            write_command(&mut page, command.find_subcommand_mut(name).expect("a command"), 2);
        }
        assert_is_current(&file, &page);
    }
    assert_is_current("cli.md", &index);
}

#[test]
fn the_metric_reference_is_current() {
    let mut page = "# Metrics\n\nEach node serves these at `/metrics`, in the Prometheus format. `lightcone dashboards` writes the alert rules; see\n[monitoring](../operate/monitoring.md). This page is generated from the code.\n".to_owned();
    let mut metrics: Vec<Metric> = metrics::all().collect();
    metrics.sort_by_key(|metric| metric.section as u8);
    for section in metrics.chunk_by(|one, next| one.section == next.section) {
        let rows: String = section.iter().map(metric_row).collect();
        let heading =
            format!("\n## {:?}\n\n| metric | type | meaning | alert |\n|---|---|---|---|\n", section[0].section);
        page.extend([heading, rows]);
    }
    assert_is_current("metrics.md", &page);
}

fn metric_row(metric: &Metric) -> String {
    let alert = metric.alert.map(|alert| {
        let severity = format!("{:?}", alert.severity).to_lowercase();
        let condition = alert.condition.replace("{}", "value").replace('|', "\\|");
        format!("`Lightcone{}`: {severity} if `{condition}` for {}", alert.name, alert.lasts)
    });
    let kind = format!("{:?}", metric.kind).to_lowercase();
    format!("| `{}` | {kind} | {} | {} |\n", metric.name, inline(metric.help), alert.unwrap_or_default())
}
