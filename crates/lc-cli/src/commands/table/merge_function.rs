//! Merge functions on the command line: reading one from a file, and showing it and its dry run.

use std::fmt::Write;
use std::path::Path;

use lc_api::merge_functions::MergePreview;
use serde_json::Value;

use crate::Error;
use crate::output::shown::{printable, shown};

/// The `merge` dial for the function in a file.
pub fn dial_of(file: &Path) -> Result<String, Error> {
    let source = lc_env::read_text(file).map_err(Error::system(format!("read --merge-file {}", file.display())))?;
    Ok(format!("lua({source})"))
}

/// The source in a `merge` dial; `None` for any other value.
pub fn source(dial: &Value) -> Option<&str> {
    dial.as_str()?.strip_prefix("lua(")?.strip_suffix(')')
}

/// A dial's value on one line.
pub fn brief(dial: &Value) -> String {
    source(dial).map_or_else(|| shown(dial), |source| format!("lua ({} bytes)", source.len()))
}

/// A source, indented for a table's page.
pub fn listing(source: &str) -> String {
    source.lines().map(|line| format!("  {}\n", printable(&line.replace('\t', "    ")))).collect()
}

/// The dry run in a node's answer; empty if there is none.
pub fn preview(answer: &Value) -> String {
    let Ok(preview) = serde_json::from_value::<MergePreview>(answer["would_merge"].clone()) else {
        return String::new();
    };
    let MergePreview { conflicts, changed, failed, is_partial, examples } = preview;
    let which = if is_partial { "the first " } else { "" };
    let mut text = format!(
        "\nthe merge function ran on {which}{conflicts} current conflicts: {changed} would read differently, {failed} failed\n"
    );
    for example in examples {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "  {}", printable(&example.key));
        let versions = example.versions.iter().map(|version| ("version", version));
        let outcome =
            example.result.iter().map(|it| ("result", it)).chain(example.error.iter().map(|it| ("error", it)));
        for (label, value) in versions.chain(outcome) {
            let _ = writeln!(text, "    {label:<8} {}", printable(value));
        }
    }
    text
}
