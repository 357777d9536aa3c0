//! Tests that scripts written for a release keep working after a command is renamed.

use clap::{CommandFactory, Parser};

use super::{Cli, groups};

/// The commands of the release 7458f05, each with its subcommands. Never remove a name from this list.
const RELEASED: [(&str, &str); 47] = [
    ("alarms", "list silence unsilence test"),
    ("archive", ""),
    ("audit", "enable disable verify report log"),
    ("availability", ""),
    ("backup", "retire"),
    ("bundle", "export import status"),
    ("canary", "start status abort"),
    ("certificate", "show renew add-authority switch-authority drop-authority recover-authority"),
    ("changes", ""),
    ("cluster", "init"),
    ("completions", ""),
    ("config", "example page check"),
    ("conflicts", "show restore"),
    ("cost", ""),
    ("dashboards", ""),
    ("dev", ""),
    ("docs", "ticket show delete"),
    ("drill", "region-loss"),
    ("edge", ""),
    ("erase", "status purge export"),
    ("export", ""),
    ("fault", "cut heal slow loss kill start list"),
    ("gateway", ""),
    ("home", "move take"),
    ("import", ""),
    ("join", ""),
    ("keys", "status rotate"),
    ("man", ""),
    ("plan", ""),
    ("record", "move"),
    ("region", "list invite set invitations uninvite drain undrain weight remove remove-node renew-node"),
    ("repair", ""),
    ("report", "create show list refresh drop"),
    ("restore", ""),
    ("restore-tables", ""),
    ("role", "list set delete"),
    ("route", "create list show alter delete explain check latencies"),
    ("rpo", ""),
    ("server", ""),
    ("session", "rotate-key"),
    ("shard", "list enable split"),
    ("stamps", "rewrite"),
    ("status", ""),
    ("stranded", "list replay drop export"),
    ("table", "list show create alter drop history presets"),
    ("top", ""),
    ("user", "list set delete"),
];

#[test]
fn every_released_command_name_is_accepted() {
    let root = Cli::command();
    for (name, subcommands) in RELEASED {
        let command = root.find_subcommand(name).unwrap_or_else(|| panic!("`{name}` is gone"));
        for subcommand in subcommands.split_whitespace() {
            assert!(command.find_subcommand(subcommand).is_some(), "`{name} {subcommand}` is gone");
        }
    }
}

#[test]
fn a_former_name_parses_like_the_new_name() {
    let parsed = |name: &str, arguments: &str| {
        let line = format!("lightcone {name} {arguments}");
        format!("{:?}", Cli::try_parse_from(line.split_whitespace()).expect(&line))
    };
    for (former, new, arguments) in [
        ("docs", "documents", "--table notes --no-tickets"),
        ("docs", "documents", "show notes:42 --json"),
        ("keys", "encryption", "rotate --data --wait"),
        ("stamps", "timestamps", "rewrite --all --ahead 2s"),
        ("archive", "restore-points", "--from /backups --json"),
        ("home take", "home failover", "orders --to oslo --accept-loss"),
        ("region renew-node", "region reinitialize-node", "3"),
        ("config page", "config reference", ""),
    ] {
        assert_eq!(parsed(former, arguments), parsed(new, arguments));
    }
}

#[test]
fn help_does_not_list_former_names() {
    let help = groups::command().render_help().to_string();
    for former in ["docs", "keys", "stamps", "archive"] {
        assert!(!help.contains(&format!("\n  {former} ")), "{help}");
    }
}
