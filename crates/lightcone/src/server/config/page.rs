//! The settings as text: the example file, and the page in docs/.

use std::fmt::Write;

use super::settings::{Absent, Kind, SECTIONS, SETTINGS, Section, Setting};

/// A complete node.toml: what is required stands there, everything else is commented out with its default or an example.
pub fn example() -> String {
    let mut text = "# A Lightcone node. Start it with: lightcone server --config node.toml\n".to_owned();
    text.push_str("# Relative paths are resolved from this file's directory. Unknown settings are rejected.\n");
    for section in SECTIONS {
        push_example_section(&mut text, section);
    }
    text
}

fn push_example_section(text: &mut String, section: &Section) {
    let settings: Vec<&Setting> = SETTINGS.iter().filter(|setting| setting.section == section.name).collect();
    // A section that a node can do without is commented out as a whole if all of it may be absent or it is for development.
    let optional = matches!(section.name, "emulation" | "webhooks");
    let _ = writeln!(text, "\n# {}", section.text);
    let comment = if optional { "# " } else { "" };
    let _ = match (section.name, section.repeated) {
        ("", _) => Ok(()),
        (name, true) => writeln!(text, "{comment}[[{name}]]"),
        (name, false) => writeln!(text, "{comment}[{name}]"),
    };
    for setting in settings {
        push_wrapped(text, "# ", setting.text);
        let required = matches!(setting.absent, Absent::Required) && !optional;
        let value = if let Absent::Default(default) = setting.absent { default } else { setting.example };
        let _ = writeln!(text, "{}{} = {value}", if required { "" } else { "# " }, setting.name);
    }
}

/// docs/reference/configuration.md.
pub fn document() -> String {
    let mut text = DOCUMENT_HEAD.to_owned();
    for section in SECTIONS {
        let heading = match (section.name, section.repeated) {
            ("", _) => "Top-level settings".to_owned(),
            (name, true) => format!("`[[{name}]]`"),
            (name, false) => format!("`[{name}]`"),
        };
        let _ = write!(
            text,
            "\n## {heading}\n\n{}\n\n| setting | value | default | meaning |\n|---|---|---|---|\n",
            section.text
        );
        for setting in SETTINGS.iter().filter(|setting| setting.section == section.name) {
            let absent = match setting.absent {
                Absent::Required => "required".to_owned(),
                Absent::Nothing => "none".to_owned(),
                Absent::Default(value) => format!("`{value}`"),
                Absent::Memory(words) => words.to_owned(),
            };
            let _ = writeln!(
                text,
                "| `{}` | {} | {absent} | {} |",
                setting.name,
                values(setting.kind),
                setting.text.replace('|', "\\|")
            );
        }
    }
    text
}

fn values(kind: Kind) -> String {
    match kind {
        Kind::Whole(min, max) if max >= u64::MAX >> 1 => format!("whole number, at least {min}"),
        Kind::Whole(min, max) => format!("whole number, {min} to {max}"),
        Kind::Number(min, max) => format!("number, {min} to {max}"),
        Kind::Flag => "true or false".to_owned(),
        Kind::Label => "name".to_owned(),
        Kind::Address => "IP:PORT".to_owned(),
        Kind::Host => "IP or name:PORT".to_owned(),
        Kind::Path => "path".to_owned(),
        Kind::Text => "text".to_owned(),
    }
}

fn push_wrapped(text: &mut String, prefix: &str, sentence: &str) {
    let mut line = prefix.trim_end().to_owned();
    for word in sentence.split(' ') {
        if line.len() + 1 + word.len() > LINE_WIDTH {
            let _ = writeln!(text, "{line}");
            line = prefix.trim_end().to_owned();
        }
        line.push(' ');
        line.push_str(word);
    }
    let _ = writeln!(text, "{line}");
}

const LINE_WIDTH: usize = 110;
const DOCUMENT_HEAD: &str = "# Configuration

A node reads its configuration from one TOML file: `lightcone server --config node.toml`. `lightcone config example`
prints a file with every setting and its description. Relative paths are resolved from the file's directory. A suffix in
a setting's name gives its unit: `_ms` for milliseconds, `_us` for microseconds and `_bytes` for bytes.

An unknown setting is rejected, and the error suggests the closest valid name. A value that is out of range is rejected,
and the error gives the valid range.

`lightcone config check FILE` rejects what the server would reject, without starting a node. Besides the settings, it
checks the certificates, keys and secrets, the listen addresses, and that the data directory is writable and belongs to
this node. Run it on the node's machine, as the node's user. It is safe while the node runs, so it does not report a
port that is in use. It does not read the records, and it sends nothing: `lightcone alarms test` tests the webhooks.

The configuration file and the files that it refers to must be UTF-8, or UTF-16 with a byte order mark. Other encodings
are rejected, and the error gives the line. Settings that contain look-alike characters, such as a no-break space, are
also rejected. `lightcone config check` warns about such characters in secrets.

Names (`region`, `cluster`) appear in certificates. They must therefore have 1 to 40 characters from `a-z`, `0-9` and
`-`, and must not start or end with `-`.

The RESP and HTTP listeners are restricted to loopback addresses unless TLS and client authentication are configured.
See `listen` in each section. Secrets are read from files that only their owner can read, and are never logged or shown.

CLI commands connect to a node's HTTP API. Options override environment variables:

| option | environment | default |
|---|---|---|
| `--at` | `LIGHTCONE_AT` | `http://127.0.0.1:8001`, the first region of `lightcone dev`; a standalone node listens on port 8379 |
| `--token-file` | `LIGHTCONE_TOKEN_FILE` | none |
| `--authority`, for HTTPS | `LIGHTCONE_AUTHORITY` | none |

This page is generated from `crates/lightcone/src/server/config/settings.rs`. A test checks that it is up to date, and
regenerates it when run with `UPDATE=1`.
";
